package cluster

import (
	"fmt"
	"strings"
	"time"

	"tidemark/internal/sim/kernel"
)

// Options are one run's features and fault rates in the system of brokers.
type Options struct {
	// History has nodes record what their mirrors read.
	History bool
	// TxnsMove has mirrors read their source's transaction state, for producers that follow promotions.
	TxnsMove                              bool
	Brokers, Partitions, Replicas, MinISR int
	Producers, Consumers                  int           // of each partition; every third producer has acks=1
	Length                                time.Duration // of the phase with faults, virtual
	Calm                                  time.Duration // bound of the liveness phase

	kernel.Messages
	SlowWatch, TxnFault float64
	Drift               float64 // how far a monotonic clock may run fast or slow; the margin of R10 is 0.02
	Lease               time.Duration
	LagMax              time.Duration // replica.lag.time.max.ms
	RestartMost         time.Duration // the longest time between a crash and the next start

	FlushAcks    bool // log.flush.acks
	FlushEvery   time.Duration
	Unclean      bool // unclean.leader.election.enable
	Compacted    bool
	Rebalance    bool // auto.leader.rebalance.enable
	SegmentBytes int32
	FetchBytes   int

	PowerLoss, KeepBlock, KeepEntry float64
	Buggify                         bool

	// Members of consumer groups; 0: there are none, and no __consumer_offsets.
	Members int
	// NewMembers are those of groups of the new protocol (KIP-848). Only profiles that name it have any.
	NewMembers int
	// ShareMembers are those of share groups (KIP-932). Only profiles that name it have any.
	ShareMembers int
	// Wire has followers and consumers speak Kafka's protocol with their fetch
	// sessions; without it a fetch calls the leader's partition.
	Wire           bool
	SessionSlots   int32 // max.incremental.fetch.session.cache.slots; 0: the default
	RetentionBytes int64 // retention.bytes; 0: no limit
	VaultBytes     int64 // vault.max.bytes; 0: the default

	// Txns is how many transactional ids there are; 0: none, and no __transaction_state.
	// Only profiles that name it have any.
	Txns       int
	TxnTimeout time.Duration // transaction.timeout.ms of their producers
	TxnThinks  time.Duration // the longest time between two steps of a transaction
	TxnTries   int           // how often a producer sends a batch before it aborts
	TxnOffsets bool          // their transactions commit offsets of groups too
	// TxnLateAtOnce brings batches that nobody acknowledged once more as soon as their transaction is over.
	TxnLateAtOnce bool
	// DeleteRetention is the topic's delete.retention.ms, which markers of transactions wait
	// for, too; 0: the default.
	DeleteRetention time.Duration

	// OpenFirst is how many logs a broker opens before it serves; 0: all that a run has.
	OpenFirst int

	// Stalls starts the stall watch.
	Stalls bool

	Rates map[string]float64 // actions of each kind per virtual minute
}

