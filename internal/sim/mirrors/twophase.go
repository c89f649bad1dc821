package mirrors

import (
	"time"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/broker/partition"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/transaction"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kernel"
)

// twoPhase is the profile in which most producers wait between their last write and the commit, as Flink does (R37).
func twoPhase(o *Options) {
	adoptions(o)
	o.TxnIDs, o.TwoPhaseIDs, o.TxnTimeout = 4, 3, 15*time.Second
	o.Rates["failover"], o.Rates["txn-replaced"], o.Rates["txn-dies"] = 5, 3, 1
}

func twoPhaseMutations() []*kernel.Mutation {
	of := func(name, rule, finds string, firstSeed uint64, rules transactions.Rules) *kernel.Mutation {
		return &kernel.Mutation{Name: "mirrors-" + name, Rule: rule, Finds: []string{finds}, Profile: "mirrors-two-phase", FirstSeed: firstSeed, Change: &mutation{txns: rules}}
	}
	return []*kernel.Mutation{
		of("aborts-kept", "R37: a kept transaction is aborted when its producer commits it", "TwoPhaseSurvives", 1, transactions.Rules{Table: transaction.Rules{AbortsKept: true}}),
		of("aborts-two-phase", "R37: a switchover aborts a two-phase transaction at the source", "TwoPhaseSurvives", 14, transactions.Rules{Table: transaction.Rules{AbortsTwoPhase: true}}),
		of("kept-unreported", "R37: part of a transaction is committed without an event", "AdoptedOutcome", 14, transactions.Rules{KeptUnreported: true}),
		{
			Name: "mirrors-forgets-kept-commits", Rule: "R37: a truncated commit marker leaves a kept transaction open",
			Finds: []string{"TwoPhaseSurvives"}, Profile: "mirrors-two-phase", FirstSeed: 24,
			Change: &mutation{rules: partition.MirrorRules{Mirror: host.Rules{ForgetsKeptCommits: true}}},
		},
	}
}

var knownTwoPhaseProbes = []string{
	"two-phase: a kept transaction is committed", "two-phase: a part is committed",
	"two-phase: a truncated commit marker is written again",
	"broker says: event " + eventlog.MayBePartial, "broker says: event " + eventlog.KeptAborted,
}

// survives is TwoPhaseSurvives: the commit of a two-phase transaction fails only if it has timed out, another
// instance has started, or a promotion did not keep it.
func (a *adoption) survives(m *cluster.Machine, t *cluster.TransactionRun, code wire.ErrCode) {
	if !t.ID.TwoPhase || a.initialized[t.ID] != t.In || a.w.k.Now-t.Began > a.w.o.TxnTimeout*9/10 {
		return
	}
	c, atHome := a.w.siteOf(m.Cluster), a.issuers[t.In.ID] == m.Cluster
	// PRODUCER_FENCED alone does not show an abort by a switchover. An InitProducerId takes effect before its response
	// is seen here, and then also fences the retry of a commit that has already succeeded, as it does at Kafka.
	sawSwitchover := m.Cluster.LastEvents[eventlog.ClosedToWrites] > t.Began && t.ID.Current == t.By && t.Told != cluster.Committed
	kept := !atHome && a.isKept(c, t)
	switch {
	case kept && code == wire.None:
		a.w.k.Probe("two-phase: a kept transaction is committed")
	case kept && (cluster.IsAbortable(code) || code == wire.ErrInvalidTxnState):
		a.w.check.fail("TwoPhaseSurvives", "%s responds with %v to the commit of %v, which its promotion kept", m.Name, code, t)
	case atHome && code == wire.ErrProducerFenced && sawSwitchover && a.stayedPrimary(c, t):
		a.w.check.fail("TwoPhaseSurvives", "%s has aborted %v for a switchover", m.Name, t)
	}
}

// isKept reports whether one promotion of all partitions kept the transaction wherever it was open.
func (a *adoption) isKept(c *site, t *cluster.TransactionRun) (kept bool) {
	if a.promotions[c.Cluster] != a.promotionsAtBegin[t][c.Cluster]+a.w.o.Partitions {
		return false
	}
	for n := range int32(a.w.o.Partitions) {
		id := meta.PartitionID{Topic: c.TopicID(), Number: n}
		rec, fates := c.record(id), map[int]map[int32]cluster.Fate{}
		made := rec.LastPromotion()
		if made == nil || made.StartID != a.generations[c.Cluster] || !c.judge.addFates(id, made.LogEnd, fates) {
			return false
		}
		if fate, has := fates[t.Number][n]; has && fate == cluster.Open {
			kept = rec.KeptTransactions[t.In.ID] != ""
			if !kept {
				return false
			}
		}
	}
	return kept
}

