package mirrors

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/kernel"
)

// isGivenUp reports whether a leader serves a batch that an adoption in a later epoch gave up.
func (s *siteJudge) isGivenUp(g *grain, serving types.LeaderEpoch) bool {
	return s.a.w.k.Exempts(kernel.DeposedLeader, serving < s.givenUp[g])
}

// isRestored reports whether an abandoned failback may have restored a batch from the vault.
func (s *siteJudge) isRestored(m *meta.MirrorState, g *grain) bool {
	return s.a.w.k.Exempts(kernel.RestoredFromVault, len(m.Before) > 0 && g.next <= m.EndBefore)
}

// mayDrop reports whether a full vault may drop a batch (R29): it was never committed, or it is a
// follower's and its leader has saved it. A vault is full at its limit, or on a full disk.
func (s *siteJudge) mayDrop(g *grain, savedByLeader func() bool) bool {
	mayBeFull := s.a.w.o.VaultBytes >= 0 || s.a.w.k.Probes["action: disk-full"] > 0
	return s.a.w.k.Exempts(kernel.DroppedByFullVault, mayBeFull && (g.committed == 0 || savedByLeader()))
}
