//go:build kafka

package kafka_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// segments replaces a compacted topic whose keys were last written more than its segment.ms apart.
func (r *harmCase) segments(logDir string) {
	const keys, updates = 200, 1000
	topic := r.name + ".prices"
	createTopic(r.ctx, r.t, client(r.t, r.kafka), topic, 1, 1,
		"cleanup.policy", "compact", "segment.ms", "3600000", "min.cleanable.dirty.ratio", "0")
	var records []*kgo.Record
	for key := range keys {
		written := time.Now().Add(-time.Duration(keys-key) * 2 * time.Hour)
		for range updates {
			records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, key), Value: []byte("v"), Timestamp: written})
		}
	}
	must.NoError(r.t, kclient.Produce(r.ctx, r.kafka, records))
	r.writeAged(topic, 1, 0) // closes the segment
	eventually(r.t, time.Minute, "Kafka has compacted the topic", func() error {
		left, err := kclient.Read(r.ctx, r.kafka, kclient.Written, []string{topic})
		if err == nil && len(left) > keys+1 {
			err = fmt.Errorf("it has %d records", len(left))
		}
		return err
	})
	r.follow(topic)
	r.chooseMoment(topic)
	peak := watchSegments(filepath.Join(logDir, topic+"-0"))
	r.restore(0, "", "--to-source", "--keep-broker-settings", "--replace", topic)
	if n := peak(); n == 0 || n > 20 {
		r.t.Errorf("the topic had up to %d segments, want a few", n)
	}
	if !strings.Contains(r.nodes[0].LogEnd(1<<20), "placeholder records are removed") {
		r.t.Error("the restore used no placeholder records, which leave each key in a batch of its own")
	}
	r.finishRestore(0, "")
	r.keepsSettings(topic, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.0", "segment.ms=3600000")
}

// watchSegments counts a partition's segments until the returned function is called, which returns their peak.
func watchSegments(dir string) (peak func() int) {
	stop, result := make(chan struct{}), make(chan int)
	go func() {
		most := 0
		for ticks := time.Tick(50 * time.Millisecond); ; {
			names, _ := filepath.Glob(filepath.Join(dir, "*.log")) // the pattern is valid
			most = max(most, len(names))
			select {
			case <-ticks:
			case <-stop:
				result <- most
				return
			}
		}
	}()
	return func() int {
		close(stop)
		return <-result
	}
}
