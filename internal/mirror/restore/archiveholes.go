package restore

import (
	"cmp"
	"fmt"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/archive"
)

// addHoles reports the offsets that the archive has lost, and what follows from that.
func (s *Service) addHoles(p *plan, holes []archive.Hole) {
	if len(holes) == 0 {
		return
	}
	topics := map[types.TopicID]plannedTopic{}
	for _, t := range p.topics {
		topics[t.ID] = t
	}
	slices.SortStableFunc(holes, func(a, b archive.Hole) int {
		return cmp.Or(cmp.Compare(topics[a.Partition.Topic].Name, topics[b.Partition.Topic].Name),
			cmp.Compare(a.Partition.Number, b.Partition.Number))
	})
	var ranges, compacted, transactional, aborted, undecided []string
	var offsets int64
	for _, h := range holes {
		t := topics[h.Partition.Topic]
		name := types.TopicPartition{Topic: t.Name, Partition: h.Partition.Number}.String()
		p.Holes = append(p.Holes, status.Hole{
			Topic: t.Name, Partition: h.Partition.Number, From: h.From, To: h.To, Object: h.Damage.Object,
		})
		ranges, offsets = append(ranges, fmt.Sprintf("%s (%d to %d)", name, h.From, h.To-1)), offsets+int64(h.To-h.From)
		if s.isCompacted(t.Topic) {
			compacted = append(compacted, t.Name)
		}
		if t.partitions[h.Partition.Number].Transactional {
			transactional = append(transactional, name)
		}
		if h.Aborted > 0 {
			aborted = append(aborted, name)
		}
		if h.Undecided > 0 {
			undecided = append(undecided, name)
		}
	}
	first := len(p.Warnings)
	p.warnOf(note.Loss.Of("holes"), ranges, "The archive has lost up to "+phrase.Count(offsets, "record")+
		", which consumers skip: %s.")
	p.warnOf(note.Loss.Of("hole-keys"), compacted,
		"Keys that were changed or deleted in a hole have an older value, or none, in: %s.")
	p.warnOf(note.Loss.Of("hole-transactions"), transactional,
		"Transactions with records in a hole are not whole, and the rest of them can be committed, in: %s.")
	p.warnOf(note.Loss.Of("hole-aborts"), aborted,
		"Transactions that were open where a hole begins are aborted, because their outcome is unknown, in: %s.")
	p.warnOf(note.Loss.Of("hole-undecided"), undecided,
		"A hole is too short to abort all open transactions, so aborted records may be visible in: %s.")
	p.HoleWarnings = slices.Clone(p.Warnings[first:])
}
