//go:build kafka

package scenarios

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// segmentsIn lists the segments of the scenario's topics in a log directory.
func (r *run) segmentsIn(dir string) []string {
	names, err := filepath.Glob(filepath.Join(dir, r.name("t*-[0-9]"), "*.log"))
	r.must(err)
	return names
}

func (r *run) dirOf(role kafkaRole) string { return r.kafka[role].Node(1).DataDir() }

func (r *run) segmentsAt(role kafkaRole) int { return len(r.segmentsIn(r.dirOf(role))) }

// watchSegments counts Kafka's segments, each of which is an open file, until the returned function compares their peak
// with the twin's.
func (r *run) watchSegments() (compare func()) {
	const spare = 30
	limit := r.segmentsAt(r.sourceRole) + 2*r.segmentsAt(neverFails) + spare
	ctx, stop := context.WithCancel(r.ctx)
	var watching sync.WaitGroup
	peak := 0
	watching.Go(func() {
		for ticks := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-ticks {
			peak = max(peak, r.segmentsAt(r.sourceRole))
		}
	})
	return func() {
		stop()
		watching.Wait()
		if peak > limit {
			r.cover("DIFFERENCE: segments at Kafka")
			r.t.Errorf("WRONG at Kafka: the operation left it with %d segments, want at most %d", peak, limit)
		}
	}
}

func (r *run) bytesIn(dir string) (total int64) {
	for _, name := range r.segmentsIn(dir) {
		if info, err := os.Stat(name); err == nil { // the cleaner may have removed it
			total += info.Size()
		}
	}
	return total
}

// compareDisks allows for markers, for copies that are compressed differently, and for one large record that
// only the twin has compacted away.
func (r *run) compareDisks() {
	const spare = 2 << 20
	limit := 2*r.bytesIn(r.dirOf(neverFails)) + spare
	for name, dir := range map[string]string{"Kafka": r.dirOf(r.sourceRole), "Tidemark": r.node.Dir} {
		r.poll("the logs at "+name+" are not much larger than the twin's", func() error {
			size := r.bytesIn(dir)
			return errorUnless(size <= limit, "they have %d bytes, want at most %d", size, limit)
		})
	}
}
