package repair

import (
	"context"
	"slices"

	"tidemark/internal/batch"
	"tidemark/internal/log"
)

// IsNeeded reports whether a Queue has work to do on a log.
func IsNeeded(l *log.Log, up Upstream) bool { return l.Unchecked() || l.NeedsRefill(up.refillSource()) }

func (up Upstream) refillSource() log.RefillSource {
	return log.RefillSource{Broker: up.Broker, Epoch: up.Epoch, Local: up.Local}
}

// refill fetches the log's damaged ranges from the upstream and puts them in place.
func (j *job) refill(ctx context.Context) error {
	var staged *log.Refill
	var damage, complete []log.OffsetRange
	var compacted, fetched bool
	err := j.own(func() (err error) {
		damage, compacted = j.log.Damage(), j.log.Config().Compact
		staged, err = j.log.StartRefill()
		return err
	})
	if err != nil {
		return err
	}
	defer staged.Discard()
	for _, r := range damage {
		offsets, err := j.fetchRange(ctx, r, staged)
		if err != nil {
			return err
		}
		fetched = fetched || offsets > 0
		if offsets == int64(r.To-r.From) || compacted && j.From <= r.From {
			complete = append(complete, r)
		}
	}
	if fetched || len(complete) > 0 {
		if err := staged.Assemble(); err != nil {
			return err
		}
		if err := j.own(func() error { return j.log.FinishRefill(staged, complete) }); err != nil {
			return err
		}
	}
	return j.Own(func(l *log.Log, _ Upstream) error {
		left := l.Damage()
		isNew := func(r log.OffsetRange) bool { return !slices.Contains(damage, r) }
		if len(left) > 0 && !slices.ContainsFunc(left, isNew) {
			l.GiveUpRefill(j.up.refillSource())
		}
		return nil
	})
}

// fetchRange adds what the upstream has of a range, and returns how many of its offsets that covers.
func (j *job) fetchRange(ctx context.Context, r log.OffsetRange, staged *log.Refill) (offsets int64, err error) {
	for at := r.From; at < r.To; {
		batches, next, err := j.fetch(ctx, at, r.To)
		if err != nil {
			return 0, err
		}
		for it := batch.Iterate(batches); it.Next(); {
			if it.Header.NextOffset() > r.To {
				return 0, ErrOtherRecords
			}
			if batch.VerifyCRC(it.Raw) != nil {
				return 0, batch.ErrCorrupt
			}
			offsets += int64(it.Header.NextOffset() - max(it.Header.BaseOffset, r.From))
		}
		if len(batches) > 0 {
			if err := staged.Add(batches); err != nil {
				return 0, err
			}
		}
		at = next
	}
	return offsets, nil
}
