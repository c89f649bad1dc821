package health

import (
	"fmt"
	"math"
	"sync"
	"time"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
)

const (
	// SampleEvery is the interval at which the owner of a Disk calls Sample.
	SampleEvery types.Millis = 60_000
	// A forecast rests on the last hour, and needs half of that.
	samplesKept, samplesNeeded = 61, 31
	// fullNotice is how long before it is full a disk becomes a warning.
	fullNotice = 24 * time.Hour
)

// Disk forecasts when a log directory will be full.
type Disk struct {
	Path string
	Free func(path string) (int64, error)

	mu      sync.Mutex
	samples []sample // oldest first; guarded by mu
}

type sample struct {
	at   time.Time
	free int64
}

// Sample records the free space.
func (d *Disk) Sample(now time.Time) {
	free, err := d.Free(d.Path)
	if err != nil {
		return // the disk item reports it
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.samples = append(d.samples[max(len(d.samples)+1-samplesKept, 0):], sample{at: now, free: free})
}

// secondsLeft uses the slower half of the samples, so that one burst, or growth that retention removes again, is no trend.
func (d *Disk) secondsLeft() float64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := len(d.samples)
	if n < samplesNeeded {
		return math.Inf(1)
	}
	rate := func(from, to sample) float64 { return float64(from.free-to.free) / to.at.Sub(from.at).Seconds() }
	first, middle, last := d.samples[0], d.samples[n/2], d.samples[n-1]
	if slower := min(rate(first, middle), rate(middle, last)); slower > 0 {
		return float64(last.free) / slower
	}
	return math.Inf(1)
}

func (d *Disk) notes(node types.BrokerID) []verdict.Note {
	left := d.secondsLeft()
	if left >= fullNotice.Seconds() {
		return nil
	}
	return []verdict.Note{{Area: verdict.Disk, Level: verdict.Warn, ID: "disk-filling",
		Fix: "grow the volume, or shorten the retention",
		Detail: fmt.Sprintf("at its present rate, %s of node %d is full in %s", d.Path, node,
			phrase.Span(types.Millis(left*1000)))}}
}
