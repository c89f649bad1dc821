package browse

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

const (
	sampleEvery = 5 * time.Second
	maxSamples  = int(time.Hour / sampleEvery)
)

// intervalMs is the time between samples. Each reads all partitions, so it grows with the cluster.
func intervalMs(image *meta.Image) int64 {
	switch n := image.PartitionCount(); {
	case n <= 5_000:
		return sampleEvery.Milliseconds()
	case n <= 15_000:
		return 15_000
	}
	return 60_000
}

// Sample describes the partitions of one mirror that one node leads. All nodes sample at the
// same multiples of EveryMs, so samples with equal At can be combined.
type Sample struct {
	At      types.Millis `json:"at"`
	EveryMs int64        `json:"everyMs"`
	// LossMs is the recovery point, or -1 if it is unknown for any partition.
	LossMs int64 `json:"lossMs"`
	// LagRecords is -1 if the source's end of any partition has not been read just now.
	LagRecords     int64 `json:"lagRecords"`
	BytesPerSecond int64 `json:"bytesPerSecond"`
	// WrittenPerSecond and ReadPerSecond are the clients' bytes in the topics that have failed over.
	WrittenPerSecond int64 `json:"writtenPerSecond"`
	ReadPerSecond    int64 `json:"readPerSecond"`
	// Mirroring is the number of partitions that the sample covers.
	Mirroring int `json:"mirroring"`

	// The bytes behind the rates: copied since the last sample, written and read in total. promoted
	// counts the topics in the last two.
	copied, written, read float64
	promoted              int
}

// Trends keeps the last hour of each mirror in memory. The zero value is ready.
type Trends struct {
	mu      sync.Mutex
	samples map[string][]Sample // guarded by mu
}

// Of returns a mirror's samples, oldest first.
func (t *Trends) Of(mirror string) []Sample {
	t.mu.Lock()
	defer t.mu.Unlock()
	return append([]Sample{}, t.samples[mirror]...)
}

// Run samples the mirrors that list returns until ctx ends.
func (t *Trends) Run(ctx context.Context, node Node, list func(context.Context) ([]status.Status, error)) {
	var copied copiedBytes
	for {
		next := time.Now().Truncate(sampleEvery).Add(sampleEvery)
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(next)):
			if next.UnixMilli()%intervalMs(node.Image()) != 0 {
				continue
			}
		}
		if len(slices.Collect(node.Image().Mirrors())) == 0 {
			t.add(nil)
		} else if mirrors, err := list(ctx); err == nil { // a failure shows as a gap
			t.add(measure(node, mirrors, copied.advance(node.Metrics().Mirror.Bytes), types.Millis(next.UnixMilli())))
		}
	}
}

// add appends one sample for each mirror and forgets the mirrors that have none.
func (t *Trends) add(samples map[string]Sample) {
	t.mu.Lock()
	defer t.mu.Unlock()
	kept := make(map[string][]Sample, len(samples))
	for name, s := range samples {
		list := slices.DeleteFunc(t.samples[name], func(old Sample) bool { return old.At >= s.At }) // the clock was set back
		if n := len(list); n > 0 {
			last := list[n-1]
			rate := func(now, before float64) int64 { return int64(max(now-before, 0) * 1000 / float64(s.At-last.At)) }
			if s.BytesPerSecond = rate(s.copied, 0); s.promoted == last.promoted {
				s.WrittenPerSecond, s.ReadPerSecond = rate(s.written, last.written), rate(s.read, last.read)
			}
		}
		kept[name] = append(list[max(len(list)+1-maxSamples, 0):], s)
	}
	t.samples = kept
}

func measure(node Node, mirrors []status.Status, copied map[string]float64, at types.Millis) map[string]Sample {
	image, out := node.Image(), map[string]Sample{}
	traffic := sync.OnceValues(func() (written, read map[series]float64) {
		return values(node.Metrics().Topics.BytesIn), values(node.Metrics().Topics.BytesOut)
	})
	for _, st := range mirrors {
		s := Sample{At: at, EveryMs: intervalMs(image), copied: copied[st.Mirror]}
		for i := range st.Partitions {
			p := &st.Partitions[i]
			if p.Promotion != nil && p.Partition == 0 {
				written, read := traffic()
				s.written, s.read, s.promoted = s.written+written[series{topic: p.Topic}], s.read+read[series{topic: p.Topic}], s.promoted+1
			}
			leader, err := Leader(image, types.TopicPartition{Topic: p.Topic, Partition: p.Partition})
			if p.Promotion != nil || err == nil && leader != node.NodeID() || p.Loss != nil && p.Loss.SourceDeleted {
				continue
			}
			s.Mirroring++
			if p.Stale || s.LagRecords < 0 {
				s.LagRecords = -1
			} else {
				s.LagRecords += max(p.LagRecords, 0)
			}
			if err != nil || p.Loss == nil || !p.Loss.Known || p.Loss.Ms < 0 || s.LossMs < 0 {
				s.LossMs = -1
			} else {
				s.LossMs = max(s.LossMs, p.Loss.Ms)
			}
		}
		out[st.Mirror] = s
	}
	return out
}

// series names a counter by its labels.
type series struct{ mirror, topic string }

// copiedBytes holds the mirrors' byte counters as of the last sample.
type copiedBytes map[series]float64

// advance returns the bytes that each mirror has copied since the last call. It compares topic
// by topic, because a counter ends with its topic.
func (c *copiedBytes) advance(counters *prometheus.CounterVec) map[string]float64 {
	now, added := values(counters), map[string]float64{}
	for s, bytes := range now {
		if before := (*c)[s]; before <= bytes {
			bytes -= before
		}
		added[s.mirror] += bytes
	}
	*c = now
	return added
}

func values(counters *prometheus.CounterVec) map[series]float64 {
	metrics, found := make(chan prometheus.Metric, 64), map[series]float64{}
	go func() { // ends when the loop below has drained it
		defer close(metrics)
		counters.Collect(metrics)
	}()
	for metric := range metrics {
		var m dto.Metric
		_ = metric.Write(&m) // never fails for a counter
		var s series
		for _, label := range m.Label {
			switch label.GetName() {
			case "mirror":
				s.mirror = label.GetValue()
			case "topic":
				s.topic = label.GetValue()
			}
		}
		found[s] = m.Counter.GetValue()
	}
	return found
}