// clusterProfiles are the mixtures for the system of brokers.
var clusterProfiles = map[string]func(*Options){
	// cluster is any mixture.
	"cluster": func(*Options) {},
	// cluster-calm has no faults at all: what fails here fails always.
	"cluster-calm": func(o *Options) {
		o.Messages, o.SlowWatch, o.TxnFault, o.Buggify = kernel.Messages{}, 0, 0, false
		o.Rates = map[string]float64{"write": 120, "read": 60}
	},
	// cluster-crashes stops brokers again and again, with loss of power.
	"cluster-crashes": func(o *Options) {
		o.PowerLoss, o.Unclean = max(o.PowerLoss, 0.5), false
		o.Rates = map[string]float64{"write": 120, "read": 30, "crash": 6, "crash-in-write": 6, "crash-all": 0.5, "restart-cleanly": 2}
	},
	// cluster-starts has brokers serve while most of their logs are still unopened.
	"cluster-starts": func(o *Options) {
		o.OpenFirst, o.Partitions, o.PowerLoss = 1, 5, max(o.PowerLoss, 0.5)
		o.Rates = map[string]float64{"write": 120, "read": 30, "crash": 6, "crash-in-write": 6, "crash-all": 2, "restart-cleanly": 4, "cut-link": 4, "reassign": 1}
	},
	// cluster-elections moves leaders all the time.
	"cluster-elections": func(o *Options) {
		o.Rates = map[string]float64{"write": 150, "read": 30, "elect-preferred": 6, "crash": 4, "cut-link": 6, "expire-lease": 4, "restart-cleanly": 2, "reassign": 2}
	},
	// cluster-groups has consumer groups whose coordinators and members come and go.
	"cluster-groups": func(o *Options) {
		o.Members, o.Unclean = max(o.Members, 3), false
		o.Rates = map[string]float64{"write": 90, "crash-coordinator": 4, "group-leave": 6, "group-pause": 4, "cut-link": 4, "cut-store": 2, "elect-preferred": 4, "reassign": 2, "restart-cleanly": 1}
	},
	// cluster-kip848 has groups of the new protocol whose coordinators and members come and go.
	"cluster-kip848": newGroupsAtWork,
	// cluster-share has share groups whose members, leaders and coordinators come and go.
	"cluster-share": sharesAtWork,
	// cluster-deletes lets records go: retention, DeleteRecords, compaction, cuts, with little room in the vault.
	"cluster-deletes": func(o *Options) {
		o.SegmentBytes, o.RetentionBytes, o.FlushEvery = min(o.SegmentBytes, 4000), 3000, 100*time.Millisecond
		o.Rates = map[string]float64{"write": 200, "read": 30, "delete-records": 10, "crash": 4, "crash-leader": 4, "cut-link": 8, "elect-preferred": 4, "crash-in-write": 2}
	},
	// cluster-restores puts the metadata back to what it was earlier.
	"cluster-restores": func(o *Options) {
		o.Length, o.Members = max(o.Length, 90*time.Second), max(o.Members, 2)
		o.Rates = map[string]float64{"write": 60, "read": 20, "backup": 2, "restore": 1, "crash": 2, "elect-preferred": 3, "reassign": 1, "restart-cleanly": 1}
	},
	// cluster-txn has transactions whose producers, coordinators and leaders die, move and freeze.
	"cluster-txn": transactionsAtWork,
	// cluster-txn-offsets has groups' offsets in them.
	"cluster-txn-offsets": func(o *Options) {
		transactionsAtWork(o)
		o.TxnOffsets = true
		o.Rates["crash-coordinator"] = 2
	},
	// cluster-txn-unclean has records of them taken by unclean elections, also of coordinators' logs.
	"cluster-txn-unclean": func(o *Options) {
		transactionsAtWork(o)
		o.TxnOffsets, o.Unclean, o.PowerLoss, o.MinISR = true, true, max(o.PowerLoss, 0.5), 1
		o.Rates["elect-unclean"], o.Rates["crash-leader"], o.Rates["crash-txns"] = 2, 4, 4
	},
	// cluster-txn-deletes, -compacted and -restores have them beside what takes records, or takes them back.
	"cluster-txn-deletes": besideDeletes, "cluster-txn-compacted": besideCompaction, "cluster-txn-restores": besideRestores,
	// cluster-returns puts it back while nodes are down that know nothing newer (ADR 29).
	"cluster-returns": returnsOften,
	// cluster-stalls has slow and hung disks.
	"cluster-stalls": disksStall,
	// cluster-cuts separates brokers from each other and from the store.
	"cluster-cuts": func(o *Options) {
		o.Rates = map[string]float64{"write": 120, "read": 60, "cut-link": 12, "cut-store": 6, "crash": 2}
	},
}

// hasGroups reports whether there is a __consumer_offsets.
func (o *Options) hasGroups() bool {
	return o.Members > 0 || o.NewMembers > 0 || o.ShareMembers > 0 || o.TxnOffsets
}

func newGroupsAtWork(o *Options) {
	o.NewMembers, o.Members, o.Partitions = 4+o.Members, 0, 4
	o.Unclean, o.Compacted, o.RetentionBytes = false, false, 0
	o.Rates = map[string]float64{"write": 90, "consumer-leave": 5, "consumer-pause": 5, "consumer-die": 4, "crash-coordinator": 4, "crash-in-write": 1, "cut-link": 4, "cut-store": 2,
		"elect-preferred": 6, "reassign": 2, "restart-cleanly": 1, "expire-lease": 1, "disk-full": 0.5, "clock-jump": 1}
}

func transactionsAtWork(o *Options) {
	o.Txns, o.TxnTimeout, o.TxnThinks, o.TxnTries = 3, 3*time.Second, 100*time.Millisecond, 3
	o.Members, o.Unclean, o.Compacted, o.RetentionBytes, o.VaultBytes, o.Partitions = 0, false, false, 0, 0, 3
	o.Rates = map[string]float64{"write": 60, "txn-die": 6, "txn-second": 3, "txn-pause": 4, "txn-late": 20, "crash-txns": 3, "crash": 1, "crash-leader": 2, "crash-in-write": 1,
		"cut-link": 4, "cut-store": 1, "elect-preferred": 8, "reassign": 1, "restart-cleanly": 1, "expire-lease": 1, "clock-jump": 1}
}

