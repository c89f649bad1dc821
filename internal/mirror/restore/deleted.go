package restore

import (
	"context"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/history"
)

// includeLastRecords serves a restore to the time that undoes the topics' deletion. That time has their groups and
// settings, but records can have arrived after it. It returns the offers of a later time, if those lack nothing.
func (s *Service) includeLastRecords(ctx context.Context, p *plan, all survey, topics []history.Topic,
	offers map[meta.PartitionID][]offer) map[meta.PartitionID][]offer {
	var noticed types.Millis
	var deleted []string
	for _, c := range all.Changes {
		selected := slices.ContainsFunc(topics, func(t history.Topic) bool { return t.Name == c.Topic })
		if selected && c.Kind == history.TopicDeleted && c.Before == p.At {
			noticed, deleted = max(noticed, c.At), append(deleted, c.Topic)
		}
	}
	if len(deleted) < len(topics) || len(deleted) == 0 {
		p.warnOf(note.Loss.Of("before-deletion"), deleted,
			"These topics may have got more records before their deletion. Restore them by themselves to include those: %s.")
		return offers
	}
	at := min(noticed+all.PrecisionMs, all.Now)
	later, _ := s.offersAt(ctx, p.Mirror, at, topics) // the first request has reported the missing nodes
	for id, earlier := range offers {
		before, _ := choose(earlier, true)
		after, fault := choose(later[id], true)
		if fault != "" || after.Start > before.Start || after.End < before.End {
			p.warnOf(note.Loss.Of("before-deletion"), deleted, "The history lacks the state of "+status.TimeText(at)+
				", so the last records before the deletion may be left out of %s.")
			return offers
		}
		for i := range later[id] {
			later[id][i].Source = before.source
		}
	}
	p.recordsAt = at
	return later
}
