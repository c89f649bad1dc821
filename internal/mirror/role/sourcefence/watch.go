package sourcefence

import (
	"context"
	"slices"
	"sync/atomic"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/role/sizefence"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/protocol/source"
)

const (
	// listEvery bounds how often an intact fence is read while nobody writes.
	listEvery types.Millis = 10_000
	// enforcedAfter allows for brokers that apply a new fence later, and for writes that were in flight.
	enforcedAfter types.Millis = 5000
)

// Lister lists a source's ACLs and its topics' settings.
type Lister interface {
	TopicConfigs(ctx context.Context, topics []string) (map[string]source.TopicConfigs, error)
	ACLs(ctx context.Context) ([]source.ACL, error)
}

// Watch finds out whether a fence still stops writes. One goroutine calls Observe and Reset, and any may call Fault.
type Watch struct {
	id string
	// intactSince is 0 while a part of the fence is missing.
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
	missing, err := findMissing(ctx, kafka, f)
	if source.IsRetriable(err) {
		return
	}
	w.listedAt = now
	// If the mirror's user may not read the fence, only a write shows the fault.
	switch {
	case missing != "":
		w.intactSince = 0
		w.fault.Store(&missing)
	case w.intactSince == 0:
		w.intactSince = now
		w.fault.Store(nil)
	case written && len(f.Limited) == 0 && previous-w.intactSince >= enforcedAfter:
		w.fault.Store(new("the source has accepted writes despite the fence, which does not stop super users or IAM users"))
	}
}

// Reset forgets what was observed.
func (w *Watch) Reset() {
	w.intactSince = 0
	w.fault.Store(nil)
}

// findMissing says which part of a fence the source no longer has, or returns "".
func findMissing(ctx context.Context, kafka Lister, f *meta.SourceFence) (string, error) {
	if len(f.Limited) == 0 {
		listed, err := kafka.ACLs(ctx)
		if open := aclfence.Missing(f, listed); err == nil && len(open) > 0 {
			return "the source no longer has the fence's ACLs on " + phrase.Names(open) +
				"; an operator that manages ACLs may have removed them", nil
		}
		return "", err
	}
	var open []string
	for names := range slices.Chunk(f.LimitedNames(), kafkaadmin.TopicsPerRequest) {
		present, err := kafka.TopicConfigs(ctx, names)
		if err != nil {
			return "", err
		}
		for _, name := range names {
			if at := present[name]; at.Code == source.CodeNone && !sizefence.IsIntact(at) {
				open = append(open, name)
			}
		}
	}
	if len(open) == 0 {
		return "", nil
	}
	return "the source no longer has the fence's settings on " + phrase.Names(open) +
		"; a topic operator may have reverted them", nil
}

// Fault says why the fence does not hold. It is empty if it does, or if there is none.
func (w *Watch) Fault() string {
	if text := w.fault.Load(); text != nil {
		return *text
	}
	return ""
}
