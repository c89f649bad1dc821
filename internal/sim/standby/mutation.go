package standby

import (
	"tidemark/internal/broker/mirror"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/log"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
)

// mutation is what a mutation switches off in the standby.
type mutation struct {
	Mirror       mirror.Rules
	Log          log.Rules
	AcceptLate   bool // R13
	VaultLate    bool // R1: the vault is written after the cut
	NoVault      bool // R1: nothing is kept
	PromoteAgain bool // R23
	adjust       func(*Options)
}

// HasMixture implements kernel.Change.
func (m *mutation) HasMixture() bool { return m.adjust != nil }

// Mixture implements kernel.Change.
func (m *mutation) Mixture() kernel.Change {
	return &mutation{adjust: m.adjust}
}

// standbyMutations are those of the standby.
func standbyMutations() []*kernel.Mutation {
	return []*kernel.Mutation{
		{Name: "no-raise", Rule: "R21: a batch above the leader epoch is appended without a raise", Finds: []string{"EpochCovers"},
			Change: &mutation{Mirror: mirror.Rules{Core: core.Rules{NoRaise: true}}}},
		{Name: "no-realign", Profile: "divergence", Rule: "R20: the second cut comes without its transaction", Finds: []string{"CutHasEpoch"},
			Change: &mutation{Mirror: mirror.Rules{Core: core.Rules{NoRealign: true}}}},
		{Name: "no-identity", Rule: "R26: topic id and cluster id are not compared", Finds: []string{"MirrorPrefix", "VaultComplete", "Convergence"},
			Change: &mutation{Mirror: mirror.Rules{Core: core.Rules{NoIdentity: true}}, adjust: with("recreate", 1.5)}},
		{Name: "no-gap-check", Rule: "R28: a gap is jumped in silence", Finds: []string{"NoSilentGap"},
			Change: &mutation{Mirror: mirror.Rules{Core: core.Rules{NoGapCheck: true}}, adjust: func(o *Options) { o.ContinueOverGap = false; with("retain", 10)(o); with("cut-link", 4)(o) }}},
		{Name: "no-probe", Rule: "R26: the last batch is not compared", Finds: []string{"MirrorPrefix", "LogMatching"},
			Change: &mutation{Mirror: mirror.Rules{Core: core.Rules{NoProbe: true}}, adjust: with("rewrite", 3)}},
		{Name: "accept-late", Profile: "divergence", Rule: "R13: a late answer is taken for the present one", Finds: []string{"LogMatching", "MirrorPrefix", "Convergence", "PANIC"},
			Change: &mutation{AcceptLate: true, adjust: func(o *Options) { o.SlowMessage, o.DuplicateMessage = 0.15, 0.4 }}},
		{Name: "epoch-at-batch", Rule: "R4: an epoch begins at its batch, behind a compaction gap", Finds: []string{"EpochHistory"},
			Change: &mutation{Log: log.Rules{EpochAtBatch: true}, adjust: func(o *Options) { o.Compacted = true; with("compact", 12)(o) }}},
		{Name: "history-not-cut", Profile: "divergence", Rule: "R1: the history is not cut with the log", Finds: []string{"EpochHistory", "PANIC"},
			Change: &mutation{Log: log.Rules{CutKeepsHistory: true}}},
		{Name: "vault-late", Profile: "divergence", Rule: "R1: the vault is written after the cut", Finds: []string{"VaultComplete"},
			Change: &mutation{VaultLate: true}},
		{Name: "no-vault", Profile: "divergence", Rule: "R1: what a cut removes is not kept", Finds: []string{"VaultComplete"},
			Change: &mutation{NoVault: true}},
		{Name: "no-rounds", Profile: "contradiction", Rule: "R20: a source that contradicts its own batches is followed in circles", Finds: []string{"NoCircles"},
			Change: &mutation{Mirror: mirror.Rules{Core: core.Rules{NoRounds: true}}}},
		{Name: "promote-again", Rule: "R23: a late retry promotes once more", Finds: []string{"PromotedOnce"},
			Change: &mutation{PromoteAgain: true, adjust: with("failover", 1.5)}},
	}
}

// with gives actions of a kind at least this rate.
func with(kind string, rate float64) func(*Options) {
	return func(o *Options) { o.Rates[kind] = max(o.Rates[kind], rate) }
}

// keeper is what takes a cut's records: the vault, unless that is what is switched off.
func (m *mutation) keeper(n *standby) log.Keeper {
	switch {
	case m.NoVault:
		return workload.NoKeeper{}
	case m.VaultLate:
		return &lateKeeper{n: n}
	}
	return n.vault
}

// lateKeeper keeps a removal once the cut is over.
type lateKeeper struct{ n *standby }

// Keep implements log.Keeper.
func (l *lateKeeper) Keep(r log.Removal) (string, error) {
	r, err := workload.CopyRemoval(r)
	if err != nil {
		return "", err
	}
	l.n.w.check.laterKept++
	l.n.after(0, "keep late", func() {
		l.n.w.check.laterKept--
		_, _ = l.n.vault.Keep(r) // what comes of it is what the checkers are to see
	})
	return "kept-later", nil
}
