package mirror

import "tidemark/internal/core/types"

func cutsOf(parts []TxnFacts) ([]types.Offset, *Refusal) { return cutsWith(parts, Evidence{}) }

func cutsWith(parts []TxnFacts, evidence Evidence) ([]types.Offset, *Refusal) {
	cuts, refusal := ConsistentCuts(parts, evidence)
	return cuts.Ends, refusal
}