// keepsCommits is TwoPhaseSurvives for a promotion that truncates the log: no kept transaction loses its commit marker.
// It must be called before the leader truncates.
func (s *siteJudge) keepsCommits(id meta.PartitionID, rec *meta.PartitionRecord) {
	made, m := rec.LastPromotion(), s.c.Machine(rec.Leader)
	if m == nil || !m.Up() || s.logs[m.Held(id)] == nil {
		return
	}
	seq := s.logs[m.Held(id)].seq
	mirrored, promoted := fatesBelow(seq, made.EndBefore, rec), fatesBelow(seq, made.LogEnd, rec)
	truncated := fatesBelow(seq, made.LogEnd, nil)
	for _, t := range s.a.w.crossings.runs {
		fate, hasRecords := truncated[t.Number]
		losesMarker := hasRecords && fate == cluster.Open && mirrored[t.Number] == cluster.Committed
		if !losesMarker || rec.KeptTransactions[t.In.ID] == "" {
			continue
		}
		s.a.w.k.Probe("two-phase: a truncated commit marker is written again")
		if promoted[t.Number] != cluster.Committed {
			s.a.fail("TwoPhaseSurvives", "%s: the promotion of %v has reopened %v, which was committed", s.c.ID, id, t)
			return
		}
	}
}

// watchSplits checks a promotion several times, because a failback can replace its logs at any moment.
func (a *adoption) watchSplits(c *site, generation string) {
	if a.w.o.TwoPhaseIDs == 0 {
		return
	}
	for _, after := range []time.Duration{2 * time.Second, 8 * time.Second, 2 * a.w.o.TxnTimeout} {
		a.w.k.After(after, "check for split transactions", func() { a.checkSplits(c, generation) })
	}
}

// checkSplits is SplitReported: if a two-phase transaction was open at a promotion, and is now committed in one
// partition and aborted in another, an event has said so.
func (a *adoption) checkSplits(c *site, generation string) {
	before, now := map[int]map[int32]cluster.Fate{}, map[int]map[int32]cluster.Fate{}
	records := map[int32]*meta.PartitionRecord{}
	for n := range int32(a.w.o.Partitions) {
		id := meta.PartitionID{Topic: c.TopicID(), Number: n}
		records[n] = c.record(id)
		made := records[n].LastPromotion()
		view, led := a.w.leaderView(c, id)
		if made == nil || made.StartID != generation || !led || !c.judge.addFates(id, made.LogEnd, before) || !c.judge.addFates(id, view.HighWatermark, now) {
			return
		}
	}
	for _, t := range a.w.crossings.runs {
		committed, kind := false, ""
		for _, n := range cluster.SortedKeys(now[t.Number]) {
			fate, mirrored := before[t.Number][n]
			committed = committed || now[t.Number][n] == cluster.Committed
			switch aborted := mirrored && fate == cluster.Open && now[t.Number][n] == cluster.Aborted; {
			case aborted && records[n].KeptTransactions[t.In.ID] != "":
				kind = eventlog.MayBeSplit
			case aborted && kind == "":
				kind = eventlog.KeptAborted
			}
		}
		if !t.ID.TwoPhase || !committed || kind == "" {
			continue
		}
		a.w.k.Probe("two-phase: a transaction is split")
		if c.LastEvents[kind] < t.Began {
			a.w.check.fail("SplitReported", "%s has split %v into %v without a %s event", c.ID, t, now[t.Number], kind)
			return
		}
	}
}

// stayedPrimary reports whether no cluster was promoted during the transaction, and none of this one's partitions is a mirror.
func (a *adoption) stayedPrimary(c *site, t *cluster.TransactionRun) bool {
	for n := range int32(a.w.o.Partitions) {
		if rec := c.record(meta.PartitionID{Topic: c.TopicID(), Number: n}); rec == nil || rec.IsMirror() {
			return false
		}
	}
	for _, s := range a.w.sites {
		if a.promotions[s.Cluster] != a.promotionsAtBegin[t][s.Cluster] {
			return false
		}
	}
	return a.primary == nil || a.primary == c
}

// reportedPartial reports whether a cluster has announced that a two-phase commit may lack records.
func (a *adoption) reportedPartial(m *cluster.Machine, t *cluster.TransactionRun) bool {
	reported := t.ID.TwoPhase && m.Cluster.LastEvents[eventlog.MayBePartial] > t.Began
	if reported {
		a.w.k.Probe("two-phase: a part is committed")
	}
	return reported
}
