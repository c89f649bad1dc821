package fanout

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/base/clock"
)

// parties respond after their delays, or time out after ten seconds.
type parties struct {
	Group[string, string]
	delays map[string]time.Duration
}

var errTimeout = errors.New("timeout")

func (p *parties) round(ctx context.Context) (Round[string, string], time.Duration) {
	began, delays := time.Now(), map[string]time.Duration{"a": p.delays["a"], "b": p.delays["b"]}
	round := p.Do(ctx, []string{"a", "b"}, func(ctx context.Context, party string) (string, error) {
		err := clock.Sleep(ctx, min(delays[party], 10*time.Second))
		if err == nil && delays[party] > 10*time.Second {
			err = errTimeout
		}
		return party, err
	})
	return round, time.Since(began)
}

func TestASilentPartyDelaysOnlyOneRoundBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 100 * time.Millisecond
		p := &parties{delays: map[string]time.Duration{"a": delay, "b": delay}}
		defer p.Stop(t.Context())
		if r, _ := p.round(t.Context()); len(r.Values) != 2 || r.IsPartial || r.Err != nil {
			t.Fatalf("%+v", r)
		}
		p.delays["b"] = time.Hour
		began := time.Now()
		if r, took := p.round(t.Context()); r.Values["a"] != "a" || !r.IsPending || took != grace+slowdown*delay {
			t.Fatalf("%+v after %v", r, took)
		}
		for {
			r, took := p.round(t.Context())
			if errors.Is(r.Err, errTimeout) {
				return
			}
			if len(r.Values) != 1 || !r.IsPartial || r.IsPending != (time.Since(began) < silentAfter) || took != delay {
				t.Fatalf("%+v after %v", r, took)
			}
		}
	})
}

func TestAPartyThatBecomesSlowIsWaitedForAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &parties{delays: map[string]time.Duration{"a": time.Millisecond, "b": time.Millisecond}}
		defer p.Stop(t.Context())
		p.round(t.Context())
		p.delays["b"] = 3 * time.Second
		p.round(t.Context())
		p.Wait(t.Context())
		if r, took := p.round(t.Context()); r.IsPartial || took != 3*time.Second {
			t.Errorf("%+v after %v", r, took)
		}
	})
}
