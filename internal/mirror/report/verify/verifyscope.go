package verify

import (
	"context"
	"fmt"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// catchUpPatience is how long a verification waits for a log to reach the source's end.
const catchUpPatience = 5 * time.Second

// uncovered says which of the source's offsets [start, end) a mirrored log does not hold, or
// "". It waits for records that are on their way, unless an earlier partition did so in vain.
func (v *verification) uncovered(ctx context.Context, p *verified, start, end types.Offset) string {
	r := v.verifier.linkOf(v.result.Mirror)
	if r == nil {
		return ""
	}
	rec, _ := v.verifier.env.Node.Image().Partition(p.id.Topic, p.id.Number)
	if rec == nil || !rec.IsMirror() {
		return ""
	}
	view, _ := p.part.View()
	if max(start, r.WantedFrom(p.tp.Topic, rec.Mirror, view.LogStart)) < view.LogStart {
		if again, err := v.bound(ctx, p, source.Earliest); err != nil || again < view.LogStart { // retention may just have run
			return fmt.Sprintf("offsets %d to %d are at the source but below the log start here; run tidemark mirror refetch %s", start, view.LogStart-1, r.Name)
		}
	}
	ctx, cancel := clock.WithTimeout(ctx, catchUpPatience)
	defer cancel()
	for view.LogEnd < end && r.IsRunning() && !v.lagging {
		v.lagging = !host.Sleep(ctx, 10*time.Millisecond)
		view, _ = p.part.View()
	}
	if from := max(start, view.LogEnd); from < end {
		return fmt.Sprintf("offsets %d to %d have not been mirrored", from, end-1)
	}
	return ""
}

// absent lists the source's partitions that are in the mirror's scope and do not exist here.
func (v *verification) absent(ctx context.Context, image *meta.Image) (list []status.VerifyPartition, err error) {
	r := v.verifier.linkOf(v.result.Mirror)
	if r == nil || r.Record().Want == meta.WantStopped {
		return nil, nil
	}
	md, err := v.client.Metadata(ctx, nil)
	if err != nil {
		return nil, err
	}
	f := r.Filter()
	for _, t := range md.Topics {
		if t.Internal || !f.Topic(t.Name) || f.LeavesOut(md, t.Name) {
			continue
		}
		first := 0
		if here, ok := image.TopicByName(t.Name); ok && host.IsMirrored(image, r.Name, t.Name) {
			first = int(here.Record.Partitions)
		}
		for n := first; n < max(len(t.Partitions), 1); n++ {
			list = append(list, status.VerifyPartition{Topic: t.Name, Partition: int32(n), From: types.NoOffset, VerifiedTo: types.NoOffset, Error: "the partition is not mirrored"})
		}
	}
	return list, nil
}
