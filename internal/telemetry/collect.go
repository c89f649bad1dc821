package telemetry

import (
	"cmp"
	"iter"
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"tidemark/internal/core/types"
)

// PartitionStat is what a scrape tells of one partition.
type PartitionStat struct {
	types.TopicPartition
	SizeBytes        int64
	Segments         int
	LogStart, LogEnd types.Offset
	HighWatermark    types.Offset
	LeaderEpoch      types.LeaderEpoch
	Leader           bool // this broker leads it
	UnderReplicated  bool
	UnderMinISR      bool
	AtMinISR         bool
	Lag              int64 // records that the leader has committed and this follower lacks
	Offline          bool  // its log dir, or it alone, has failed on this broker
}

// MirrorStat is what a scrape tells of one mirrored partition.
type MirrorStat struct {
	Mirror string
	types.TopicPartition
	State              string
	SourceEnd, LogEnd  types.Offset
	LagRecords         int64
	LagBytes, LagMs    int64
	SourceEpoch, Epoch types.LeaderEpoch
	// LossMs is how long before now the oldest write was made that a failover may lack; -1 if not known.
	LossMs int64
	// LedElsewhere is set if another broker leads the partition, and so knows more about it.
	LedElsewhere bool
}

// NewPartitionCollector makes the collector of the partitions that walk yields. Above limit
// partitions, unless that is negative, it exports only the totals.
func NewPartitionCollector(walk func() iter.Seq[PartitionStat], countLeaderless func() int, limit int) prometheus.Collector {
	c := &collector{}
	size := c.gauge("kafka_log_log_size", "Bytes of a partition's segments.", "topic", "partition")
	segments := c.gauge("kafka_log_log_numlogsegments", "Segments of a partition.", "topic", "partition")
	start := c.gauge("kafka_log_log_logstartoffset", "First offset of a partition.", "topic", "partition")
	end := c.gauge("kafka_log_log_logendoffset", "Next offset of a partition.", "topic", "partition")
	hw := c.gauge("kafka_cluster_partition_highwatermark", "High watermark of a partition.", "topic", "partition")
	epoch := c.gauge("kafka_cluster_partition_leaderepoch", "Leader epoch of a partition.", "topic", "partition")
	partitionCount := c.gauge("kafka_server_replicamanager_partitioncount", "Partitions on this broker.")
	leaderCount := c.gauge("kafka_server_replicamanager_leadercount", "Partitions that this broker leads.")
	underCount := c.gauge("kafka_server_replicamanager_underreplicatedpartitions",
		"Partitions led here that have an out-of-sync replica.")
	minISRCount := c.gauge("kafka_server_replicamanager_underminisrpartitioncount",
		"Partitions led here whose ISR is below its minimum.")
	atMinISRCount := c.gauge("kafka_server_replicamanager_atminisrpartitioncount",
		"Partitions led here whose ISR is exactly at min.insync.replicas.")
	maxLag := c.gauge("kafka_server_replicafetchermanager_maxlag",
		"Maximum lag of a local follower behind its leader's last known high watermark, in records.")
	leaderless := c.gauge("kafka_controller_kafkacontroller_offlinepartitionscount",
		"Partitions of the cluster without a leader. Every node reports it: aggregate with max.")
	offlineCount := c.gauge("kafka_server_replicamanager_offlinereplicacount", "Replicas of this broker that have failed.")
	c.collect = func(ch chan<- prometheus.Metric) {
		var partitions, leaders, under, minISR, offline, atMinISR, lag float64
		all := slices.Collect(walk())
		for _, s := range all {
			if limit < 0 || len(all) <= limit {
				n := strconv.Itoa(int(s.Partition))
				size.send(ch, float64(s.SizeBytes), s.Topic, n)
				segments.send(ch, float64(s.Segments), s.Topic, n)
				start.send(ch, float64(s.LogStart), s.Topic, n)
				end.send(ch, float64(s.LogEnd), s.Topic, n)
				hw.send(ch, float64(s.HighWatermark), s.Topic, n)
				epoch.send(ch, float64(s.LeaderEpoch), s.Topic, n)
			}
			partitions++
			leaders += asFloat(s.Leader)
			under += asFloat(s.UnderReplicated)
			minISR += asFloat(s.UnderMinISR)
			atMinISR += asFloat(s.AtMinISR)
			lag = max(lag, float64(s.Lag))
			offline += asFloat(s.Offline)
		}
		partitionCount.send(ch, partitions)
		leaderCount.send(ch, leaders)
		underCount.send(ch, under)
		minISRCount.send(ch, minISR)
		atMinISRCount.send(ch, atMinISR)
		maxLag.send(ch, lag)
		leaderless.send(ch, float64(countLeaderless()))
		offlineCount.send(ch, offline)
	}
	return c
}

func asFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// NewMirrorCollector makes the collector of the mirrored partitions that walk yields.
// Of a mirror with more than limit partitions, unless that is negative, it exports the worst.
func NewMirrorCollector(walk func() iter.Seq[MirrorStat], limit int) prometheus.Collector {
	c := &collector{}
	partitions := c.gauge("tidemark_mirror_partitions",
		"A mirror's partitions by state: those led here, and those without a leader.", "mirror", "state")
	records := c.gauge("tidemark_mirror_lag_records",
		"Mirror lag in offsets, against the source's last known end; -1 if unknown.", "mirror", "topic", "partition")
	bytes := c.gauge("tidemark_mirror_lag_bytes", "Estimated mirror lag in bytes; -1 if unknown.", "mirror", "topic", "partition")
	age := c.gauge("tidemark_mirror_lag_seconds",
		"Time since the mirror learned of the oldest record that it lacks; -1 if unknown.", "mirror", "topic", "partition")
	state := c.gauge("tidemark_mirror_state", "1 for the state that the partition is in.", "mirror", "topic", "partition", "state")
	sourceEnd := c.gauge("tidemark_mirror_source_end_offset",
		"The source's high watermark as last seen.", "mirror", "topic", "partition")
	end := c.gauge("tidemark_mirror_end_offset", "Next offset of the mirrored partition here.", "mirror", "topic", "partition")
	sourceEpoch := c.gauge("tidemark_mirror_source_leader_epoch",
		"The source's leader epoch as last seen.", "mirror", "topic", "partition")
	loss := c.gauge("tidemark_mirror_loss_seconds",
		"Recovery point: a failover now would keep every source write older than this; -1 if unknown.", "mirror", "topic", "partition")
	c.collect = func(ch chan<- prometheus.Metric) {
		byMirror, counts := map[string][]MirrorStat{}, map[[2]string]float64{}
		for s := range walk() {
			if byMirror[s.Mirror] = append(byMirror[s.Mirror], s); !s.LedElsewhere {
				counts[[2]string{s.Mirror, s.State}]++
			}
		}
		for labels, n := range counts {
			partitions.send(ch, n, labels[:]...)
		}
		for _, all := range byMirror {
			if limit >= 0 && len(all) > limit {
				all = worst(all, limit)
			}
			for _, s := range all {
				labels := []string{s.Mirror, s.Topic, strconv.Itoa(int(s.Partition))}
				records.send(ch, float64(s.LagRecords), labels...)
				bytes.send(ch, float64(s.LagBytes), labels...)
				age.send(ch, seconds(s.LagMs), labels...)
				state.send(ch, 1, append(labels, s.State)...)
				sourceEnd.send(ch, float64(s.SourceEnd), labels...)
				end.send(ch, float64(s.LogEnd), labels...)
				sourceEpoch.send(ch, float64(s.SourceEpoch), labels...)
				loss.send(ch, seconds(s.LossMs), labels...)
			}
		}
	}
	return c
}

// worst returns at most n partitions: failed ones, then those with an unknown recovery point, then
// those with the oldest, and last those that have failed over. It leaves out what is led elsewhere,
// whose leader might not export the better value that corrects this node's.
func worst(all []MirrorStat, n int) []MirrorStat {
	rank := func(s *MirrorStat) float64 {
		return 4*asFloat(s.State == "FAILED") + 2*asFloat(s.State != "STOPPED") + asFloat(s.LossMs < 0)
	}
	all = slices.DeleteFunc(all, func(s MirrorStat) bool { return s.LedElsewhere })
	// Coarse steps and the stable sort keep the series of a healthy mirror the same between scrapes.
	slices.SortStableFunc(all, func(a, b MirrorStat) int {
		return cmp.Or(cmp.Compare(rank(&b), rank(&a)), cmp.Compare(b.LossMs/lossStepMs, a.LossMs/lossStepMs))
	})
	return all[:min(n, len(all))]
}

const lossStepMs = 5000

// seconds gives milliseconds in the unit of metrics; what isn't known stays -1.
func seconds(ms int64) float64 {
	if ms < 0 {
		return -1
	}
	return float64(ms) / 1000
}
