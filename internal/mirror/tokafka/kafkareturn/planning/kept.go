package planning

import (
	"context"
	"slices"

	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

var noteKeptStays = warning("kept-stays", "These topics are NOT returned, because Kafka had deleted them before the "+
	"failover and nobody has written to them since. Delete them here, or return them with --topic")

// leaveOutKept removes the kept copies that nobody has written to or named from the selection. If the mirror has
// nothing else to return, they are what the operator means.
func (p *planner) leaveOutKept(ctx context.Context) (err error) {
	all := p.topics
	kept := slices.DeleteFunc(slices.Clone(all), func(name string) bool {
		return !localstate.WasKept(p.image, p.rec, name) || Names(p.request, name)
	})
	if len(kept) == 0 {
		return nil
	}
	p.view, err = kafkastate.ReadView(ctx, p.kafka, kept)
	if source.CodeOf(err) == source.CodeTopicAuthorizationFailed { // the check of the permissions reports that
		return nil
	}
	if err != nil {
		return err
	}
	p.topics = kept
	found, err := p.survey(ctx, tasks.Survey)
	p.topics = all
	if err != nil {
		return err
	}
	used := map[string]bool{}
	for _, r := range found.Results {
		local, _ := p.image.TopicByName(r.Topic)
		rec, _ := p.image.Partition(local.ID, r.Partition)
		promotion := rec.LastPromotion()
		if promotion == nil || r.Survey.End > promotion.LogEnd || p.view.Topics[r.Topic] != nil {
			used[r.Topic] = true
		}
	}
	kept = slices.DeleteFunc(kept, func(name string) bool { return used[name] })
	if len(kept) < len(all) {
		p.topics = slices.DeleteFunc(all, func(name string) bool { return planrecord.Has(kept, name) })
		p.notes.AddFor(noteKeptStays, kept...)
	}
	return nil
}

// Names reports whether a request names a topic in one of its options.
func Names(r status.ReturnRequest, topic string) bool {
	return slices.Contains(slices.Concat(r.Topics, r.Append, r.Rebuild, r.Renumber, r.AllowExpiry), topic)
}
