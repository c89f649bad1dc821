package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"tidemark/internal/core/types"
)

// HistoryStat is one node's history of a mirror.
type HistoryStat struct {
	Mirror  string
	ReachMs types.Millis
	Bytes   int64
	// Limited is set if a lack of space has shortened the history.
	Limited bool
	// LastChange has the time of the newest destructive change of each kind.
	LastChange map[string]types.Millis
}

// NewHistoryCollector exports what stats returns at each scrape.
func NewHistoryCollector(stats func() []HistoryStat) prometheus.Collector {
	c := &collector{}
	reach := c.gauge("tidemark_mirror_history_seconds", "How far back this node's history of the mirror reaches.", "mirror")
	bytes := c.gauge("tidemark_mirror_history_bytes", "Size of the removed segments that this node keeps as history.", "mirror")
	limited := c.gauge("tidemark_mirror_history_limited",
		"1 if a lack of space has made the history shorter than configured.", "mirror")
	change := c.gauge("tidemark_mirror_destructive_change_timestamp_seconds",
		"When the newest destructive change of a kind was seen at the source.", "mirror", "kind")
	c.collect = func(ch chan<- prometheus.Metric) {
		for _, s := range stats() {
			reach.send(ch, float64(s.ReachMs)/1000, s.Mirror)
			bytes.send(ch, float64(s.Bytes), s.Mirror)
			limited.send(ch, asFloat(s.Limited), s.Mirror)
			for kind, at := range s.LastChange {
				change.send(ch, float64(at)/1000, s.Mirror, kind)
			}
		}
	}
	return c
}
