package partition

import (
	"tidemark/internal/core/mutation"
	"tidemark/internal/core/timeline"
	"tidemark/internal/storage/log"
)

// Rules are the rules that the simulator and tests can disable.
type Rules = mutation.Node[log.Keeper]

// MirrorRules are the rules that the simulator and tests can disable.
type MirrorRules = mutation.Mirroring[log.Keeper]

// firstCutRules are all on but in tests of the rules themselves.
func (p *Partition) firstCutRules() timeline.Rules {
	if p.env.firstCut != nil {
		return *p.env.firstCut
	}
	return p.env.rules.Mirrors.FirstCutFor(p.record.InISR(p.env.nodeID), p.leading)
}
