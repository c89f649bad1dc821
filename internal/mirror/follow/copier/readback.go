package copier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

// vaultReader reads what the vault keeps.
type vaultReader interface {
	Batches(id string, visit func(h *batch.Header, raw []byte) error) error
}

// ReadBack appends what the leader's first cut took, from its vault, batch by
// batch as it was, once the checkpoint says whose records these are. The log must
// reach its end before the start again: an abandon loses nothing.
func ReadBack(ctx context.Context, v host.VaultLister, l host.LedPartition, from, to types.Offset, before timeline.Checkpoint) (batches int, err error) {
	if from >= to {
		return 0, nil
	}
	kept, ok := v.(vaultReader)
	if !ok {
		return 0, errors.New("there is no vault to restore the truncated records from")
	}
	entries, err := v.List()
	if err != nil {
		return 0, err
	}
	entries = slices.DeleteFunc(entries, func(e vault.Entry) bool {
		return e.TopicID != l.ID.Topic || e.Partition != l.ID.Number || e.Damaged != "" || e.From > from || e.To < to
	})
	if len(entries) == 0 {
		return 0, fmt.Errorf("the vault no longer has the records truncated from %s (offsets %d to %d): fail over instead, and replay the remaining entries", l.Name, from, to-1)
	}
	if err := l.Partition.Do(ctx, func(o host.Owned) error { return o.Log().SetTimelineCheckpoint(before.Format()) }); err != nil {
		return 0, err
	}
	b := backReader{ctx: ctx, part: l.Partition}
	err = kept.Batches(entries[len(entries)-1].ID, func(h *batch.Header, raw []byte) error {
		if h.BaseOffset < from {
			return nil
		}
		return b.take(h, raw)
	})
	if err == nil {
		err = b.append()
	}
	if err != nil {
		return b.batches, err
	}
	return b.batches, l.Partition.Do(ctx, func(o host.Owned) error {
		if err := o.Log().Flush(); err != nil {
			return err
		}
		if end := o.Log().View().LogEnd; end < to {
			return fmt.Errorf("the log of %s ends at %d instead of %d after the restore from the vault", l.Name, end, to)
		}
		return nil
	})
}

// backBytes is how much of the vault's records is held in memory at a time: a cut may have
// taken more than the node has.
const backBytes = 8 << 20

// backReader appends batches that the vault has kept.
type backReader struct {
	ctx     context.Context
	part    host.Partition
	raw     []byte
	last    types.LeaderEpoch // of raw's last batch
	batches int
}

func (b *backReader) take(h *batch.Header, raw []byte) error {
	b.raw, b.last, b.batches = append(b.raw, raw...), h.PartitionLeaderEpoch, b.batches+1
	if len(b.raw) < backBytes {
		return nil
	}
	return b.append()
}

func (b *backReader) append() error {
	if len(b.raw) == 0 {
		return nil
	}
	defer func() { b.raw = b.raw[:0] }()
	return b.part.Do(b.ctx, func(o host.Owned) error {
		a, err := o.Log().AppendAsFollower(b.raw, b.last)
		if err == nil {
			err = a.StoppedBy
		}
		return err
	})
}