// Swarm draws a run's options from its seed.
func Swarm(seed uint64, profile string) (Options, error) {
	adjust, ok := clusterProfiles[profile]
	if !ok {
		return Options{}, fmt.Errorf("no profile %q", profile)
	}
	d := kernel.NewDice(seed, 0x636c_7573_7465_72)
	o := Options{
		Brokers: kernel.Pick(d, 3, 3, 3, 4, 5), Partitions: 1 + d.IntN(2), Replicas: 3, MinISR: kernel.Pick(d, 1, 2, 2, 2), Producers: 1 + d.IntN(3), Consumers: 1,
		Length: d.Between(30*time.Second, 2*time.Minute), Calm: 10 * time.Minute,
		Messages:  kernel.Messages{SlowMessage: d.Some(0.6, 0.1), DropMessage: d.Some(0.4, 0.05), DuplicateMessage: d.Some(0.2, 0.05)},
		SlowWatch: d.Some(0.5, 0.4), TxnFault: d.Some(0.5, 0.3), Drift: 0.005, Lease: kernel.Pick(d, 3*time.Second, 6*time.Second), LagMax: kernel.Pick(d, 2*time.Second, 5*time.Second, 10*time.Second),
		RestartMost: kernel.Pick(d, 500*time.Millisecond, 4*time.Second, 15*time.Second),
		FlushAcks:   d.Chance(0.2), FlushEvery: kernel.Pick(d, 100*time.Millisecond, 2*time.Second, time.Hour), Unclean: d.Chance(0.15), Compacted: d.Chance(0.15), Rebalance: d.Chance(0.3),
		SegmentBytes: kernel.Pick(d, int32(900), 4000, 100_000), FetchBytes: kernel.Pick(d, 1, 600, 100_000),
		PowerLoss: d.Float64(), KeepBlock: kernel.Pick(d, 0, 0.5, 1), KeepEntry: kernel.Pick(d, 0, 0.5, 1), Buggify: d.Chance(0.7),
		Rates: map[string]float64{"write": kernel.Pick(d, 30.0, 120, 400), "read": kernel.Pick(d, 20.0, 60)},
	}
	for _, a := range clusterActions {
		if a.Rate == 0 { // of profiles that name it: nothing is drawn
			continue
		}
		on, x := d.Chance(0.45), d.Float64()
		if on {
			o.Rates[a.Name] = a.Rate * 2 * x
		}
	}
	// What was added later is drawn last: the rest of a seed's options stay.
	o.Members = kernel.Pick(d, 0, 0, 0, 2, 3, 4)
	o.Wire, o.SessionSlots = d.Chance(0.4), kernel.Pick(d, int32(0), 1, 3)
	o.RetentionBytes, o.VaultBytes = kernel.Pick(d, int64(0), 0, 0, 3000), kernel.Pick(d, int64(0), 0, 0, 2500)
	adjust(&o)
	return o, nil
}

// String lists what is on.
func (o *Options) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d brokers, %d partitions of %d replicas, min ISR %d, %v with faults; lease %v, lag %v, segments %d bytes, flush.ms %v, flush.acks %v, unclean %v, compacted %v, rebalance %v\n",
		o.Brokers, o.Partitions, o.Replicas, o.MinISR, o.Length.Round(time.Second), o.Lease, o.LagMax, o.SegmentBytes, o.FlushEvery, o.FlushAcks, o.Unclean, o.Compacted, o.Rebalance)
	fmt.Fprintf(&b, "messages: slow %.3f lost %.3f twice %.3f; fetches up to %d bytes; store: slow watch %.2f txn fault %.2f; producers %d, consumers %d\n",
		o.SlowMessage, o.DropMessage, o.DuplicateMessage, o.FetchBytes, o.SlowWatch, o.TxnFault, o.Producers, o.Consumers)
	fmt.Fprintf(&b, "group members %d; fetches over the wire %v, session slots %d; retention %d bytes, vault %d\n", o.Members, o.Wire, o.SessionSlots, o.RetentionBytes, o.VaultBytes)
	if o.NewMembers > 0 {
		fmt.Fprintf(&b, "members of groups of the new protocol %d\n", o.NewMembers)
	}
	if o.ShareMembers > 0 {
		fmt.Fprintf(&b, "members of share groups %d\n", o.ShareMembers)
	}
	if o.Txns > 0 {
		fmt.Fprintf(&b, "transactional ids %d, transactions of up to %v, with offsets %v\n", o.Txns, o.TxnTimeout, o.TxnOffsets)
	}
	fmt.Fprintf(&b, "crashes: %.0f%% lose power, keeping %.1f of blocks and %.1f of names; back within %v; buggify %v", 100*o.PowerLoss, o.KeepBlock, o.KeepEntry, o.RestartMost, o.Buggify)
	return b.String() + clusterActions.Describe(o.Rates)
}
