package mirrors

import (
	"fmt"
	"strings"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kernel"
)

// Options are one run's features and fault rates in the system of several clusters.
type Options struct {
	Sites, Brokers, Replicas, MinISR int // Tidemark clusters, and the brokers of each
	Partitions                       int
	Kafka                            bool // a cluster more, of another make, made the topic
	KIP1279                          bool // clusters tell each other no timelines, but what they mirrored last
	Producers                        int  // of each partition
	Length                           time.Duration
	Calm                             time.Duration

	kernel.Messages
	SlowWatch, TxnFault float64
	Lease, LagMax       time.Duration
	RestartMost         time.Duration
	SlowReplica, Zombie float64 // of the Kafka cluster

	FlushEvery                      time.Duration
	Unclean, Compacted              bool
	SegmentBytes, FetchBytes        int
	Headroom                        int32 // mirror.epoch.headroom
	ContinueOverGap                 bool  // gap.policy=continue
	PromotionStep                   int32 // mirror.promotion.step; small ones have both sides count the same epochs
	VaultBytes                      int64 // -1: no bound
	Loyal                           float64
	LateVerbs                       float64 // the share of verbs that are asked again later
	PowerLoss, KeepBlock, KeepEntry float64
	Buggify                         bool

	// Authors write transactions; only profiles that name them have any.
	Authors int
	// TxnIDs are the transactional ids of producers with coordinators at all clusters; TxnTimeout
	// and TxnThinks are theirs, as in ClusterOptions.
	TxnIDs                int
	TxnTimeout, TxnThinks time.Duration
	// Adoption has running producers follow each promotion.
	Adoption bool
	// TwoPhaseIDs of the transactional ids are named and used like Flink's.
	TwoPhaseIDs int
	// History has nodes record the source's offsets, so that failovers set groups back.
	History bool
	// GroupSync is mirror.group.sync.ms; 0: a second.
	GroupSync time.Duration
	// ExpiryCheckMs, unless 0, is the interval of the retention checks of logs and offsets.
	ExpiryCheckMs types.Millis
	// JudgesCuts is set if the producers with coordinators see no failover other than a consistent one.
	JudgesCuts bool
	// PlainFailovers makes a failover at a consistent cut one at the log ends: a mutation.
	PlainFailovers bool
	// Batches has nodes promote one partition at a time. A switchover then first fences the partitions
	// that have not grown for QuietMs.
	Batches bool
	QuietMs types.Millis
	// Distant has mirrors fetch parallel ranges.
	Distant bool
	// FetchByName makes Kafka a version from 2.8 to 3.0: its topics have ids, but its fetches do not.
	FetchByName bool
	// Standby is set in the profiles of one node that mirrors Kafka, which alone use the next three fields.
	Standby           bool
	CorruptResponse   float64 // the share of Kafka's fetch responses with a flipped bit
	KafkaTransactions bool
	RetentionBytes    int64 // mirror.retention.bytes; 0: as at the source

	Rates map[string]float64
}

