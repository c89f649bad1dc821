package metastore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
)

// ErrRefused is matched when a compare of a plan didn't hold: somebody else
// wrote. Nothing of the plan was written.
var ErrRefused = errors.New("the metadata changed meanwhile")

const (
	retryPauseMin = 10 * time.Millisecond
	retryPauseMax = time.Second
)

// Commit carries out a plan as one transaction, and repeats it after an
// unknown outcome for as long as ctx lasts. It gives the revision at which the
// plan happened, exactly once.
//
// That is safe because a plan's compares no longer hold once it has happened:
// whichever of several attempts arrives first is the only one that does
// anything, even if it arrives last. A repetition that is refused is resolved
// by looking: if a key holds what the plan puts there (which names its writer or is
// fresh), an earlier attempt did it. If somebody wrote over it since, nobody
// can tell, and the error matches ErrUnknownOutcome: the image shows (R8).
func Commit(ctx context.Context, store Store, plan meta.Plan) (Revision, error) {
	txn := Txn{If: plan.If, Then: plan.Then}
	unknown := false // an earlier attempt may have happened, or may yet
	pause := retryPauseMin
	for {
		res, err := store.Txn(ctx, txn)
		switch {
		case err == nil && res.Succeeded:
			return res.Revision, nil
		case err == nil && !unknown:
			return 0, fmt.Errorf("%s: %w", plan.Why, ErrRefused)
		case err == nil:
			revision, found, lookErr := happened(ctx, store, plan)
			if lookErr == nil && found {
				return revision, nil
			}
			if lookErr == nil {
				lookErr = errors.New("rejected, and the current value is another writer's")
			}
			return 0, fmt.Errorf("%s: %w: %w", plan.Why, ErrUnknownOutcome, lookErr)
		case errors.Is(err, ErrUnknownOutcome):
			unknown = true
		case !unknown || !errors.Is(err, ErrUnavailable):
			return 0, failure(plan, err, unknown)
		}
		if waitErr := clock.Sleep(ctx, pause); waitErr != nil {
			return 0, failure(plan, err, unknown)
		}
		pause = min(2*pause, retryPauseMax)
	}
}

// failure names the plan, and says that its outcome is unknown if any attempt's was.
func failure(plan meta.Plan, err error, unknown bool) error {
	if unknown && !errors.Is(err, ErrUnknownOutcome) {
		err = fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	return fmt.Errorf("%s: %w", plan.Why, err)
}

// happened reports whether the store shows a plan's effect, and at which revision. A plan puts all its keys at
// one revision, so each must have the plan's value from that revision, or have been overwritten since. One equal value
// is not enough, because two writers can put the same. A key that is absent leaves the outcome unknown.
// The keys that the plan deletes must be gone, or be newer than its puts.
func happened(ctx context.Context, store Store, plan meta.Plan) (Revision, bool, error) {
	const never = Revision(math.MaxInt64)
	firstEqual, firstDifferent := never, never
	puts := false
	for _, op := range plan.Then {
		if op.Kind != meta.OpPut {
			continue
		}
		puts = true
		kv, _, err := store.Get(ctx, op.Key)
		if err != nil {
			return 0, false, err
		}
		isUnchanged := slices.ContainsFunc(plan.If, func(c Compare) bool {
			return c.Kind == meta.CompareModRevision && c.Key == op.Key && c.Revision == kv.ModRevision
		})
		switch {
		case kv.ModRevision == 0, isUnchanged:
			return 0, false, nil
		case bytes.Equal(kv.Value, op.Value):
			firstEqual = min(firstEqual, kv.ModRevision)
		default:
			firstDifferent = min(firstDifferent, kv.ModRevision)
		}
	}
	if puts && firstEqual >= firstDifferent {
		return 0, false, nil
	}
	var readAt Revision
	for _, op := range plan.Then {
		if op.Kind == meta.OpPut {
			continue
		}
		kvs, revision, err := remaining(ctx, store, op)
		survived := slices.ContainsFunc(kvs, func(kv KV) bool { return kv.ModRevision < firstEqual })
		if err != nil || survived {
			return 0, false, err
		}
		readAt = max(readAt, revision)
	}
	if puts {
		return firstEqual, true, nil
	}
	return readAt, true, nil
}

// remaining returns the keys that a deletion covers, and the revision at which it has read them.
func remaining(ctx context.Context, store Store, op Op) ([]KV, Revision, error) {
	if op.Kind == meta.OpDeletePrefix {
		return store.Range(ctx, op.Key)
	}
	kv, revision, err := store.Get(ctx, op.Key)
	if err != nil || kv.ModRevision == 0 {
		return nil, revision, err
	}
	return []KV{kv}, revision, nil
}
