package tasks

import (
	"errors"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/mirror/tokafka/lossguard"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// guard checks the mirrored records that a plan does not write, because it takes Kafka to have them.
func (v *Visit) guard(plan meta.ReturnPartition) error {
	if _, err := v.OpenLocal(); err != nil {
		return err
	}
	rec, _ := v.Env.Node.Image().Partition(v.ID, v.Partition)
	promotion := rec.LastPromotion()
	if promotion == nil { // the partition was added here
		return nil
	}
	assumed := min(promotion.LogEnd, plan.Begin)
	if len(plan.Map) > 0 {
		assumed = min(promotion.LogEnd, plan.Map[0].From)
	}
	here := lossguard.Log{Start: v.Marks.LogStart, Stable: v.Marks.LastStable, Fetch: v.fetchHere}
	kafka := lossguard.Log{Start: v.Bounds.Start, Stable: v.Bounds.Stable, Fetch: v.fetchAtKafka}
	err := lossguard.Check(here, kafka, assumed, promotion.LogEnd)
	if loss, isLoss := errors.AsType[*lossguard.Loss](err); isLoss {
		return halts.Errorf(meta.HaltMismatch, "%w; this cluster stays the primary, so abort the return, "+
			"and preview another with --rebuild %s", loss, v.Topic)
	}
	return err
}

func (v *Visit) fetchHere(from types.Offset, maxBytes int) (_ []byte, aborted []lossguard.Aborted, err error) {
	l := v.Replica.Log()
	if l == nil {
		return nil, nil, log.ErrClosed
	}
	end, err := l.UndamagedEnd(from, v.Marks.LastStable)
	if err == nil {
		v.localBytes, err = logread.ReadIntact(l, v.localBytes, from, end, maxBytes)
	}
	if err != nil {
		return nil, nil, logcopy.StopIfDamaged(err)
	}
	for it := batch.Iterate(v.localBytes); it.Next(); {
		end = it.Header.NextOffset()
	}
	for _, t := range l.AbortedTxns(from, end) {
		aborted = append(aborted, lossguard.Aborted{Producer: t.ProducerID, First: t.FirstOffset})
	}
	return v.localBytes, aborted, v.Leading()
}

func (v *Visit) fetchAtKafka(from types.Offset, maxBytes int) (_ []byte, aborted []lossguard.Aborted, err error) {
	got, err := v.Client.FetchCommitted(v.Ctx, v.View.Leader(v.TopicPartition), v.TopicPartition, from, int32(maxBytes))
	if err == nil && len(got.Records) == 0 {
		err = v.requireGap(from, v.Bounds.Stable)
	}
	for _, t := range got.Aborted {
		aborted = append(aborted, lossguard.Aborted{
			Producer: types.ProducerID(t.ProducerID), First: types.Offset(t.FirstOffset),
		})
	}
	return got.Records, aborted, err
}
