package partition

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// These tests run in virtual time, in which a sleep stands for the disk.

func mustSend(t *testing.T, e event) {
	t.Helper()
	if err := e.p.shard.send(t.Context(), e); err != nil {
		t.Fatal(err)
	}
}

func occupy(t *testing.T, p *Partition, d time.Duration) {
	mustSend(t, event{p: p, f: func() { time.Sleep(d) }})
	synctest.Wait()
}

// delayOf returns how long a new event waits.
func delayOf(t *testing.T, p *Partition) time.Duration {
	began, ran := time.Now(), make(chan struct{})
	mustSend(t, event{p: p, f: func() { close(ran) }})
	<-ran
	return time.Since(began)
}

func TestWhatWaitsForASlowRound(t *testing.T) {
	for name, c := range map[string]struct {
		wait func(*testing.T, *shard)
		want time.Duration
	}{
		"another partition":       {func(t *testing.T, s *shard) { delayOf(t, barePartition(s, 1)) }, slowRound},
		"a successor of its name": {func(t *testing.T, s *shard) { delayOf(t, barePartition(s, 0)) }, time.Minute},
		"a shutdown":              {func(_ *testing.T, s *shard) { s.close() }, time.Minute},
		"the wait for all events": {func(t *testing.T, s *shard) {
			done, _ := s.afterQueued(t.Context())
			<-done
		}, time.Minute},
		"another partition, with too many slow ones": {func(t *testing.T, s *shard) {
			for n := range int32(slowRoundsMax) {
				occupy(t, barePartition(s, 2+n), time.Hour)
			}
			delayOf(t, barePartition(s, 1))
		}, time.Minute + slowRound},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, p := testShard(t)
			began := time.Now()
			occupy(t, p, time.Minute)
			delayOf(t, barePartition(s, 1))
			c.wait(t, s)
			if took := time.Since(began); took != c.want {
				t.Errorf("%s waits for %v, want %v", name, took, c.want)
			}
		})
	}
}

func TestAFullQueueDelaysOnlyThatPartitionsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, p := testShard(t)
		occupy(t, p, time.Hour)
		request := event{p: p, f: func() {}}
		for range queueEvents {
			mustSend(t, request)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.send(ctx, event{p: p, f: func() {}, fromNode: true}); err != nil {
			t.Errorf("a change of the metadata: %v", err)
		}
		if err := s.send(ctx, request); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a request beyond the limit: %v", err)
		}
		if took := delayOf(t, barePartition(s, 1)); took > slowRound {
			t.Errorf("another partition waits for %v", took)
		}
	})
}

func TestEachPartitionKeepsItsOrderAmongSlowRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, events = 8, 500
		s, _ := testShard(t)
		var running, total atomic.Int32
		var senders sync.WaitGroup
		for number := range int32(partitions) {
			p, random, next := barePartition(s, number), rand.New(rand.NewPCG(1, uint64(number))), 0
			senders.Go(func() {
				for n := range events {
					time.Sleep(time.Duration(random.IntN(30)) * slowRound)
					disk := time.Duration(random.IntN(2)*random.IntN(20)) * slowRound
					_ = s.sendOrRun(t.Context(), event{p: p, f: func() { // total shows an error
						atOnce := running.Add(1)
						if next != n || atOnce > 1+slowRoundsMax {
							t.Errorf("event %d runs in place %d, as one of %d", n, next, atOnce)
						}
						time.Sleep(disk)
						next++
						running.Add(-1)
						total.Add(1)
					}})
				}
			})
		}
		senders.Wait()
		s.close()
		if total.Load() != partitions*events {
			t.Errorf("%d events have run", total.Load())
		}
	})
}
