package sourcerestore

import (
	"cmp"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

func listsEntries(r *meta.Return) bool { return r.ToSource.ListsEntries && !r.IsUndoing() }

// noteEntries records the vault entries that a save has made, and reports whether any is new.
func (d *driver) noteEntries(r *meta.Return, saved tasks.Report) (added bool) {
	byTopic := map[string][]string{}
	for _, result := range saved.Results {
		byTopic[result.Topic] = append(byTopic[result.Topic], result.Entries...)
	}
	var notes note.List
	for _, t := range r.Topics {
		entries := slices.Compact(planrecord.Sorted(slices.Concat(t.Past.Entries, byTopic[t.Name])))
		switch {
		case len(entries) == len(t.Past.Entries):
		case listsEntries(r):
			t.Past.Entries, added = entries, true
		default:
			notes.AddFor(note.Plain("Some records of %s are only in the vault. %s They are in these entries", t.Name,
				d.adviceByEntry(t)), entries...)
		}
	}
	for _, line := range findings.FirstLines(notes.Messages(), "`tidemark vault list` shows the entries of %d more topics.") {
		if !slices.Contains(r.Notes, line) {
			r.Notes, added = append(r.Notes, line), true
		}
	}
	return added
}

// noteRepartitioned records a saved topic that had replaced the restored one, if it has another number of partitions.
func noteRepartitioned(image *meta.Image, past *meta.PastTopic, saved types.TopicID, partitions int) {
	differs := partitions > 0 && partitions != len(past.Ends) && !localstate.IsSameTopic(image, past.OfID, saved)
	if differs && !slices.Contains(past.Repartitioned, saved) {
		past.Repartitioned = append(slices.Clip(past.Repartitioned), saved)
	}
}

// adviceByEntry is for a restore that `vault replay --restore` does not cover.
func (d *driver) adviceByEntry(t meta.ReturnTopic) string {
	if t.Replay != nil && t.Replay.Scope != meta.ReplayAll {
		return "Replaying them can double the output of exactly-once applications."
	}
	target := source.ShellWord(d.Ret.Bootstrap[0])
	if d.Kafka.Config().IsSecured() {
		target += " --command-config " + mirrorconfig.AdminFile
	}
	return fmt.Sprintf("Once the restore has ended, and before the producers start, replay those that you want back with "+
		"`tidemark vault replay ID --bootstrap %s`.", target)
}

// noteReplaced makes a restore's topics the ones that `vault replay --restore` covers.
func (d *driver) noteReplaced(r *meta.Return) {
	if !listsEntries(r) {
		return
	}
	earlier := r.ToSource.Replaced
	r.ToSource.Replaced = make([]meta.ReplacedTopic, len(r.Topics))
	for i, t := range r.Topics {
		r.ToSource.Replaced[i] = meta.ReplacedTopic{Name: t.Name, At: r.ToSource.At, KafkaID: t.KafkaID, OfID: t.Past.OfID,
			Ends: t.Past.Ends, Entries: t.Past.Entries, Renumber: t.Renumber, Replay: *t.Replay,
			Repartitioned: t.Past.Repartitioned}
		if t.Renumber {
			ends := make([]meta.Divergence, len(t.Partitions))
			for n := range ends {
				ends[n].Offset = t.KafkaEnd(n)
			}
			r.ToSource.Replaced[i].Replay.Divergences = ends
		}
	}
	r.ToSource.Replaced = withEarlier(r.ToSource.Replaced, earlier)
}

// earlierMax bounds the topics of earlier restores that a mirror's record keeps.
const earlierMax = 1000

// withEarlier adds the topics that earlier restores have started from, because no later one may save their set-aside copies
// again. They have no entries, and follow the newest restore's topic of the same name.
func withEarlier(newest, earlier []meta.ReplacedTopic) []meta.ReplacedTopic {
	isListed := map[types.TopicID]bool{}
	for _, t := range newest {
		isListed[t.OfID] = true
	}
	all := slices.Clone(newest)
	latestFirst := func(a, b meta.ReplacedTopic) int { return cmp.Compare(b.At, a.At) }
	for _, t := range slices.SortedStableFunc(slices.Values(earlier), latestFirst) {
		if !isListed[t.OfID] && len(all) < len(newest)+earlierMax {
			all = append(all, meta.ReplacedTopic{Name: t.Name, At: t.At, KafkaID: t.KafkaID, OfID: t.OfID})
		}
	}
	slices.SortStableFunc(all, func(a, b meta.ReplacedTopic) int { return cmp.Compare(a.Name, b.Name) })
	return all
}
