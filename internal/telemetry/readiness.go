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

// NewReadinessCollector exports what assess returns at each scrape.
func NewReadinessCollector(assess func() []ReadinessStat) prometheus.Collector {
	c := &collector{}
	verdict := c.gauge("tidemark_mirror_verdict",
		"1 for the mirror's completeness verdict (complete, incomplete or unknown), 0 for the others.", "mirror", "state")
	ready := c.gauge("tidemark_mirror_ready", "1 if no item of mirror check fails.", "mirror")
	check := c.gauge("tidemark_mirror_check", "Result of one item of mirror check: 0 pass, 1 warn, 2 fail.", "mirror", "item")
	situation := c.gauge("tidemark_mirror_situation",
		"1 for the mirror's present situation, such as healthy, source-down or halted.", "mirror", "state")
	onlyAtSource := c.gauge("tidemark_mirror_only_at_source_records",
		"After a failover, the most records that only the old source has in the counted partitions; absent if unknown.", "mirror")
	returnStart := c.gauge("tidemark_mirror_return_start_timestamp_seconds",
		"When the return to Kafka that is in progress began; 0 if there is none.", "mirror")
	backlog := c.gauge("tidemark_mirror_return_backlog_bytes",
		"Bytes that a return to Kafka has left to copy; absent unless it is copying.", "mirror")
	copyRate := c.gauge("tidemark_mirror_return_bytes_per_second",
		"The rate at which it has copied during the last 20 to 40 seconds.", "mirror")
	timeLeft := c.gauge("tidemark_mirror_return_remaining_seconds",
		"Estimated time until its copy has caught up; +Inf unless the backlog is shrinking.", "mirror")
	outageAge := c.gauge("tidemark_mirror_source_outage_seconds",
		"Duration of a present outage at the source: unreachable, no-leader, unresponsive, under-min-isr or no-controller.",
		"mirror", "kind")
	outagePartitions := c.gauge("tidemark_mirror_source_outage_partitions",
		"Mirrored partitions that a present outage at the source affects.", "mirror", "kind")
	lastRun := c.gauge("tidemark_mirror_last_run_timestamp_seconds",
		"When this node last completed a drill or a verify; 0 if its event log has none.", "mirror", "operation")
	c.collect = func(ch chan<- prometheus.Metric) {
		for _, s := range assess() {
			for _, state := range []string{"complete", "incomplete", "unknown"} {
				verdict.send(ch, asFloat(state == s.Verdict), s.Mirror, state)
			}
			for _, o := range s.Outages {
				outageAge.send(ch, float64(o.Lasted)/1000, s.Mirror, o.Kind)
				outagePartitions.send(ch, float64(o.Partitions), s.Mirror, o.Kind)
			}
			if b := s.Backlog; b != nil {
				left := float64(b.Left) / 1000
				if b.Left < 0 {
					left = math.Inf(1)
				}
				backlog.send(ch, float64(b.Bytes), s.Mirror)
				copyRate.send(ch, float64(b.BytesPerSecond), s.Mirror)
				timeLeft.send(ch, left, s.Mirror)
			}
			worst := 0
			for item, result := range s.Items {
				worst = max(worst, result)
				check.send(ch, float64(result), s.Mirror, item)
			}
			ready.send(ch, asFloat(worst < 2), s.Mirror)
			situation.send(ch, 1, s.Mirror, s.Situation)
			if s.OnlyAtSource >= 0 {
				onlyAtSource.send(ch, float64(s.OnlyAtSource), s.Mirror)
			}
			returnStart.send(ch, float64(s.ReturnStartedAt)/1000, s.Mirror)
			lastRun.send(ch, float64(s.DrilledAt)/1000, s.Mirror, "drill")
			lastRun.send(ch, float64(s.VerifiedAt)/1000, s.Mirror, "verify")
		}
	}
	return c
}
