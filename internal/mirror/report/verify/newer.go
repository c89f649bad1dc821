package verify

import (
	"context"
	"errors"
)

// checkNewer verifies the batches that were written after a failover. The source has nothing to compare them with.
func (v *verification) checkNewer(ctx context.Context, p *verified) error {
	view, open := p.part.View()
	if !open {
		return errors.New("the partition is not open here")
	}
	own := &logReader{l: p.part.Log(), at: max(p.want, view.LogStart), to: view.LogEnd}
	for ctx.Err() == nil {
		raw, err := own.next(ctx, view.LogEnd)
		if raw == nil {
			return err
		}
		v.result.Bytes += int64(len(raw))
		v.progress()
	}
	return ctx.Err()
}
