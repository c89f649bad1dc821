//go:build kafka

package production

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/must"
)

const defaultSegmentBytes = 1 << 30

// logWriter writes the segments of one partition into every broker's log directory. When the topic
// is created afterwards, Kafka opens them and builds their indexes.
type logWriter struct {
	site         *Site
	name         string
	segmentBytes int
	next         types.Offset
	files        []*os.File // the active segment of each broker
	size         int
}

// writeLogs calls fill for each partition of a topic that does not exist yet, and returns their end offsets.
func (s *Site) writeLogs(topic string, partitions int32, fill func(partition int32, w *logWriter)) (ends []types.Offset) {
	for p := range partitions {
		w := &logWriter{site: s, name: fmt.Sprint(topic, "-", p), segmentBytes: defaultSegmentBytes}
		if s.isAged() {
			w.next = LogStart
		}
		fill(p, w)
		w.roll()
		ends = append(ends, w.next)
	}
	return ends
}

// add appends a batch that was built from offset 0.
func (w *logWriter) add(b *batch.Builder) {
	raw, err := b.Build()
	must.NoError(w.site.t, err)
	w.addRaw(raw)
}

func (w *logWriter) addRaw(raw []byte) {
	s := w.site
	if w.size+len(raw) > w.segmentBytes {
		w.roll()
	}
	for len(w.files) < s.brokers() {
		dir := filepath.Join(s.Kafka.Node(len(w.files)+1).DataDir(), w.name)
		must.NoError(s.t, os.MkdirAll(dir, 0o755))
		f, err := os.Create(filepath.Join(dir, fmt.Sprintf("%020d.log", w.next)))
		must.NoError(s.t, err)
		w.files = append(w.files, f)
	}
	batch.Stamp(raw, w.next, 0)
	header, err := batch.ParseHeader(raw)
	for _, f := range w.files {
		_, writeErr := f.Write(raw)
		err = errors.Join(err, writeErr)
	}
	must.NoError(s.t, err)
	w.next, w.size = header.NextOffset(), w.size+len(raw)
}

func (w *logWriter) roll() {
	for _, f := range w.files {
		must.NoError(w.site.t, f.Close())
	}
	w.files, w.size = nil, 0
}

// createFilled creates a topic with the logs that fill writes, and waits until Kafka serves them.
func (s *Site) createFilled(topic string, partitions int32, configs map[string]*string, fill func(int32, *logWriter)) {
	want := s.writeLogs(topic, partitions, fill)
	s.CreateTopic(topic, partitions, configs)
	s.await("Kafka serves "+topic, func() error {
		ends := s.ends(s.admin, topic)[topic]
		for p, end := range want {
			if got := ends[int32(p)].Offset; got != int64(end) {
				return fmt.Errorf("partition %d ends at %d, want %d", p, got, end)
			}
		}
		return nil
	})
}

// CreateTopic creates a topic at Kafka, with a replica on every broker.
func (s *Site) CreateTopic(topic string, partitions int32, configs map[string]*string) {
	s.declared[topic] = declaredTopic{partitions, configs}
	s.await("all brokers have registered", func() error {
		_, err := s.admin.CreateTopic(s.t.Context(), partitions, int16(s.brokers()), configs, topic)
		if errors.Is(err, kerr.InvalidReplicationFactor) {
			return err
		}
		if !errors.Is(err, kerr.TopicAlreadyExists) { // the client repeats a request that times out
			must.NoError(s.t, err)
		}
		return nil
	})
}

// spread returns the time of the i-th of n events that took place over some days, until an hour ago.
func spread(i, n, days int) types.Millis {
	age := time.Hour + time.Duration(days)*24*time.Hour/time.Duration(n)*time.Duration(n-1-i)
	return types.Millis(time.Now().Add(-age).UnixMilli())
}
