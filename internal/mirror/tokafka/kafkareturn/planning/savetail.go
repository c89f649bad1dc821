package planning

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// SaveTail copies the records that only the old source has into the vault. It only reads from Kafka.
func (svc *Service) SaveTail(ctx context.Context, rec *meta.MirrorRecord, r status.SaveTailRequest) (status.SavedTails, error) {
	out := status.SavedTails{Tails: []status.SavedTail{}}
	g, err := svc.newGatherer(ctx, rec, status.ReturnRequest{Topics: r.Topics})
	if err != nil {
		return out, err
	}
	defer g.close()
	kind := tasks.SaveTail
	if r.DryRun {
		kind = tasks.Survey
	}
	var found tasks.Report
	err = g.readView(ctx, g.topics)
	if err == nil {
		found, err = g.dispatch(ctx, tasks.Task{Kind: kind, Parts: partsToSave(g)})
	}
	if err != nil {
		return out, fmt.Errorf("mirror %s: %w", rec.Name, err)
	}
	var undecided []string
	for _, res := range found.Results {
		s := res.Survey
		if from := max(s.Tail, s.KafkaStart); from < s.KafkaEnd {
			tail := status.SavedTail{Topic: res.Topic, Partition: res.Partition, From: from, To: s.KafkaEnd, Records: s.TailRecords}
			if len(res.Entries) > 0 {
				tail.Entry = res.Entries[0]
			}
			out.Tails = append(out.Tails, tail)
		}
		if s.Expired > 0 {
			out.Message = append(out.Message, fmt.Sprintf("%s: Kafka has already deleted up to %s.", res.TopicPartition,
				phrase.Count(s.Expired, "unmirrored record")))
		}
		if s.Undecided {
			undecided = append(undecided, res.String())
		}
		if res.IsProvisional {
			out.Message = append(out.Message, res.String()+": a transaction that is still open here is saved once it is aborted.")
		}
	}
	if !r.DryRun {
		missed, err := g.saveOnFollowers(ctx, found)
		if err != nil {
			out.Message = append(out.Message, fmt.Sprintf("Not every replica has saved a copy: %v.", err))
		} else if len(missed) > 0 {
			out.Message = append(out.Message,
				"Replicas that are down or out of sync have no copy of the unmirrored records of "+phrase.Names(missed)+".")
		}
	}
	md, err := g.kafka.Metadata(ctx, nil)
	if err != nil {
		return out, fmt.Errorf("mirror %s: %w", rec.Name, err)
	}
	if others := g.filter.NeverMirrored(g.image, rec, md); len(others) > 0 && len(r.Topics) == 0 {
		out.Message = append(out.Message, status.NeverMirroredText(others)+" Only partitions that exist here are covered.")
	}
	if len(undecided) > 0 {
		out.Message = append(out.Message, "Run this again when Kafka's open transactions have ended in "+phrase.Names(undecided)+".")
	}
	out.Message = append(out.Message, fmt.Sprintf("%d of %d partitions have unmirrored records.", len(out.Tails), len(found.Results)))
	return out, nil
}

// SaveSeen is SaveTail for some partitions, and tries each only once. It returns the results of the leaders that have
// succeeded, even with an error.
func (svc *Service) SaveSeen(
	ctx context.Context, rec *meta.MirrorRecord, partitions map[meta.PartitionID]bool,
) ([]tasks.Result, error) {
	g, err := svc.newGatherer(ctx, rec, status.ReturnRequest{})
	if err != nil {
		return nil, err
	}
	defer g.close()
	isNotDue := func(p tasks.Part) bool { return !partitions[meta.PartitionID{Topic: p.ID, Number: p.Partition}] }
	parts := slices.DeleteFunc(partsToSave(g), isNotDue)
	if len(g.facts.Mirror.Earlier) > 0 { // Kafka's topic ids show which logs have an aborted return's copies
		if err := g.readView(ctx, tasks.TopicsOf(parts)); err != nil {
			return nil, err
		}
		parts = slices.DeleteFunc(partsToSave(g), isNotDue)
	}
	task := tasks.Task{Kind: tasks.SaveTail, Kafka: tasks.ConnectionOf(g.ret), Parts: parts}
	found, err := g.leaders.Dispatch(ctx, rec.Name, task, nil)
	err = cmp.Or(err, found.Failure())
	found.Results = slices.DeleteFunc(found.Results, func(r tasks.Result) bool { return r.Error != "" || r.Survey == nil })
	_, failed := g.saveOnFollowers(ctx, found)
	return found.Results, cmp.Or(err, failed)
}

// partsToSave returns the partitions of the selected topics.
func partsToSave(g *gatherer) []tasks.Part {
	parts := g.partsOf(g.topics...)
	for i := range parts {
		parts[i].LastReturn = tasks.LastReturnOf(g.rec)
	}
	return parts
}

// saveOnFollowers has the live followers save the tails that their leaders found. It returns the partitions that have others.
func (g *gatherer) saveOnFollowers(ctx context.Context, found tasks.Report) (missed []string, err error) {
	t := tasks.Task{Kind: tasks.SaveTail, Kafka: tasks.ConnectionOf(g.ret)}
	for _, r := range found.Results {
		local, _ := g.image.TopicByName(r.Topic)
		if len(r.Entries) == 0 {
			continue
		}
		live, down := tasks.Followers(g.image, tasks.Part{
			TopicPartition: r.TopicPartition, ID: local.ID, LastReturn: tasks.LastReturnOf(g.rec),
			Ranges: []writeback.Range{{From: r.Survey.Tail, To: r.Survey.KafkaEnd}},
		})
		t.Parts = append(t.Parts, live...)
		if len(down) > 0 {
			missed = append(missed, r.String())
		}
	}
	saved, err := g.leaders.Dispatch(ctx, g.rec.Name, t, nil)
	return missed, cmp.Or(err, saved.Failure())
}
