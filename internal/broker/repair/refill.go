package repair

import (
	"context"

	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
)

// IsNeeded reports whether a Queue has work to do on a log.
func IsNeeded(l *log.Log, up Upstream) bool { return l.Unchecked() || l.NeedsRefill(up.refillSource()) }

func (up Upstream) refillSource() log.RefillSource {
	return log.RefillSource{Broker: up.Broker, Epoch: up.Epoch, Local: up.Local}
}

// refill fetches the log's damaged ranges from the upstream and puts them in place. It changes nothing
// unless the upstream has them all, because the transactions are rebuilt from the new copy. Deleted segments that
// are still open are copied from their own files.
func (j *job) refill(ctx context.Context) error {
	var staged *log.Refill
	var damage, unreadable []log.OffsetRange
	var compacted bool
	err := j.own(func() (err error) {
		damage, compacted = j.log.Damage(), j.log.Config().Compact
		unreadable = log.FileCheck{Log: j.log}.Unreadable()
		staged, err = j.log.StartRefill()
		return err
	})
	if err != nil {
		return err
	}
	defer staged.Discard()
	for _, r := range unreadable {
		complete, err := j.fetchRange(ctx, r, compacted, staged)
		if err != nil {
			return err
		}
		if !complete {
			j.log.GiveUpRefill(j.up.refillSource(), damage)
			return nil
		}
	}
	if err := staged.Assemble(); err != nil {
		return err
	}
	return j.own(func() error { return j.log.FinishRefill(staged, damage) })
}

// fetchRange adds the upstream's batches of a range, and reports whether they are intact and cover it.
func (j *job) fetchRange(ctx context.Context, r log.OffsetRange, compacted bool, staged *log.Refill) (bool, error) {
	missing := r.To - r.From
	for at := r.From; at < r.To; {
		batches, next, err := j.fetch(ctx, at, r.To)
		if err != nil || j.From > at {
			return false, err
		}
		for it := batch.Iterate(batches); it.Next(); {
			if it.Header.NextOffset() > r.To || batch.VerifyCRC(it.Raw) != nil {
				return false, nil
			}
			missing -= it.Header.NextOffset() - max(it.Header.BaseOffset, r.From)
		}
		if len(batches) > 0 {
			if err := staged.Add(batches); err != nil {
				return false, err
			}
		}
		at = next
	}
	return missing == 0 || compacted, nil
}
