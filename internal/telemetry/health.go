package telemetry

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// HealthStat is what a node needs in order to keep serving, with or without a mirror.
type HealthStat struct {
	// Expiries holds the earliest end of a certificate, by interface.
	Expiries map[string]time.Time
	Disks    []DiskStat
	Quorum   QuorumStat
	// StalledDirs counts the directories whose disks have stalled.
	StalledDirs int
}

// DiskStat is the space of one log directory.
type DiskStat struct {
	Path string
	Free int64
	// SecondsLeft is infinite unless the free space keeps shrinking.
	SecondsLeft float64
}

// QuorumStat is a node's view of the metadata store. Voters is 0 unless it is a member of the embedded one.
type QuorumStat struct {
	Registered, HasLeader bool
	Voters, VotersDown    int
	Bytes, MaxBytes       int64
}

func healthDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

var (
	certificateExpiry = healthDesc("tidemark_certificate_expiry_timestamp_seconds",
		"When the first certificate or CA of a listener, the admin API or the quorum expires.", "interface")
	diskFree = healthDesc("tidemark_disk_free_bytes", "Free space of a log directory.", "directory")
	diskLeft = healthDesc("tidemark_disk_full_seconds",
		"Time until a log directory is full at the last hour's rate; +Inf unless it keeps filling.", "directory")
	diskStalled    = healthDesc("tidemark_disk_stalled_directories", "Log and metadata directories whose disks have stalled.")
	nodeRegistered = healthDesc("tidemark_node_registered", "1 while the node holds its registration in the metadata store.")
	quorumLeader   = healthDesc("tidemark_quorum_has_leader", "1 if this member of the metadata quorum knows a leader.")
	quorumVoters   = healthDesc("tidemark_quorum_voters", "Voters of the metadata quorum.")
	quorumDown     = healthDesc("tidemark_quorum_voters_down", "Voters of the metadata quorum whose nodes are not registered.")
	quorumBytes    = healthDesc("tidemark_quorum_database_bytes", "Size of this member's metadata database.")
	quorumMaxBytes = healthDesc("tidemark_quorum_database_max_bytes", "Size at which the metadata database rejects writes.")
)

// HealthCollector exports what the function returns at each scrape.
type HealthCollector func() HealthStat

// Describe implements prometheus.Collector.
func (HealthCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		certificateExpiry, diskFree, diskLeft, nodeRegistered, quorumLeader, quorumVoters, quorumDown, quorumBytes,
		quorumMaxBytes, diskStalled,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (read HealthCollector) Collect(ch chan<- prometheus.Metric) {
	s, flag := read(), map[bool]float64{true: 1}
	export := func(d *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	for name, at := range s.Expiries {
		export(certificateExpiry, float64(at.Unix()), name)
	}
	for _, d := range s.Disks {
		export(diskFree, float64(d.Free), d.Path)
		export(diskLeft, d.SecondsLeft, d.Path)
	}
	export(diskStalled, float64(s.StalledDirs))
	export(nodeRegistered, flag[s.Quorum.Registered])
	if q := s.Quorum; q.Voters > 0 {
		export(quorumLeader, flag[q.HasLeader])
		export(quorumVoters, float64(q.Voters))
		export(quorumDown, float64(q.VotersDown))
		export(quorumBytes, float64(q.Bytes))
		export(quorumMaxBytes, float64(q.MaxBytes))
	}
}
