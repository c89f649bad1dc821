package failover

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
)

// Each mirror has its own consistent point, so no failover keeps a transaction whole whose topics are in two of them.

// splitTopics returns the topics of the source's other mirrors that share a producer's transactions with some of this one's.
func (svc *Service) splitTopics(name string, topics []string) []string {
	image := svc.env.Node.Image()
	own, exists := image.Mirror(name)
	var mirrors []string
	for e := range image.Mirrors() {
		if exists && e.Record.SourceClusterID == own.Record.SourceClusterID {
			mirrors = append(mirrors, e.ID)
		}
	}
	if len(mirrors) < 2 {
		return nil
	}
	isHere, elsewhere := map[types.ProducerID]bool{}, map[types.ProducerID][]string{}
	see := func(producer types.ProducerID, tp types.TopicPartition) {
		switch _, rec := host.PartitionByName(image, tp); {
		case rec == nil || rec.Mirror == nil || !slices.Contains(mirrors, rec.Mirror.Name):
		case rec.Mirror.Name == name:
			isHere[producer] = isHere[producer] || rec.IsMirror() && host.Selects(topics, tp.Topic)
		case !slices.Contains(elsewhere[producer], tp.Topic):
			elsewhere[producer] = append(elsewhere[producer], tp.Topic)
		}
	}
	for _, mirror := range mirrors { // the one that lags most remembers most
		if r := svc.promoterOf(mirror); r != nil {
			r.history.EachUse(see)
		}
	}
	maps.DeleteFunc(elsewhere, func(producer types.ProducerID, _ []string) bool { return !isHere[producer] })
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Values(elsewhere))...))))
}

// addSplit makes the plan's id stand for the operator's consent, so that it holds while the source moves the point.
func (c *consistent) addSplit(split []string, generation string, topics []string) {
	if len(split) == 0 {
		return
	}
	consent := fmt.Sprint(split, generation, topics)
	for i := range c.facts {
		if c.below(i) != nil {
			consent += c.id
			break
		}
	}
	sum := sha256.Sum256([]byte(consent))
	c.split, c.id = split, hex.EncodeToString(sum[:6])
}

func splitText(split []string) string {
	return "exactly-once applications can repeat or skip records, because their transactions also use topics of another mirror: " +
		phrase.Names(split)
}

func (c *consistent) splitFindings() []note.Note {
	if len(c.split) == 0 {
		return nil
	}
	return note.Loss.Of("split-transactions").For("Some " + splitText(c.split) + ".")
}

// SplitItems returns the failing item of `mirror check` for transactions that another mirror has a part of.
func (svc *Service) SplitItems(name string) []verdict.Note {
	split := svc.splitTopics(name, nil)
	if len(split) == 0 {
		return nil
	}
	return []verdict.Note{{
		Area: verdict.ExactlyOnce, Level: verdict.Fail, Detail: "a failover needs --plan: " + splitText(split),
		Fix: "keep each application's topics in one mirror",
	}}
}
