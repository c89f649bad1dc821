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

type historyCollector struct {
	stats                         func() []HistoryStat
	reach, bytes, limited, change *prometheus.Desc
}

// NewHistoryCollector exports what stats returns at each scrape.
func NewHistoryCollector(stats func() []HistoryStat) prometheus.Collector {
	mirror := []string{"mirror"}
	return &historyCollector{
		stats:   stats,
		reach:   prometheus.NewDesc("tidemark_mirror_history_seconds", "How far back this node's history of the mirror reaches.", mirror, nil),
		bytes:   prometheus.NewDesc("tidemark_mirror_history_bytes", "Size of the removed segments that this node keeps as history.", mirror, nil),
		limited: prometheus.NewDesc("tidemark_mirror_history_limited", "1 if a lack of space has made the history shorter than configured.", mirror, nil),
		change: prometheus.NewDesc("tidemark_mirror_destructive_change_timestamp_seconds",
			"When the newest destructive change of a kind was seen at the source.", []string{"mirror", "kind"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (c *historyCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.reach, c.bytes, c.limited, c.change} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *historyCollector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	for _, s := range c.stats() {
		gauge(c.reach, float64(s.ReachMs)/1000, s.Mirror)
		gauge(c.bytes, float64(s.Bytes), s.Mirror)
		gauge(c.limited, map[bool]float64{true: 1}[s.Limited], s.Mirror)
		for kind, at := range s.LastChange {
			gauge(c.change, float64(at)/1000, s.Mirror, kind)
		}
	}
}
