package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive/bucket"
)

// Pruned is what a prune has deleted of one archive, or would delete.
type Pruned struct {
	Archive string `json:"archive"`
	// KeptFrom is the oldest time that is sure to stay restorable. It is 0 if nothing was deleted
	// because the archive has no complete state that old.
	KeptFrom types.Millis `json:"keptFrom"`
	Objects  int          `json:"objects"`
	Bytes    int64        `json:"bytes"`
	// Failed counts the versions that the bucket did not delete, and Error is the first reason.
	Failed int    `json:"failed"`
	Error  string `json:"error,omitempty"`
	// Damage is why an older state than necessary was kept, or everything.
	Damage string `json:"damage,omitempty"`
}

const deletesAtOnce = 16

// Prune deletes every version of the objects that no time from cutoff on needs. It keeps the last
// complete state at or before cutoff, so also the newest one of an archive that is no longer written.
func (ix *Index) Prune(ctx context.Context, cutoff types.Millis, dryRun bool) (Pruned, error) {
	result := Pruned{Archive: ix.ID}
	whole, err := ix.NewestComplete(ctx, Newest)
	if err != nil {
		return result, err
	}
	if whole > 0 { // all later states can have shortfalls, as when a cluster is lost while it copies its topics again
		cutoff = min(cutoff, whole)
	}
	oldest, err := ix.completePoint(ctx, cutoff, &result)
	if oldest == nil {
		return result, err
	}
	result.KeptFrom = oldest.Time
	keep := ix.Listing.KeepFrom(&oldest.Point)
	// Manifests go first, oldest first, so that an interruption leaves nothing that looks restorable and is not.
	for _, dir := range []string{catalog.ManifestDir, catalog.PackDir} {
		var objects []bucket.Object
		list := ix.scanner(dir)
		err := list.each(ctx, 0, func(some []bucket.Object) bool {
			for _, o := range some {
				if order, _ := list.orderOf(o); order >= keep {
					return false
				}
				objects = append(objects, o)
			}
			return true
		})
		if err != nil {
			return result, err
		}
		ix.delete(ctx, objects, dryRun, &result)
		if result.Failed > 0 {
			break // a manifest that stays must keep its packs
		}
	}
	return result, ctx.Err()
}

func (ix *Index) delete(ctx context.Context, objects []bucket.Object, dryRun bool, result *Pruned) {
	type outcome struct {
		bucket.Object
		err error
	}
	for o := range ahead(ctx, share[bucket.Object](deletesAtOnce), slices.Values(objects),
		func(ctx context.Context, o bucket.Object) outcome {
			if dryRun {
				return outcome{Object: o}
			}
			return outcome{o, ix.bucket.Delete(ctx, o.Name, o.VersionID)}
		}) {
		switch {
		case ctx.Err() != nil:
			return
		case o.err == nil:
			result.Objects, result.Bytes = result.Objects+1, result.Bytes+o.Size
		case result.Failed == 0:
			result.Failed, result.Error = 1, fmt.Sprintf("%s: %v", o.Name, o.err)
		default:
			result.Failed++
		}
	}
}

// completePoint returns a complete state at or before a time whose objects all exist, or nil. It steps
// back in growing strides, so it may pass over a newer one.
func (ix *Index) completePoint(ctx context.Context, at types.Millis, result *Pruned) (*Point, error) {
	times := ix.Listing.Times()
	after, _ := slices.BinarySearch(times, at+1)
	for i, stride := after-1, 1; i >= 0; i, stride = i-stride, min(2*stride, 1+i/8) {
		p, err := ix.PointAt(ctx, times[i])
		if err != nil {
			return nil, err
		}
		if !p.IsComplete() && len(p.Damage) == 0 {
			continue
		}
		if len(p.Damage) > 0 {
			err = p.Damage[0]
		} else {
			_, err = ix.checkExtents(ctx, p, func(h Hole) error { return h.Damage })
		}
		damage, damaged := errors.AsType[Damage](err)
		switch {
		case damaged:
			result.Damage = cmp.Or(result.Damage, damage.Error())
		case err != nil:
			return nil, err
		default:
			return p, nil
		}
	}
	return nil, nil
}
