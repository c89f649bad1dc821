package metadata

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore/mem"
	"tidemark/internal/testkit/await"
)

// TestISRChangesGoTogether: what partitions propose while a transaction is under
// way goes into one; a stale proposal is refused and holds nobody up, also when it
// becomes stale after the others were planned with it.
func TestISRChangesGoTogether(t *testing.T) {
	const partitions = 40
	store := mem.New()
	t.Cleanup(func() { _ = store.Close() })
	newSession(t, store, 2)
	s, id := newSession(t, store, 1), types.TopicID{1}
	err := s.Plan(t.Context(), func(i *meta.Image) ([]meta.Plan, error) {
		return control.CreateTopic(i, control.CreateTopicRequest{
			Name: "a", ID: id, Partitions: partitions, ReplicationFactor: 2, MinISR: 1, TimelineID: "root",
			Assignment: slices.Repeat([][]types.BrokerID{{1, 2}}, partitions),
		}, s.Me(), s.Limits())
	})
	if err != nil {
		t.Fatal(err)
	}
	entry := func(n int32) *meta.Partition {
		p, ok := s.Image().PartitionEntry(id, n)
		if !ok {
			t.Fatalf("no partition %d", n)
		}
		return p
	}
	w := newISRWriter(s)
	var commits atomic.Int32
	begun, release := make(chan struct{}), make(chan struct{})
	w.commit = func(ctx context.Context, plan meta.Plan) (meta.Revision, error) {
		switch commits.Add(1) {
		case 1:
			close(begun)
			<-release
		case 2: // somebody else's write, after the plan was made
			if err := s.ChangeISR(ctx, id, 7, entry(7).ModRevision, []meta.ISRMember{entry(7).Record.ISR[0]}); err != nil {
				t.Errorf("the write in between: %v", err)
			}
		}
		return s.Commit(ctx, plan)
	}
	errs := make([]chan error, partitions)
	ask := func(n int32) {
		p := entry(n)
		from := p.ModRevision
		if n == 5 {
			from-- // an older record than the present one
		}
		errs[n] = make(chan error, 1)
		go func() { errs[n] <- w.change(t.Context(), id, n, from, []meta.ISRMember{p.Record.ISR[0]}) }()
	}
	ask(0)
	<-begun
	for n := int32(1); n < partitions; n++ {
		ask(n)
	}
	await.True(t, "all others wait", func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return len(w.waiting) == partitions-1
	})
	close(release)
	for n, done := range errs {
		err := <-done
		if stale := n == 5 || n == 7; stale && !errors.Is(err, control.ErrRecordChanged) || !stale && err != nil {
			t.Errorf("partition %d: %v", n, err)
		}
	}
	if got := commits.Load(); got != 3 {
		t.Errorf("%d transactions; want one alone, one of all others that is refused, and that again", got)
	}
}
