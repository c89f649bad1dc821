package mirror

import (
	"cmp"
	"slices"

	"tidemark/internal/core/types"
)

// Rollback describes the committed transactions of one producer that a consistent point drops.
type Rollback struct {
	Producer types.ProducerID `json:"pid"`
	// Group is the consumer group whose offsets they commit, if any.
	Group string `json:"group,omitempty"`
	// Transactions is the highest number that any one partition drops.
	Transactions int `json:"transactions"`
	// Since is a time before the first of them was committed, or -1.
	Since types.Millis `json:"since"`
	// Cause is the partition whose missing records they depend on, and CompleteAt is when it was last seen complete.
	Cause      types.TopicPartition `json:"cause"`
	CompleteAt types.Millis         `json:"completeAt"`
	// Unlisted is set if __transaction_state does not show whether they depend on Cause.
	Unlisted bool `json:"unlisted,omitempty"`
}

// cause is the stale part because of which a partition is truncated.
type cause struct {
	part       int
	isUnlisted bool
}

// rollbacks describes what the cuts drop, by producer id. A producer's cause is the stalest among its partitions.
func (c *cutter) rollbacks() []Rollback {
	var list []Rollback
	places := map[types.ProducerID]int{}
	for i := range c.parts {
		f, why := &c.parts[i], c.causes[i]
		if c.cuts[i] == f.End {
			continue
		}
		stale, dropped := &c.parts[why.part], map[types.ProducerID]int{}
		for _, e := range f.Ends {
			if !e.Commit || e.At < c.cuts[i] {
				continue
			}
			n, isListed := places[e.Producer]
			if !isListed {
				n, places[e.Producer] = len(list), len(list)
				list = append(list, Rollback{Producer: e.Producer, Since: Never, CompleteAt: Never})
			}
			r := &list[n]
			dropped[e.Producer]++
			r.Transactions = max(r.Transactions, dropped[e.Producer])
			r.Since = min(r.Since, e.Absent)
			if r.Group == "" {
				r.Group = f.Group
			}
			if stale.CompleteAt < r.CompleteAt {
				r.Cause, r.CompleteAt, r.Unlisted = stale.TopicPartition, stale.CompleteAt, why.isUnlisted
			}
		}
	}
	slices.SortFunc(list, func(a, b Rollback) int { return cmp.Compare(a.Producer, b.Producer) })
	return list
}
