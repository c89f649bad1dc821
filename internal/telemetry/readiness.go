package telemetry

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"tidemark/internal/core/types"
)

// ReadinessStat is one mirror's verdict, readiness check and situation.
type ReadinessStat struct {
	Mirror, Verdict string
	// Items holds each item's worst result: 0 pass, 1 warn, 2 fail.
	Items     map[string]int
	Situation string
	// OnlyAtSource is negative if it is unknown, and is then not exported.
	OnlyAtSource int64
	Outages      []OutageStat
	// ReturnStartedAt is 0 unless a return is in progress.
	ReturnStartedAt types.Millis
	// Backlog is nil unless that return is copying.
	Backlog *BacklogStat
	// DrilledAt and VerifiedAt are 0 if this node has no record of one.
	DrilledAt, VerifiedAt types.Millis
}

// BacklogStat is what a return has left to copy. Left is negative if it is unknown.
type BacklogStat struct {
	Bytes, BytesPerSecond int64
	Left                  types.Millis
}

// OutageStat is one kind of outage at a mirror's source.
type OutageStat struct {
	Kind       string
	Lasted     types.Millis
	Partitions int
}

type readinessCollector struct {
	assess                               func() []ReadinessStat
	verdict, ready, check                *prometheus.Desc
	situation, onlyAtSource, returnStart *prometheus.Desc
	lastRun                              *prometheus.Desc
	outageAge, outagePartitions          *prometheus.Desc
	backlog, copyRate, timeLeft          *prometheus.Desc
}

// NewReadinessCollector exports what assess returns at each scrape.
func NewReadinessCollector(assess func() []ReadinessStat) prometheus.Collector {
	return &readinessCollector{
		assess:  assess,
		verdict: prometheus.NewDesc("tidemark_mirror_verdict", "1 for the mirror's completeness verdict (complete, incomplete or unknown), 0 for the others.", []string{"mirror", "state"}, nil),
		ready:   prometheus.NewDesc("tidemark_mirror_ready", "1 if no item of mirror check fails.", []string{"mirror"}, nil),
		check:   prometheus.NewDesc("tidemark_mirror_check", "Result of one item of mirror check: 0 pass, 1 warn, 2 fail.", []string{"mirror", "item"}, nil),

		situation: prometheus.NewDesc("tidemark_mirror_situation", "1 for the mirror's present situation, such as healthy, source-down or halted.", []string{"mirror", "state"}, nil),
		onlyAtSource: prometheus.NewDesc("tidemark_mirror_only_at_source_records",
			"After a failover, the most records that only the old source has in the counted partitions; absent if unknown.",
			[]string{"mirror"}, nil),
		returnStart: prometheus.NewDesc("tidemark_mirror_return_start_timestamp_seconds", "When the return to Kafka that is in progress began; 0 if there is none.", []string{"mirror"}, nil),
		backlog: prometheus.NewDesc("tidemark_mirror_return_backlog_bytes",
			"Bytes that a return to Kafka has left to copy; absent unless it is copying.", []string{"mirror"}, nil),
		copyRate: prometheus.NewDesc("tidemark_mirror_return_bytes_per_second",
			"The rate at which it has copied during the last 20 to 40 seconds.", []string{"mirror"}, nil),
		timeLeft: prometheus.NewDesc("tidemark_mirror_return_remaining_seconds",
			"Estimated time until its copy has caught up; +Inf unless the backlog is shrinking.", []string{"mirror"}, nil),
		outageAge: prometheus.NewDesc("tidemark_mirror_source_outage_seconds",
			"Duration of a present outage at the source: unreachable, no-leader, unresponsive, under-min-isr or no-controller.",
			[]string{"mirror", "kind"}, nil),
		outagePartitions: prometheus.NewDesc("tidemark_mirror_source_outage_partitions",
			"Mirrored partitions that a present outage at the source affects.", []string{"mirror", "kind"}, nil),
		lastRun: prometheus.NewDesc("tidemark_mirror_last_run_timestamp_seconds",
			"When this node last completed a drill or a verify; 0 if its event log has none.",
			[]string{"mirror", "operation"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (c *readinessCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.verdict
	ch <- c.ready
	ch <- c.check
	ch <- c.situation
	ch <- c.onlyAtSource
	ch <- c.returnStart
	ch <- c.backlog
	ch <- c.copyRate
	ch <- c.timeLeft
	ch <- c.lastRun
	ch <- c.outageAge
	ch <- c.outagePartitions
}

// Collect implements prometheus.Collector.
func (c *readinessCollector) Collect(ch chan<- prometheus.Metric) {
	flag := map[bool]float64{true: 1}
	for _, s := range c.assess() {
		for _, state := range []string{"complete", "incomplete", "unknown"} {
			ch <- prometheus.MustNewConstMetric(c.verdict, prometheus.GaugeValue, flag[state == s.Verdict], s.Mirror, state)
		}
		for _, o := range s.Outages {
			ch <- prometheus.MustNewConstMetric(c.outageAge, prometheus.GaugeValue, float64(o.Lasted)/1000, s.Mirror, o.Kind)
			ch <- prometheus.MustNewConstMetric(c.outagePartitions, prometheus.GaugeValue, float64(o.Partitions), s.Mirror, o.Kind)
		}
		if b := s.Backlog; b != nil {
			left := float64(b.Left) / 1000
			if b.Left < 0 {
				left = math.Inf(1)
			}
			ch <- prometheus.MustNewConstMetric(c.backlog, prometheus.GaugeValue, float64(b.Bytes), s.Mirror)
			ch <- prometheus.MustNewConstMetric(c.copyRate, prometheus.GaugeValue, float64(b.BytesPerSecond), s.Mirror)
			ch <- prometheus.MustNewConstMetric(c.timeLeft, prometheus.GaugeValue, left, s.Mirror)
		}
		worst := 0
		for item, result := range s.Items {
			worst = max(worst, result)
			ch <- prometheus.MustNewConstMetric(c.check, prometheus.GaugeValue, float64(result), s.Mirror, item)
		}
		ch <- prometheus.MustNewConstMetric(c.ready, prometheus.GaugeValue, flag[worst < 2], s.Mirror)
		ch <- prometheus.MustNewConstMetric(c.situation, prometheus.GaugeValue, 1, s.Mirror, s.Situation)
		if s.OnlyAtSource >= 0 {
			ch <- prometheus.MustNewConstMetric(c.onlyAtSource, prometheus.GaugeValue, float64(s.OnlyAtSource), s.Mirror)
		}
		ch <- prometheus.MustNewConstMetric(c.returnStart, prometheus.GaugeValue, float64(s.ReturnStartedAt)/1000, s.Mirror)
		ch <- prometheus.MustNewConstMetric(c.lastRun, prometheus.GaugeValue, float64(s.DrilledAt)/1000, s.Mirror, "drill")
		ch <- prometheus.MustNewConstMetric(c.lastRun, prometheus.GaugeValue, float64(s.VerifiedAt)/1000, s.Mirror, "verify")
	}
}
