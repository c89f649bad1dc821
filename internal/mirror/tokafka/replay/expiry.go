package replay

import (
	"context"
	"time"

	"tidemark/internal/core/types"
)

// wouldExpire reports whether retention would delete records at its next check, if they were appended at end with
// timestamps up to newest. It stops at the first segment with a recent record, so one such record keeps all that follow it.
func (r *Request) wouldExpire(ctx context.Context, d destination, end types.Offset, newest types.Millis) (bool, error) {
	expiredBefore := types.Millis(time.Now().UnixMilli()) - r.Settings.Retention
	if r.Settings.Retention <= 0 || r.Settings.LogAppendTime || newest < 0 || newest >= expiredBefore {
		return false, nil
	}
	firstRecent, err := d.firstAt(ctx, expiredBefore)
	return firstRecent >= end, err
}
