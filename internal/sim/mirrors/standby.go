package mirrors

import (
	"context"
	"maps"
	"slices"
	"time"

	"tidemark/internal/broker/partition"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
	"tidemark/internal/mirror/host"
	src "tidemark/internal/protocol/source"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/storage/log"
)

// standbyRates are the highest actions per minute of the profile swarm, of which a run has about half.
var standbyRates = map[string]float64{
	"kafka-elect": 12, "kafka-elect-unclean": 10, "kafka-down": 4, "kafka-loses-tail": 2, "kafka-retain": 6, "kafka-compact": 8,
	"kafka-recreate": 0.2, "kafka-rewrite": 0.2, "cut-wan": 3, "cut-store": 1.5, "crash": 4, "crash-in-write": 8, "restart-cleanly": 1.4,
	"disk-full": 1.4, "disk-error": 2, "store-down": 2, "hold-watch": 4, "expire-lease": 2, "clock-jump": 2, "pause": 1.4, "failover": 0.8,
}

// standbyProfiles have one node that mirrors the Kafka model. Their runs are short, so they reach rare disk faults.
var standbyProfiles = map[string]func(*Options){
	// swarm is any mixture.
	"swarm": func(*Options) {},
	// calm has no faults: what fails here always fails.
	"calm": func(o *Options) {
		o.Messages, o.CorruptResponse, o.SlowReplica, o.Zombie, o.SlowWatch, o.TxnFault, o.Buggify = kernel.Messages{}, 0, 0, 0, 0, 0, false
		o.Rates = map[string]float64{"kafka-write": 60, "kafka-elect": 2, "failover": 0.3}
	},
	// divergence has a source that loses what was copied, and a standby that crashes.
	"divergence": func(o *Options) {
		o.SlowReplica, o.PowerLoss, o.FlushEvery = 0.6, 0.5, 50*time.Millisecond
		o.Rates = map[string]float64{"kafka-write": 120, "kafka-elect": 5, "kafka-elect-unclean": 20, "kafka-retain": 3, "crash-in-write": 15, "crash": 2, "disk-error": 1}
	},
	// contradiction has source leaders whose epoch histories contradict their batches.
	"contradiction": func(o *Options) {
		o.Rates = map[string]float64{"kafka-write": 20, "kafka-elect": 2, "kafka-elect-unclean": 1, "kafka-contradict": 6, "crash": 1, "cut-wan": 1}
	},
	// elections has a source that elects all the time.
	"elections": func(o *Options) {
		o.Rates = map[string]float64{"kafka-write": 90, "kafka-elect": 15, "kafka-elect-unclean": 10, "kafka-down": 2, "kafka-retain": 1}
	},
	// crashes stops the standby again and again.
	"crashes": func(o *Options) {
		o.Rates = map[string]float64{"kafka-write": 60, "kafka-elect-unclean": 6, "crash": 8, "crash-in-write": 12, "kafka-retain": 1, "failover": 0.2}
	},
}

// oneStandby turns the drawn options into those of a standby profile.
func oneStandby(o *Options, d kernel.Dice, profile func(*Options)) {
	o.Standby, o.Kafka, o.Sites, o.Brokers, o.Replicas, o.MinISR, o.Producers, o.Unclean = true, true, 1, 1, 1, 1, 1, false
	o.RestartMost, o.SegmentBytes, o.VaultBytes = min(o.RestartMost, 4*time.Second), kernel.Pick(d, 600, 2500, 20_000), kernel.Pick(d, int64(-1), -1, -1, 5000)
	o.CorruptResponse, o.KafkaTransactions, o.RetentionBytes = d.Some(0.2, 0.02), d.Chance(0.4), kernel.Pick(d, int64(0), 0, 0, 6000)
	o.Rates = map[string]float64{"kafka-write": kernel.Pick(d, 10.0, 60, 200), "write": 12, "resume": 3}
	for _, kind := range slices.Sorted(maps.Keys(standbyRates)) {
		if on, share := d.Chance(0.5), d.Float64(); on {
			o.Rates[kind] = standbyRates[kind] * share
		}
	}
	profile(o)
	o.Rates["mirror"] = 12
}