// mirrorsProfiles are the mixtures for the system of several clusters.
var mirrorsProfiles = map[string]func(*Options){
	// mirrors is any mixture.
	"mirrors": func(*Options) {},
	// mirrors-distant has backlogs that are fetched in parallel ranges.
	"mirrors-distant": distant,
	// mirrors-calm has operators and elections, and no faults.
	"mirrors-calm": func(o *Options) {
		o.Messages, o.SlowWatch, o.TxnFault, o.Buggify, o.SlowReplica, o.Zombie, o.LateVerbs = kernel.Messages{}, 0, 0, false, 0, 0, 0
		o.Kafka, o.VaultBytes = false, -1
		o.Rates = map[string]float64{
			"write": 60, "commit": 10, "mirror": 4, "failover": 3, "failback": 4, "pause": 1, "resume": 3, "switchover": 2, "abandon": 1, "accept-gap": 1, "delete-mirror": 1, "alter": 1, "elect-preferred": 2, "trim": 1,
		}
	},
	// mirrors-kafka begins at a cluster that knows no timelines.
	"mirrors-kafka": func(o *Options) {
		o.Kafka = true
		for kind, rate := range map[string]float64{"kafka-write": 60, "kafka-elect": 4, "kafka-elect-unclean": 4, "kafka-down": 1, "kafka-retain": 1.5, "kafka-recreate": 0.1} {
			o.Rates[kind] = max(o.Rates[kind], rate)
		}
	},
	"mirrors-relax": relaxes,
	outageProfile:   outages,
	staleProfile:    stalePartitions,
	rewindProfile:   rewinds,
	guestProfile:    guestReturns,
	// mirrors-replaced has leaders that are cut off and replaced while records are deleted.
	"mirrors-replaced": replacedLeaders,
	// mirrors-by-name has a Kafka whose fetches carry no topic id, and which recreates and refills its topic.
	"mirrors-by-name": byName,
	// mirrors-drills has drills of mirrors made, written to and deleted, beside everything else.
	"mirrors-drills": func(o *Options) {
		o.Compacted = false
		for kind, rate := range map[string]float64{"mirror": 6, "drill": 10, "drill-delete": 6, "drill-write": 30, "crash-in-write": 3, "write": 60, "kafka-write": 60} {
			o.Rates[kind] = max(o.Rates[kind], rate)
		}
		for _, kind := range []string{"failover", "delete-mirror", "pause"} {
			o.Rates[kind] = min(o.Rates[kind], 0.5)
		}
	},
	// mirrors-txn has transactions at the source, and failovers at a consistent cut alone.
	"mirrors-txn": func(o *Options) {
		o.Authors, o.Sites, o.Partitions, o.Kafka, o.Compacted, o.Unclean = 3, 2, 3, false, false, false
		o.Brokers, o.Replicas, o.MinISR, o.PowerLoss = max(o.Brokers, 2), 2, 2, o.PowerLoss/4
		o.Rates = map[string]float64{"write": 20, "mirror": 8, "failback": 6, "failover-consistent": 6, "crash": 1, "crash-leader": 1, "cut-wan": 6, "cut-link": 2, "elect-preferred": 2, "restart-cleanly": 1}
	},
	// mirrors-switch has switchovers, there and back, whose nodes are lost on the way.
	"mirrors-switch": func(o *Options) {
		o.Sites, o.Kafka, o.Unclean, o.Compacted, o.PowerLoss, o.Loyal = 2, false, false, false, o.PowerLoss/4, max(o.Loyal, 0.8)
		o.Rates = map[string]float64{"write": 60, "commit": 5, "mirror": 12, "failback": 10, "switchover": 6, "switchover-dies": 14, "failover": 1, "resume": 1, "cut-wan": 3, "cut-link": 1, "hold-watch": 2, "elect-preferred": 1}
	},
	// mirrors-switch-txn has transactions on the side that is written, and no promotion but by a switchover.
	"mirrors-switch-txn": func(o *Options) {
		o.Sites, o.Kafka, o.Unclean, o.Compacted, o.PowerLoss, o.Loyal, o.VaultBytes = 2, false, false, false, o.PowerLoss/8, max(o.Loyal, 0.8), -1
		o.Brokers, o.Replicas, o.MinISR, o.Partitions = max(o.Brokers, 2), 2, 2, 3
		o.TxnIDs, o.TxnTimeout, o.TxnThinks = 3, 4*time.Second, 500*time.Millisecond
		o.Rates = map[string]float64{"write": 20, "commit": 5, "mirror": 12, "failback": 8, "switchover": 10, "switchover-dies": 5, "txn-dies": 6, "resume": 1, "cut-wan": 3, "cut-link": 2, "crash": 0.5, "crash-leader": 1, "hold-watch": 1, "elect-preferred": 2}
	},
	// mirrors-adopt has producers that keep running through failovers and switchovers.
	"mirrors-adopt": adoptions,
	// mirrors-two-phase has producers that cannot repeat a transaction.
	"mirrors-two-phase": twoPhase,
	// mirrors-kip1279 are two clusters that know each other by KIP-1279 alone.
	"mirrors-kip1279": func(o *Options) {
		o.KIP1279, o.Sites, o.Kafka = true, 2, false
		for kind, rate := range map[string]float64{"mirror": 6, "failover": 5, "failback": 8, "oversleep": 2} {
			o.Rates[kind] = max(o.Rates[kind], rate)
		}
	},
}

const batchesProfile = "mirrors-batches"

// inBatches draws one of the profiles with promotions, and makes each partition a batch of its own.
func inBatches(o *Options, d kernel.Dice) {
	mirrorsProfiles[kernel.Pick(d, "mirrors", "mirrors", "mirrors-switch", "mirrors-switch-txn", "mirrors-txn", "mirrors-adopt", "mirrors-two-phase")](o)
	o.Batches, o.Partitions = true, max(o.Partitions, 3)
	o.QuietMs = kernel.Pick[types.Millis](d, 20, 100, 500)
}

