package tokafka

import (
	"context"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// copiedPoll is how often a DeleteRecords request checks the copy's position.
const copiedPoll = 50 * time.Millisecond

// AwaitCopied waits until the return no longer needs a partition's records below an offset, so that its leader, which is
// this broker, may delete them. The copy would otherwise have to fill their offsets. It returns Kafka's errors.
func (svc *Service) AwaitCopied(ctx context.Context, tp types.TopicPartition, below types.Offset) error {
	for {
		isCopied, err := svc.isCopied(tp, below)
		if isCopied || err != nil {
			return err
		}
		if clock.Sleep(ctx, copiedPoll) != nil {
			return wire.Errorf(wire.ErrRequestTimedOut, "Records of %s are deleted only once the return to Kafka has copied them.", tp)
		}
	}
}

func (svc *Service) isCopied(tp types.TopicPartition, below types.Offset) (bool, error) {
	for e := range svc.env.Node.Image().Mirrors() {
		if !e.Record.NeedsRecordsOf(tp.Topic) {
			continue
		}
		ret := e.Record.Writing()
		t := ret.Topic(tp.Topic)
		switch {
		case ret.Following == nil || ret.Halted != "" || t.Renumber || ret.Committed():
			return false, wire.Errorf(wire.ErrPolicyViolation, "Records of %s can't be deleted now, because its return to "+
				"Kafka has halted, renumbers it or has made Kafka the primary, or because a restore needs them.", tp)
		case int(tp.Partition) >= len(t.Partitions) || !isBeingCopied(ret, t.Partitions[tp.Partition]):
			return false, nil
		case ret.Guest:
			return below <= svc.CopiedBelow(tp), nil
		}
		return svc.worker.HasVerified(e.ID, tp, t.Partitions[tp.Partition].Map.Position(below)), nil
	}
	return true, nil
}

// isBeingCopied is false while a later step will read the whole log again.
func isBeingCopied(ret *meta.Return, plan meta.ReturnPartition) bool {
	awaitsCleaner := plan.Sparse > 0 && ret.Fillers != writeback.FillersRemoved
	return ret.Phase == meta.ReturnVerifying || ret.Phase == meta.ReturnCopying && !awaitsCleaner
}
