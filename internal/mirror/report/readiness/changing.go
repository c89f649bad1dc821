package readiness

import (
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
)

// isChanging reports whether a partition is only following the creation, deletion or recreation of its topic, and
// whatever it lacks is younger than the RPO.
func (c *Collector) isChanging(image *meta.Image, p *status.PartitionStatus, e verdict.Partition) bool {
	if c == nil || p.Promotion != nil || e.IsDated() || !c.link.IsRunning() {
		return false
	}
	tp := types.TopicPartition{Topic: p.Topic, Partition: p.Partition}
	switch reason, _ := core.ReasonOf(p.Reason); reason {
	case "", core.SourceLeaderMoved:
		return c.metadata.HasJustChanged(tp)
	case core.TopicIDMismatch, core.SourceTopicGone:
		_, rec := host.PartitionByName(image, tp)
		isFollowed := c.link.Past != nil && c.link.SourceLoss() == nil && sourceloss.HasSourceID(rec)
		wasJustSeen := p.Loss != nil && c.link.Node.Now()-p.Loss.SeenAt <= c.link.Settings().RPOMs
		return isFollowed && (wasJustSeen || c.metadata.HasJustChanged(tp))
	}
	return false
}

// changingNotes passes, but keeps the copy from counting as complete.
func changingNotes(topics []string) []verdict.Note {
	if len(topics) == 0 {
		return nil
	}
	return []verdict.Note{{Area: verdict.Data, Level: verdict.Pass, Kind: verdict.Unproven,
		Detail: phrase.Names(topics) + ": just created, deleted or recreated at the source, and not caught up yet"}}
}

func keptNotes(topics []string) []verdict.Note {
	if len(topics) == 0 {
		return nil
	}
	return []verdict.Note{{Area: verdict.Topics, Level: verdict.Pass,
		Detail: "deleted at the source and kept here: " + phrase.Names(topics)}}
}