// Swarm draws a run's options from its seed.
func Swarm(seed uint64, profile string) (Options, error) {
	adjust, ok := mirrorsProfiles[profile]
	if standby, isStandby := standbyProfiles[profile]; isStandby {
		adjust, ok = func(o *Options) { oneStandby(o, kernel.NewDice(seed, 0x7377_6172_6d), standby) }, true
	}
	if profile == batchesProfile {
		adjust, ok = func(o *Options) { inBatches(o, kernel.NewDice(seed, 0x62_6174_6368)) }, true
	}
	if !ok {
		return Options{}, fmt.Errorf("no profile %q", profile)
	}
	d := kernel.NewDice(seed, 0x6d_6972_726f_7273)
	brokers := kernel.Pick(d, 1, 1, 2, 3)
	replicas := min(1+d.IntN(brokers), 2)
	o := Options{
		Sites: kernel.Pick(d, 2, 2, 3), Brokers: brokers, Replicas: replicas, MinISR: 1 + d.IntN(replicas), Partitions: kernel.Pick(d, 1, 1, 2), Kafka: d.Chance(0.25), Producers: 1 + d.IntN(2),
		Length: d.Between(40*time.Second, 2*time.Minute), Calm: 10 * time.Minute,
		Messages:  kernel.Messages{SlowMessage: d.Some(0.5, 0.1), DropMessage: d.Some(0.4, 0.03), DuplicateMessage: d.Some(0.3, 0.05)},
		SlowWatch: d.Some(0.4, 0.3), TxnFault: d.Some(0.4, 0.2), Lease: kernel.Pick(d, 3*time.Second, 6*time.Second), LagMax: kernel.Pick(d, 2*time.Second, 5*time.Second),
		RestartMost: kernel.Pick(d, 500*time.Millisecond, 4*time.Second, 12*time.Second), SlowReplica: d.Some(0.6, 0.5), Zombie: d.Some(0.5, 1),
		FlushEvery: kernel.Pick(d, 100*time.Millisecond, 2*time.Second, time.Hour), Unclean: d.Chance(0.3), Compacted: d.Chance(0.15),
		SegmentBytes: kernel.Pick(d, 900, 4000, 100_000), FetchBytes: kernel.Pick(d, 1, 600, 100_000), Headroom: kernel.Pick(d, int32(0), 1, 8),
		ContinueOverGap: d.Chance(0.4), PromotionStep: kernel.Pick(d, int32(65_536), 1, 2, 16),
		VaultBytes: kernel.Pick(d, int64(-1), -1, -1, -1, 8000), Loyal: d.Float64(), LateVerbs: d.Some(0.5, 0.4),
		PowerLoss: d.Float64(), KeepBlock: kernel.Pick(d, 0, 0.5, 1), KeepEntry: kernel.Pick(d, 0, 0.5, 1), Buggify: d.Chance(0.6),
		Rates: map[string]float64{"write": kernel.Pick(d, 20.0, 60, 150), "commit": 10, "mirror": 4},
	}
	for _, a := range mirrorsActions {
		on, x := d.Chance(0.5), d.Float64()
		if a.Rate > 0 && on {
			o.Rates[a.Name] = max(o.Rates[a.Name], a.Rate*2*x)
		}
	}
	adjust(&o)
	return o, nil
}

// topicConfigs are the settings of the topic where it is made.
func (o *Options) topicConfigs() map[string]string { return o.clusterOptions().TopicConfigs() }

// clusterOptions are those of each Tidemark cluster.
func (o *Options) clusterOptions() *cluster.Options {
	return &cluster.Options{
		Brokers: o.Brokers, Partitions: o.Partitions, Replicas: o.Replicas, MinISR: o.MinISR, Length: o.Length, Calm: o.Calm, Messages: o.Messages,
		SlowWatch: o.SlowWatch, TxnFault: o.TxnFault, Drift: 0.005, Lease: o.Lease, LagMax: o.LagMax, RestartMost: o.RestartMost,
		FlushEvery: o.FlushEvery, Unclean: o.Unclean, Compacted: o.Compacted, SegmentBytes: int32(o.SegmentBytes), FetchBytes: max(o.FetchBytes, 1),
		PowerLoss: o.PowerLoss, KeepBlock: o.KeepBlock, KeepEntry: o.KeepEntry, Buggify: o.Buggify, Rates: map[string]float64{},
		Txns: o.TxnIDs, TxnTimeout: o.TxnTimeout, TxnThinks: o.TxnThinks, TxnTries: 3, TxnsMove: o.Adoption,
		History: o.History,
	}
}

// String lists what is on.
func (o *Options) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d clusters of %d brokers, kafka %v, kip1279 %v, %d partitions of %d replicas, min ISR %d, %v with faults; lease %v, segments %d bytes, flush.ms %v, unclean %v, compacted %v, headroom %d, step %d, gaps continue %v, vault %d\n",
		o.Sites, o.Brokers, o.Kafka, o.KIP1279, o.Partitions, o.Replicas, o.MinISR, o.Length.Round(time.Second), o.Lease, o.SegmentBytes, o.FlushEvery, o.Unclean, o.Compacted, o.Headroom, o.PromotionStep, o.ContinueOverGap, o.VaultBytes)
	fmt.Fprintf(&b, "messages: slow %.3f lost %.3f twice %.3f; verbs again %.2f; fetches up to %d bytes; store: slow watch %.2f txn fault %.2f; producers %d, loyal %.2f\n",
		o.SlowMessage, o.DropMessage, o.DuplicateMessage, o.LateVerbs, o.FetchBytes, o.SlowWatch, o.TxnFault, o.Producers, o.Loyal)
	if o.Standby {
		fmt.Fprintf(&b, "corrupt responses %.4f, transactions at Kafka %v, retention here %d\n", o.CorruptResponse, o.KafkaTransactions, o.RetentionBytes)
	}
	if o.TxnIDs > 0 {
		fmt.Fprintf(&b, "transactional ids %d, transactions of up to %v\n", o.TxnIDs, o.TxnTimeout)
	}
	fmt.Fprintf(&b, "crashes: %.0f%% lose power, keeping %.1f of blocks and %.1f of names; back within %v; buggify %v", 100*o.PowerLoss, o.KeepBlock, o.KeepEntry, o.RestartMost, o.Buggify)
	return b.String() + mirrorsActions.Describe(o.Rates)
}
