package archive

import (
	"context"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive/bucket"
)

// auditEvery is the number of intervals between two audits. Each reads the node's manifests of up to archive.refresh.ms.
const auditEvery = 6 * fullEvery

// lostRuns has the last run of each chain that needs an object which the bucket no longer has.
type lostRuns map[catalog.PartitionID]catalog.Run

func (u *Uploader) isLost(id catalog.PartitionID, chain *catalog.Chain) bool {
	run, lost := (*u.lost.Load())[id]
	return lost && chain != nil && slices.Contains(chain.Runs, run)
}

// runAudits begins soon after the start, because what the last audit found is not stored.
func (u *Uploader) runAudits(ctx context.Context, interval time.Duration) {
	for wait := 3 * interval; ; {
		if clock.Sleep(ctx, wait) != nil {
			return
		}
		if u.stored.Load() == nil {
			continue
		}
		wait = auditEvery * interval
		if err := u.audit(ctx); err != nil && ctx.Err() == nil {
			u.o.Logger.Warn("cannot check that the archive's objects still exist", "err", err)
			wait = fullEvery * interval
		}
	}
}

// audit compares the node's last stored state with the bucket. The next round uploads the logs that have lost an object.
func (u *Uploader) audit(ctx context.Context) error {
	p := &Point{Point: catalog.Merge([]catalog.NodeState{*u.stored.Load()}, 0)}
	ix, err := listFrom(ctx, u.o.Bucket, u.o.Archive, p.Needs())
	if err != nil {
		return err
	}
	lost := lostRuns{}
	var example Damage
	_, err = ix.checkExtents(ctx, p, func(h Hole) error {
		if runs := p.Partitions[h.Partition].Chain.Runs; len(runs) > 0 {
			lost[h.Partition], example = runs[len(runs)-1], h.Damage
		}
		return nil
	})
	if err != nil {
		return err
	}
	if len(lost) > 0 {
		u.o.Logger.Error("the archive has lost objects; uploading their partitions again", "partitions", len(lost),
			"err", example)
	}
	u.lost.Store(&lost)
	return nil
}

// checkExtents calls lost for the offsets of a point that no manifest covers, or whose pack is missing or too short.
// It returns the size of the rest.
func (ix *Index) checkExtents(ctx context.Context, p *Point, lost func(Hole) error) (map[catalog.PartitionID]int64, error) {
	from := map[catalog.PartitionID]types.Offset{}
	for id, part := range p.Partitions {
		from[id] = part.Start
	}
	r, sizes := ix.newReading(p, from, sink{lost: lost}), map[string]int64{}
	packs := ix.scanner(catalog.PackDir)
	err := packs.each(ctx, p.Needs(), func(objects []bucket.Object) bool {
		for _, o := range objects {
			order, stream, _ := catalog.ParsePackName(ix.relative(o.Name))
			if order > r.last {
				return false
			}
			if len(r.runs[stream]) > 0 {
				sizes[o.Name] = max(sizes[o.Name], o.Size)
			}
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	found := map[catalog.PartitionID]int64{}
	for s := range r.spans(ctx) {
		for _, piece := range s.pieces {
			if sizes[s.pack] >= piece.Position+piece.Size {
				found[piece.Partition] += piece.Size
			} else if r.err == nil {
				r.err = lost(s.hole(piece, problemShort))
			}
		}
	}
	return found, r.finish()
}
