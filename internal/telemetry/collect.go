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

// partitionCollector turns PartitionStats into gauges at scrape time.
type partitionCollector struct {
	walk            func() iter.Seq[PartitionStat]
	countLeaderless func() int // over the whole cluster
	limit           int

	size, segments, start, end, hw, epoch *prometheus.Desc
	partitions, leaders, under, minISR    *prometheus.Desc
	leaderless, offline, atMinISR, lag    *prometheus.Desc
}

// NewPartitionCollector makes the collector of the partitions that walk yields. Above limit
// partitions, unless that is negative, it exports only the totals.
func NewPartitionCollector(walk func() iter.Seq[PartitionStat], countLeaderless func() int, limit int) prometheus.Collector {
	by := []string{"topic", "partition"}
	d := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	return &partitionCollector{
		countLeaderless: countLeaderless,
		limit:           limit,

		walk:       walk,
		size:       d("kafka_log_log_size", "Bytes of a partition's segments.", by...),
		segments:   d("kafka_log_log_numlogsegments", "Segments of a partition.", by...),
		start:      d("kafka_log_log_logstartoffset", "First offset of a partition.", by...),
		end:        d("kafka_log_log_logendoffset", "Next offset of a partition.", by...),
		hw:         d("kafka_cluster_partition_highwatermark", "High watermark of a partition.", by...),
		epoch:      d("kafka_cluster_partition_leaderepoch", "Leader epoch of a partition.", by...),
		partitions: d("kafka_server_replicamanager_partitioncount", "Partitions on this broker."),
		leaders:    d("kafka_server_replicamanager_leadercount", "Partitions that this broker leads."),
		under:      d("kafka_server_replicamanager_underreplicatedpartitions", "Partitions led here that have an out-of-sync replica."),
		minISR:     d("kafka_server_replicamanager_underminisrpartitioncount", "Partitions led here whose ISR is below its minimum."),
		atMinISR:   d("kafka_server_replicamanager_atminisrpartitioncount", "Partitions led here whose ISR is exactly at min.insync.replicas."),
		lag:        d("kafka_server_replicafetchermanager_maxlag", "Maximum lag of a local follower behind its leader's last known high watermark, in records."),
		leaderless: d("kafka_controller_kafkacontroller_offlinepartitionscount", "Partitions of the cluster without a leader. Every node reports it: aggregate with max."),
		offline:    d("kafka_server_replicamanager_offlinereplicacount", "Replicas of this broker that have failed."),
	}
}

// Describe implements prometheus.Collector.
func (c *partitionCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.size, c.segments, c.start, c.end, c.hw, c.epoch, c.partitions, c.leaders, c.under, c.minISR, c.leaderless, c.offline, c.atMinISR, c.lag} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *partitionCollector) Collect(ch chan<- prometheus.Metric) {
	var partitions, leaders, under, minISR, offline, atMinISR, lag float64
	one := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	all := slices.Collect(c.walk())
	for _, s := range all {
		if c.limit < 0 || len(all) <= c.limit {
			n := strconv.Itoa(int(s.Partition))
			one(c.size, float64(s.SizeBytes), s.Topic, n)
			one(c.segments, float64(s.Segments), s.Topic, n)
			one(c.start, float64(s.LogStart), s.Topic, n)
			one(c.end, float64(s.LogEnd), s.Topic, n)
			one(c.hw, float64(s.HighWatermark), s.Topic, n)
			one(c.epoch, float64(s.LeaderEpoch), s.Topic, n)
		}
		partitions++
		leaders += asFloat(s.Leader)
		under += asFloat(s.UnderReplicated)
		minISR += asFloat(s.UnderMinISR)
		atMinISR += asFloat(s.AtMinISR)
		lag = max(lag, float64(s.Lag))
		offline += asFloat(s.Offline)
	}
	one(c.partitions, partitions)
	one(c.leaders, leaders)
	one(c.under, under)
	one(c.minISR, minISR)
	one(c.atMinISR, atMinISR)
	one(c.lag, lag)
	one(c.leaderless, float64(c.countLeaderless()))
	one(c.offline, offline)
}

func asFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// mirrorCollector turns MirrorStats into gauges at scrape time.
type mirrorCollector struct {
	walk  func() iter.Seq[MirrorStat]
	limit int

	partitions                                                    *prometheus.Desc
	records, bytes, age, state, sourceEnd, end, sourceEpoch, loss *prometheus.Desc
}

// NewMirrorCollector makes the collector of the mirrored partitions that walk yields.
// Of a mirror with more than limit partitions, unless that is negative, it exports the worst.
func NewMirrorCollector(walk func() iter.Seq[MirrorStat], limit int) prometheus.Collector {
	by := []string{"mirror", "topic", "partition"}
	d := func(name, help string, more ...string) *prometheus.Desc {
		return prometheus.NewDesc("tidemark_mirror_"+name, help, append(by[:len(by):len(by)], more...), nil)
	}
	return &mirrorCollector{
		walk:        walk,
		limit:       limit,
		partitions:  prometheus.NewDesc("tidemark_mirror_partitions", "A mirror's partitions by state: those led here, and those without a leader.", []string{"mirror", "state"}, nil),
		records:     d("lag_records", "Mirror lag in offsets, against the source's last known end; -1 if unknown."),
		bytes:       d("lag_bytes", "Estimated mirror lag in bytes; -1 if unknown."),
		age:         d("lag_seconds", "Time since the mirror learned of the oldest record that it lacks; -1 if unknown."),
		state:       d("state", "1 for the state that the partition is in.", "state"),
		sourceEnd:   d("source_end_offset", "The source's high watermark as last seen."),
		end:         d("end_offset", "Next offset of the mirrored partition here."),
		sourceEpoch: d("source_leader_epoch", "The source's leader epoch as last seen."),
		loss:        d("loss_seconds", "Recovery point: a failover now would keep every source write older than this; -1 if unknown."),
	}
}

// Describe implements prometheus.Collector.
func (c *mirrorCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.partitions, c.records, c.bytes, c.age, c.state, c.sourceEnd, c.end, c.sourceEpoch, c.loss} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *mirrorCollector) Collect(ch chan<- prometheus.Metric) {
	byMirror, counts := map[string][]MirrorStat{}, map[[2]string]float64{}
	for s := range c.walk() {
		if byMirror[s.Mirror] = append(byMirror[s.Mirror], s); !s.LedElsewhere {
			counts[[2]string{s.Mirror, s.State}]++
		}
	}
	for labels, n := range counts {
		ch <- prometheus.MustNewConstMetric(c.partitions, prometheus.GaugeValue, n, labels[:]...)
	}
	for _, all := range byMirror {
		if c.limit >= 0 && len(all) > c.limit {
			all = worst(all, c.limit)
		}
		c.collectPartitions(ch, all)
	}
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

func (c *mirrorCollector) collectPartitions(ch chan<- prometheus.Metric, list []MirrorStat) {
	for _, s := range list {
		labels := []string{s.Mirror, s.Topic, strconv.Itoa(int(s.Partition))}
		one := func(d *prometheus.Desc, v float64, more ...string) {
			ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, append(labels[:3:3], more...)...)
		}
		one(c.records, float64(s.LagRecords))
		one(c.bytes, float64(s.LagBytes))
		one(c.age, seconds(s.LagMs))
		one(c.state, 1, s.State)
		one(c.sourceEnd, float64(s.SourceEnd))
		one(c.end, float64(s.LogEnd))
		one(c.sourceEpoch, float64(s.SourceEpoch))
		one(c.loss, seconds(s.LossMs))
	}
}

// seconds gives milliseconds in the unit of metrics; what isn't known stays -1.
func seconds(ms int64) float64 {
	if ms < 0 {
		return -1
	}
	return float64(ms) / 1000
}
