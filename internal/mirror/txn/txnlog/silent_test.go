package txnlog

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

// twoLeaders has a second partition, whose leader can fall silent.
type twoLeaders struct {
	*stateTopic
	second silentLeader
}

type silentLeader struct {
	stateTopic
	isSilent bool
}

func (s *silentLeader) Fetch(ctx context.Context, limits source.FetchLimits) (*source.FetchAnswer, error) {
	if s.isSilent {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return s.stateTopic.Fetch(ctx, limits)
}

func (s *twoLeaders) Metadata(ctx context.Context, topics []string) (*source.Metadata, error) {
	md, err := s.stateTopic.Metadata(ctx, topics)
	md.Topics[0].Partitions = append(md.Topics[0].Partitions, source.Partition{Partition: 1, Leader: 2})
	return md, err
}

func (s *twoLeaders) NewSession(id types.BrokerID, _ source.SessionOptions) host.Session {
	if id == 2 {
		return &s.second
	}
	return s.stateTopic
}

func TestASilentLeaderDoesNotDelayTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &twoLeaders{stateTopic: &stateTopic{}}
		r := NewReader(s, func(context.Context, int64) {}, ticking())
		defer r.Close(t.Context())
		if atEnd, err := r.Poll(t.Context()); !atEnd {
			t.Fatal(err)
		}
		s.second.isSilent = true
		began := time.Now()
		for epoch := range int16(3) {
			s.add(t, "app", started(epoch))
			atEnd, err := r.Poll(t.Context())
			in, _ := r.Instance("app")
			if atEnd || !errors.Is(err, ErrSilent) || in == nil || in.Epoch != epoch {
				t.Fatalf("poll %d: %v, %v, %+v", epoch, atEnd, err, in)
			}
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("three polls took %v", took)
		}
		if err := r.Finish(t.Context()); err == nil {
			t.Error("the state is final without the silent leader's part")
		}
	})
}
