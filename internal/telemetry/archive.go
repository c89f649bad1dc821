package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"tidemark/internal/core/types"
)

// ArchiveStat is one node's part of the archive.
type ArchiveStat struct {
	AgeMs          types.Millis
	Failing        bool
	Skipped, Bytes int64
	// The rest describes the whole archive. A time is 0 if there is none.
	Oldest, LastGapEnd types.Millis
	Gaps               int
}

// NewArchiveCollector exports what stat returns at each scrape.
func NewArchiveCollector(stat func() ArchiveStat) prometheus.Collector {
	c := &collector{}
	age := c.gauge("tidemark_archive_age_seconds",
		"Time since the archive last had all committed records of the partitions that this node leads, or since the node started.")
	failing := c.gauge("tidemark_archive_failing", "1 if the node's last upload to the archive failed.")
	skipped := c.counter("tidemark_archive_skipped_offsets_total", "Offsets that left a log before they were archived.")
	bytes := c.counter("tidemark_archive_uploaded_bytes_total", "Bytes that this node has added to the archive.")
	oldest := c.gauge("tidemark_archive_oldest_timestamp_seconds",
		"Time of the archive's oldest state when the node last listed it, or 0.")
	gaps := c.gauge("tidemark_archive_gaps", "Periods without uploads in the archive when the node last listed it.")
	lastGap := c.gauge("tidemark_archive_last_gap_timestamp_seconds", "When the archive's latest gap ended, or 0.")
	c.collect = func(ch chan<- prometheus.Metric) {
		s := stat()
		age.send(ch, float64(s.AgeMs)/1000)
		failing.send(ch, asFloat(s.Failing))
		skipped.send(ch, float64(s.Skipped))
		bytes.send(ch, float64(s.Bytes))
		oldest.send(ch, float64(s.Oldest)/1000)
		gaps.send(ch, float64(s.Gaps))
		lastGap.send(ch, float64(s.LastGapEnd)/1000)
	}
	return c
}