func standbyMutations() []*kernel.Mutation {
	rules := func(r core.Rules) partition.MirrorRules { return partition.MirrorRules{Mirror: host.Rules{Core: r}} }
	with := func(kind string, rate float64) func(*Options) {
		return func(o *Options) { o.Rates[kind] = max(o.Rates[kind], rate) }
	}
	return []*kernel.Mutation{
		{Name: "no-raise", Rule: "R21: a batch above the leader epoch is appended without a raise", Finds: []string{"EpochCovers"},
			Change: &mutation{rules: rules(core.Rules{NoRaise: true})}},
		{Name: "no-realign", Profile: "divergence", Rule: "R20: the second truncation comes without its transaction", Finds: []string{"CutHasEpoch"},
			Change: &mutation{rules: rules(core.Rules{NoRealign: true})}},
		{Name: "no-identity", Rule: "R26: topic id and cluster id are not compared", Finds: []string{"MirrorPrefix", "OneWriter", "VaultComplete", "Convergence"},
			Change: &mutation{rules: rules(core.Rules{NoIdentity: true}), adjust: with("kafka-recreate", 1.5)}},
		{Name: "no-gap-check", Rule: "R28: a gap is skipped silently", Finds: []string{"NoSilentGap"},
			Change: &mutation{rules: rules(core.Rules{NoGapCheck: true}), adjust: func(o *Options) {
				o.ContinueOverGap, o.Rates["kafka-retain"], o.Rates["cut-wan"] = false, 10, 4
			}}},
		{Name: "no-probe", Rule: "R26: the last batch is not compared", Finds: []string{"MirrorPrefix", "LogMatching"},
			Change: &mutation{rules: rules(core.Rules{NoProbe: true}), adjust: with("kafka-rewrite", 3)}},
		{Name: "accept-late", Profile: "divergence", Rule: "R13: a late response is taken for the present one", Finds: []string{"LogMatching", "MirrorPrefix", "Convergence", "PANIC"},
			Change: &mutation{acceptLate: true}},
		{Name: "epoch-at-batch", Rule: "R4: an epoch begins at its batch, behind a compaction gap", Finds: []string{"EpochHistory"},
			Change: &mutation{log: log.Rules{EpochAtBatch: true}, adjust: func(o *Options) {
				o.Compacted, o.Rates["kafka-compact"], o.Rates["kafka-elect"] = true, 20, 12
			}}},
		{Name: "history-not-cut", Profile: "divergence", Rule: "R1: the epoch history is not truncated with the log", Finds: []string{"EpochHistory", "PANIC"},
			Change: &mutation{log: log.Rules{CutKeepsHistory: true}}},
		{Name: "vault-late", Profile: "divergence", Rule: "R1: the vault is written after the truncation", Finds: []string{"VaultComplete"},
			Change: &mutation{vaultLate: true}},
		{Name: "no-vault", Profile: "divergence", Rule: "R1: truncated records are not saved", Finds: []string{"VaultComplete"},
			Change: &mutation{noVault: true}},
		{Name: "no-rounds", Profile: "contradiction", Rule: "R20: a source that contradicts its own batches is followed in circles", Finds: []string{"NoCircles"},
			Change: &mutation{rules: rules(core.Rules{NoRounds: true})}},
		{Name: "promote-again", Rule: "R23: a late retry promotes once more", Finds: []string{"PromotedOnce"},
			Change: &mutation{change: promotesAgain, adjust: with("failover", 1.5)}},
	}
}

// promotesAgain repeats each promotion in the next leader epoch, a second later.
func promotesAgain(s *cluster.StoreLink, txn metastore.Txn) metastore.Txn {
	return eachRecord(s, txn, func(key string, now, next *meta.PartitionRecord) bool {
		if !isPromotion(now, next) {
			return false
		}
		c, again := s.Machine.Cluster, next.Clone()
		again.LeaderEpoch++
		again.Promotions = append(again.Promotions, again.Promotions[len(again.Promotions)-1])
		c.Kernel.After(time.Second, "repeated promotion", func() {
			_, _ = c.Store.Txn(context.Background(), metastore.Txn{Then: []meta.Op{meta.Put(key, again.Encode())}})
			c.StoreChanged()
		})
		return false
	})
}

// lateResponses is the mutation accept-late. It keeps each partition's last response that had records.
type lateResponses map[types.TopicPartition]src.FetchedPartition

// substitute replaces a response that reports a divergence with one from before the source's election.
func (l lateResponses) substitute(list []src.FetchedPartition) {
	for i, p := range list {
		if late, ok := l[p.TopicPartition]; ok && p.Diverging != nil {
			late.Asked = p.Asked
			list[i] = late
		} else if len(p.Records) > 0 {
			l[p.TopicPartition] = p
		}
	}
}

// circle counts a log's truncations that repeat within one leader epoch of the source, at the
// same offset or below. A leader's log only grows, so one is enough.
type circle struct {
	count int
	epoch types.LeaderEpoch
	at    types.Offset
}

// circlesMost is how often a truncation may repeat. The copier stops at the third.
const circlesMost = 6

// circled is NoCircles, for a standby's log that was just truncated.
func (s *siteJudge) circled(m *cluster.Machine, h *cluster.Held, l *siteLog) {
	if !s.a.w.o.Standby || int(h.ID.Number) >= len(s.a.w.kafka.Parts) {
		return
	}
	epoch := s.a.w.kafka.Parts[h.ID.Number].Epoch
	if epoch != l.circle.epoch || l.end > l.circle.at {
		l.circle = circle{epoch: epoch}
	}
	l.circle.at = l.end
	if l.circle.count++; l.circle.count > circlesMost {
		s.a.fail("NoCircles", "%s %s: truncated to %d again and again while the source's leader epoch is %d", m.Name, h.Part.Name(), l.end, epoch)
	}
}

// survivors returns those of the batches missing after a start that should have survived it. A power
// loss may take what was not synced. With several replicas, it counts as taking anything.
func (s *siteJudge) survivors(before *siteLog, missing []*grain) []*grain {
	return slices.DeleteFunc(missing, func(g *grain) bool {
		return s.a.w.k.Exempts(kernel.UnsyncedAtPowerLoss, before == nil || before.lostPower && (!s.a.w.o.Standby || g.next > before.synced))
	})
}
