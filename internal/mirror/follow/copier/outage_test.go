package copier

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

type failingSource struct {
	sessionSource
	cluster  string
	err      atomic.Pointer[source.Error]
	requests atomic.Int32
}

func (s *failingSource) Metadata(context.Context, []string) (*source.Metadata, error) {
	s.requests.Add(1)
	if err := s.err.Load(); err != nil {
		return nil, err
	}
	return &source.Metadata{ClusterID: s.cluster}, nil
}

func TestALargeMirrorRetriesAsOneDuringAnOutage(t *testing.T) {
	for name, next := range map[string]*source.Error{"the source returns": nil, "the error changes": {Kind: source.ErrAuth}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const partitions = 2000
				src := &failingSource{}
				set := newTestSet(t, mirrortest.NewNode(t, 0), src)
				src.cluster = set.link.Record().SourceClusterID
				for n := range int32(partitions) {
					set.copiers[meta.PartitionID{Number: n}] = &Copier{link: set.link}
				}
				set.copiers[meta.PartitionID{}].halted.Store(true)
				var released atomic.Int32
				set.outage.release = func(_ *Copier, b core.Backoff) {
					released.Add(1)
					if b.Ticket != 2 {
						t.Errorf("ticket %d is out of date", b.Ticket)
					}
				}
				pass := func(d time.Duration) (requests, retries int32) {
					time.Sleep(d) // the bubble's clock
					return src.requests.Swap(0), released.Swap(0)
				}
				for range 2 { // the second outage needs a new poll
					src.err.Store(&source.Error{Kind: source.ErrUnreachable})
					for _, c := range set.copiers {
						set.backOff(c, core.Backoff{Ticket: 2, Reason: core.SourceUnreachable})
						set.backOff(c, core.Backoff{Ticket: 1, Reason: core.SourceUnreachable})
					}
					if requests, retries := pass(time.Minute); requests == 0 || requests > 100 || retries > 0 {
						t.Errorf("during the outage: %d requests, %d retries", requests, retries)
					}
					src.err.Store(next)
					if _, retries := pass(6 * time.Second); retries != partitions-1 {
						t.Errorf("%d partitions retry", retries)
					}
					if requests, _ := pass(time.Minute); requests > 0 {
						t.Errorf("%d requests with no partition waiting", requests)
					}
				}
			})
		})
	}
}
