package aclfence

import (
	"context"
	"slices"
	"sync/atomic"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

const (
	// listEvery bounds how often an intact fence is read while nobody writes.
	listEvery types.Millis = 10_000
	// enforcedAfter allows for brokers that apply a new fence later, and for writes that were in flight.
	enforcedAfter types.Millis = 5000
)

// Lister lists a source's ACLs.
type Lister interface {
	ACLs(ctx context.Context) ([]source.ACL, error)
}

// Watch finds out whether a fence still stops writes. One goroutine calls Observe and Reset, and any may call Fault.
type Watch struct {
	id string
	// intactSince is 0 while ACLs of the fence are missing.
	intactSince, listedAt, polledAt types.Millis
	fault                           atomic.Pointer[string]
}

// Observe follows a poll of the source's end offsets that began at now. written says that clients have written since
// the poll before.
func (w *Watch) Observe(ctx context.Context, kafka Lister, f *meta.SourceFence, now types.Millis, written bool) {
	if f == nil || !f.Kept || f.ID != w.id {
		w.Reset()
	}
	if f == nil || !f.Kept {
		return
	}
	previous := w.polledAt
	w.id, w.polledAt = f.ID, now
	if w.intactSince > 0 && !written && now-w.listedAt < listEvery {
		return
	}
	listed, err := kafka.ACLs(ctx)
	if source.IsRetriable(err) {
		return
	}
	w.listedAt = now
	// If the mirror's user may not list ACLs, only a write shows the fault.
	switch open := unfenced(f, listed); {
	case err == nil && len(open) > 0:
		w.intactSince = 0
		w.fault.Store(new("the source no longer has the fence's ACLs on " + phrase.Names(open) +
			"; an operator that manages ACLs may have removed them"))
	case w.intactSince == 0:
		w.intactSince = now
		w.fault.Store(nil)
	case written && previous-w.intactSince >= enforcedAfter:
		w.fault.Store(new("the source has accepted writes despite the fence, which does not stop super users or IAM users"))
	}
}

// Reset forgets what was observed.
func (w *Watch) Reset() {
	w.intactSince = 0
	w.fault.Store(nil)
}

func unfenced(f *meta.SourceFence, listed []source.ACL) []string {
	present := make(map[source.ACL]bool, len(listed))
	for _, a := range listed {
		present[a] = true
	}
	return slices.DeleteFunc(slices.Clone(f.Denied), func(topic string) bool { return present[denials(topic)[0]] })
}

// Fault says why the fence does not hold. It is empty if it does, or if there is none.
func (w *Watch) Fault() string {
	if text := w.fault.Load(); text != nil {
		return *text
	}
	return ""
}
