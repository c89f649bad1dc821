//go:build kafka

package scenarios

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"tidemark/test/scenarios/twin"
)

// segmentsIn lists the segments of the scenario's topics in a log directory.
func (r *run) segmentsIn(dir string) []string {
	names, err := filepath.Glob(filepath.Join(dir, r.name("t*-[0-9]"), "*.log"))
	r.must(err)
	return names
}

func (r *run) dirOf(role kafkaRole) string { return r.kafka[role].Node(1).DataDir() }

func (r *run) segmentsAt(role kafkaRole) int { return len(r.segmentsIn(r.dirOf(role))) }

// watchingSegments counts Kafka's segments, each of which is an open file, while an operation runs. It compares their
// peak with the twin's.
func (r *run) watchingSegments(operation func() output) output {
	const spare = 30
	limit := r.segmentsAt(r.sourceRole) + 2*r.segmentsAt(neverFails) + spare
	ctx, stop := context.WithCancel(r.ctx)
	defer stop()
	var watching sync.WaitGroup
	peak := 0
	watching.Go(func() {
		for ticks := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-ticks {
			peak = max(peak, r.segmentsAt(r.sourceRole))
		}
	})
	result := operation()
	stop()
	watching.Wait()
	limit = max(limit, 2*r.segmentsAt(neverFails)+spare) // an application may have written meanwhile
	if peak > limit {
		r.cover("DIFFERENCE: segments at Kafka")
		r.t.Errorf("WRONG at Kafka: the operation left it with %d segments, want at most %d", peak, limit)
	}
	return result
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
	limit, fillers := 2*r.bytesIn(r.dirOf(neverFails))+spare, r.fillerBytes()
	for name, dir := range map[string]string{"Kafka": r.dirOf(r.sourceRole), "Tidemark": r.node.Dir} {
		r.poll("the logs at "+name+" are not much larger than the twin's", func() error {
			size := r.bytesIn(dir)
			isAllowed := size <= limit || r.twin.allowed.Exempts(twin.FillerSpace, size <= limit+fillers)
			return errorUnless(isAllowed, "they have %d bytes, want at most %d", size, limit+fillers)
		})
	}
}

// fillerBytes allows for a known defect. A return fills each offset that compaction has emptied with a marker if it
// continues the topic, or if that is no longer compacted. Kafka keeps those markers for a while.
func (r *run) fillerBytes() (total int64) {
	const markerBytes = 78
	var view twin.View
	r.await("read from the twin", func() (err error) {
		view, err = r.view(r.twin.site)
		return err
	})
	for name, topic := range view.Topics {
		isCompacted := strings.Contains(topic.Settings["cleanup.policy"].Value, "compact")
		if !r.twin.allowed.WasCompacted(name) || isCompacted && !r.covered["return: recommended"] {
			continue
		}
		for _, p := range topic.Partitions {
			keys := map[string]bool{}
			for _, record := range p.Records {
				keys[record.Key] = true
			}
			total += markerBytes * (p.End - int64(len(keys)))
		}
	}
	return total
}
