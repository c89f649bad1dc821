package host

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/metastore"
	"tidemark/internal/mirror/status"
)

// CommitTries is how often plans are made anew after a refusal.
const CommitTries = 10

// CommitAll makes plans from the newest image and commits them in order; after a
// refusal they are made anew.
func (env *Env) CommitAll(ctx context.Context, plans func(*meta.Image) ([]meta.Plan, error)) error {
	for try := 1; ; try++ {
		list, err := plans(env.Node.Image())
		for _, p := range list {
			if err == nil {
				_, err = env.Node.Commit(ctx, p)
			}
		}
		if err == nil || !errors.Is(err, metastore.ErrRefused) || try == CommitTries {
			return err
		}
	}
}

// Update changes a mirror's record.
func (env *Env) Update(ctx context.Context, name string, change func(*meta.MirrorRecord) error) error {
	return env.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		e, ok := image.Mirror(name)
		if !ok {
			return nil, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
		}
		rec := *e.Record
		if err := change(&rec); err != nil {
			return nil, err
		}
		return control.UpdateMirror(image, rec, env.Node.Me())
	})
}

// Awaited is a change whose outcome is waited for.
type Awaited struct {
	Change
	ended   chan struct{} // closed once the outcome is certain
	Applied bool          // valid then
	Tell    func()        // says what was done, once it is; nil: there is nothing to say
}

// NewAwaited returns a change that replaces revision from of a partition's record.
func NewAwaited(id meta.PartitionID, from meta.Revision, rec meta.PartitionRecord) *Awaited {
	c := &Awaited{ended: make(chan struct{})}
	c.Change = Change{ID: id, From: from, Record: rec, Done: func(applied bool) { c.Applied = applied; close(c.ended) }}
	return c
}

// WriteAll commits changes and waits for all outcomes; it gives the number of those that came too late.
func (env *Env) WriteAll(ctx context.Context, changes []*Awaited) (refused int, err error) {
	late, err := env.WriteEachOf(ctx, changes)
	return len(late), err
}

// WriteEachOf is WriteAll that says which came too late, by place.
func (env *Env) WriteEachOf(ctx context.Context, changes []*Awaited) (late []int, err error) {
	list := make([]*Change, len(changes))
	for i, c := range changes {
		list[i] = &c.Change
	}
	env.writer.put(list...)
	for i, c := range changes {
		applied, err := env.Await(ctx, c)
		if err != nil {
			return late, err
		}
		switch {
		case !applied:
			late = append(late, i)
		case c.Tell != nil:
			c.Tell()
		}
	}
	return late, nil
}

// closeLook is how often a wait for a change looks whether the node shuts down:
// then nobody decides it any more.
const closeLook = 200 * time.Millisecond

// Await waits for the outcome of a change that was put to the writer.
func (env *Env) Await(ctx context.Context, c *Awaited) (applied bool, err error) {
	for {
		switch ended, err := clock.Wait(ctx, closeLook, c.ended); {
		case ended:
			return c.Applied, nil
		case err != nil:
			return false, err
		case env.Ctx.Err() != nil:
			return false, errors.New("the node is shutting down")
		}
	}
}
