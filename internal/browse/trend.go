package browse

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/core/types"
)

const (
	sampleEvery = 5 * time.Second
	maxSamples  = int(time.Hour / sampleEvery)
)

// Sample describes the partitions of one mirror that one node leads. All nodes sample at the
// same multiples of five seconds, so samples with equal At can be combined.
type Sample struct {
	At types.Millis `json:"at"`
	// LossMs is the recovery point, or -1 if it is unknown for any partition.
	LossMs         int64 `json:"lossMs"`
	LagRecords     int64 `json:"lagRecords"`
	BytesPerSecond int64 `json:"bytesPerSecond"`
	// WrittenPerSecond and ReadPerSecond are the clients' bytes in the topics that have failed over.
	WrittenPerSecond int64 `json:"writtenPerSecond"`
	ReadPerSecond    int64 `json:"readPerSecond"`
	// Mirroring is the number of partitions that the sample covers.
	Mirroring int `json:"mirroring"`

	// The counters behind the rates. promoted counts the topics in the last two.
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
	for {
		next := time.Now().Truncate(sampleEvery).Add(sampleEvery)
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(next)):
		}
		if len(slices.Collect(node.Image().Mirrors())) == 0 {
			t.add(nil)
		} else if mirrors, err := list(ctx); err == nil { // a failure shows as a gap
			t.add(measure(node, mirrors, types.Millis(next.UnixMilli())))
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
			if s.BytesPerSecond = rate(s.copied, last.copied); s.promoted == last.promoted {
				s.WrittenPerSecond, s.ReadPerSecond = rate(s.written, last.written), rate(s.read, last.read)
			}
		}
		kept[name] = append(list[max(len(list)+1-maxSamples, 0):], s)
	}
	t.samples = kept
}

func measure(node Node, mirrors []status.Status, at types.Millis) map[string]Sample {
	image, copied, out := node.Image(), sumBy("mirror", node.Metrics().Mirror.Bytes), map[string]Sample{}
	traffic := sync.OnceValues(func() (written, read map[string]float64) {
		return sumBy("topic", node.Metrics().Topics.BytesIn), sumBy("topic", node.Metrics().Topics.BytesOut)
	})
	for _, st := range mirrors {
		s := Sample{At: at, copied: copied[st.Mirror]}
		for i := range st.Partitions {
			p := &st.Partitions[i]
			if p.Promotion != nil && p.Partition == 0 {
				written, read := traffic()
				s.written, s.read, s.promoted = s.written+written[p.Topic], s.read+read[p.Topic], s.promoted+1
			}
			leader, err := Leader(image, types.TopicPartition{Topic: p.Topic, Partition: p.Partition})
			if p.Promotion != nil || err == nil && leader != node.NodeID() || p.Loss != nil && p.Loss.SourceDeleted {
				continue
			}
			s.Mirroring++
			s.LagRecords += max(p.LagRecords, 0)
			if err != nil || p.Loss == nil || !p.Loss.Known || s.LossMs < 0 {
				s.LossMs = -1
			} else {
				s.LossMs = max(s.LossMs, p.Loss.Ms)
			}
		}
		out[st.Mirror] = s
	}
	return out
}

func sumBy(labelName string, counters *prometheus.CounterVec) map[string]float64 {
	metrics, sums := make(chan prometheus.Metric, 64), map[string]float64{}
	go func() { // ends when the loop below has drained it
		defer close(metrics)
		counters.Collect(metrics)
	}()
	for metric := range metrics {
		var m dto.Metric
		_ = metric.Write(&m) // never fails for a counter
		for _, label := range m.Label {
			if label.GetName() == labelName {
				sums[label.GetValue()] += m.Counter.GetValue()
			}
		}
	}
	return sums
}
