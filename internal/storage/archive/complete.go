package archive

import (
	"context"
	"slices"

	"tidemark/internal/core/types"
)

func (p *Point) isWhole() bool { return len(p.Topics) > 0 && len(p.Damage)+len(p.Shortfalls()) == 0 }

// NewestComplete returns the time of a state without shortfalls at or before a time, or 0.
func (ix *Index) NewestComplete(ctx context.Context, at types.Millis) (types.Millis, error) {
	times := slices.DeleteFunc(ix.Listing.Times(), func(t types.Millis) bool { return t > at })
	slices.Reverse(times)
	return ix.firstComplete(ctx, times)
}

// OldestComplete returns the time of the first state without shortfalls, or 0.
func (ix *Index) OldestComplete(ctx context.Context) (types.Millis, error) {
	from := ix.Listing.Beginning()
	return ix.firstComplete(ctx, slices.DeleteFunc(ix.Listing.Times(), func(t types.Millis) bool { return t < from }))
}

// firstComplete doubles its stride until it finds a complete state, and then bisects. It can pass over a
// complete period that is shorter than the incomplete one before it.
func (ix *Index) firstComplete(ctx context.Context, times []types.Millis) (types.Millis, error) {
	incomplete, complete := -1, len(times)
	for incomplete+1 < complete {
		i := min(2*incomplete+2, (incomplete+complete)/2)
		p, err := ix.pointOf(ctx, ix.Listing.UpTo(times[i]))
		switch {
		case err != nil:
			return 0, err
		case p.isWhole():
			complete = i
		default:
			incomplete = i
		}
	}
	if complete == len(times) {
		return 0, nil
	}
	return times[complete], nil
}
