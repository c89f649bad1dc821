package kafkareturn

import (
	"context"
	"fmt"
	"io"

	"tidemark/internal/broker/mirror/logcopy"
	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/core/verdict"
	"tidemark/internal/log"
	"tidemark/internal/vault"
)

// SaveTail copies the records that only the old source has into the vault. It only reads from Kafka.
func (svc *Service) SaveTail(ctx context.Context, name string, r status.SaveTailRequest) (status.SavedTails, error) {
	out := status.SavedTails{Tails: []status.SavedTail{}}
	rec, err := svc.mirror(name)
	if err != nil {
		return out, err
	}
	p, err := svc.newPlanner(ctx, rec, status.ReturnRequest{Topics: r.Topics})
	if err != nil {
		return out, err
	}
	defer p.kafka.Close()
	kind := taskSaveTail
	if r.DryRun {
		kind = taskSurvey
	}
	var found report
	if p.view, err = viewKafka(ctx, p.kafka, p.topics); err == nil {
		found, err = p.survey(ctx, kind)
	}
	if err != nil {
		return out, fmt.Errorf("mirror %s: %w", name, err)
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
		if s.Tail < s.KafkaStart {
			out.Message = append(out.Message, fmt.Sprintf("%s: Kafka has already deleted the unmirrored offsets %d to %d.", res.TopicPartition, s.Tail, s.KafkaStart-1))
		}
		if s.Undecided {
			undecided = append(undecided, res.String())
		}
	}
	if len(undecided) > 0 {
		out.Message = append(out.Message, "Run this again when Kafka's open transactions have ended in "+verdict.Names(undecided)+".")
	}
	out.Message = append(out.Message, fmt.Sprintf("%d of %d partitions have an unmirrored tail.", len(out.Tails), len(found.Results)))
	return out, nil
}

// save puts Kafka's tail in the vault, with every other record that the return deletes there
// and that the local log does not hold.
func (v *visit) save(mode string, plan meta.ReturnPartition, local logcopy.Log) error {
	b := v.bounds
	if b.End != plan.End {
		return movedSincePlan(plan.End, b.End)
	}
	if mode == meta.ModeRebuild || plan.Trim > plan.Begin {
		local.End = v.marks.HighWatermark
		if err := v.keep(vault.CauseSourceOnly, v.kafkaLog(b.Start, plan.Tail), local); err != nil {
			return err
		}
	}
	return v.keep(vault.CauseSourceTail, v.kafkaLog(max(plan.Tail, b.Start), b.End), logcopy.Log{})
}

func movedSincePlan(planned, now types.Offset) error {
	return &logcopy.Stop{Reason: logcopy.Interference, Detail: fmt.Sprintf("Kafka's log ends at offset %d, and at %d in the plan", now, planned)}
}

func (v *visit) keep(cause log.Cause, from, except logcopy.Log) error {
	if from.Start >= from.End {
		return nil
	}
	id, err := v.env.Archive.Import(log.Removal{TopicPartition: v.TopicPartition, TopicID: v.ID, Cause: cause, Note: "Kafka cluster " + v.view.ClusterID,
		From: from.Start, To: from.End, HighWatermark: from.End, LeaderHighWatermark: types.NoOffset, At: v.env.Node.Now(),
	}, func(w io.Writer) error { return logcopy.Export(w, from, except) })
	if id != "" {
		v.result.Entries = append(v.result.Entries, id)
	}
	return err
}
