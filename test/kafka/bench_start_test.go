//go:build bench && kafka

package kafka_test

import (
	"context"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"tidemark/test/fixture/process"
)

// TestRecoveryStart measures a node's start after a clean stop and after kill -9, while a client writes to
// every hundredth partition. Each binary has its own data directory, which all runs reuse.
func TestRecoveryStart(t *testing.T) {
	binaries := map[string]string{thisBuild: os.Getenv("TIDEMARK_BIN"), lastRelease: os.Getenv("TIDEMARK_OLD_BIN")}
	sizes := []int{5000, 50000}
	if n := option(t, "PARTITIONS", 0); n > 0 {
		sizes = []int{n}
	}
	for _, n := range sizes {
		t.Run(fmt.Sprint("Start-", n), func(t *testing.T) {
			results := newTable(t)
			defer printRecovery(results)
			for _, build := range []string{thisBuild, lastRelease} {
				t.Run(build, func(t *testing.T) {
					if binaries[build] == "" {
						t.Skip("no binary: use make bench B=recovery F=Start")
					}
					t.Setenv("TIDEMARK_BIN", binaries[build])
					(&recoveryRun{t: t, build: build, partitions: n, results: results}).starts(runsOf(t, build, 3))
				})
			}
		})
	}
}

func (r *recoveryRun) starts(runs int) {
	s := r.start(1)
	r.topics = s.many(r.partitions)
	producer := r.busyProducer(s, stayingClient)
	producer.run()
	for range runs {
		r.busyStart("start after kill -9", s, producer, s.nodes[0].kill)
		r.busyStart("start after a clean stop", s, producer, s.nodes[0].stop)
	}
}

// busyStart ends a node under load. It times the next start from the launch of the process, until the
// producer has written to the busy partitions again, the node is ready, and a new client has written to all.
func (r *recoveryRun) busyStart(name string, s *system, producer *busyProducer, end func()) {
	r.awaitWriteBack(s.folders[0])
	producer.awaitRounds(busyRounds)
	end()
	ctx, cancel := context.WithTimeout(r.t.Context(), process.Timeout)
	defer cancel()
	began := time.Now()
	var work sync.WaitGroup
	var busy time.Duration
	work.Go(func() {
		for !producer.round(ctx) && ctx.Err() == nil {
			time.Sleep(50 * time.Millisecond) // the application's backoff
		}
		busy = time.Since(began)
	})
	s.nodes[0].start()
	ready := time.Since(began)
	work.Wait()
	if ctx.Err() != nil {
		r.t.Fatal("the busy partitions accepted no writes")
	}
	s.writeEach(r.topics, r.partitions)
	r.record(name+", busy partitions", busy)
	r.record(name+", ready", ready)
	r.record(name+", all partitions", time.Since(began))
}
