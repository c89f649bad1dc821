package convert

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/group"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/operator/convert/statetopics"
)

// agree makes the plan from the inventories of all nodes, in the order of their ids.
func agree(inventories []*Inventory) (*Plan, error) {
	plan := &Plan{Topics: map[string][]Placement{}}
	first := map[types.TopicPartition]Log{}
	var differing []string
	var groupsRead []int32
	for _, inv := range inventories {
		if inv.Metadata != inventories[0].Metadata {
			return nil, errors.New("the metadata changed during the conversion")
		}
		for _, l := range inv.Logs {
			tp := types.TopicPartition{Topic: l.Topic, Partition: l.Partition}
			other, seen := first[tp]
			if seen && !l.equals(other) {
				differing = append(differing, tp.String())
			}
			if !seen || other.LastEpoch == types.NoLeaderEpoch {
				first[tp] = l
			}
			plan.place(l)
		}
		groupsRead = append(groupsRead, inv.GroupsRead...)
		plan.Offsets = append(plan.Offsets, inv.Offsets...)
		plan.Shares = append(plan.Shares, inv.Shares...)
	}
	if len(differing) > 0 {
		return nil, fmt.Errorf("the replicas of %s differ", phrase.Names(differing))
	}
	slices.Sort(groupsRead)
	if n := len(groupsRead); n != int(inventories[0].GroupPartitions) || n != len(slices.Compact(groupsRead)) {
		return nil, errors.New("a group coordinator moved during the conversion")
	}
	for i, p := range plan.Shares {
		plan.Shares[i] = statetopics.Within(p, first[types.TopicPartition{Topic: p.Topic, Partition: p.Partition}].End)
	}
	slices.SortFunc(plan.Shares, func(a, b group.SharePartition) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return plan, nil
}

// equals reports whether two replicas end with the same record. Retention may have emptied only one.
func (l Log) equals(other Log) bool {
	eitherEmpty := l.LastEpoch == types.NoLeaderEpoch || other.LastEpoch == types.NoLeaderEpoch
	return l.End == other.End && l.State == other.State && (eitherEmpty || l.LastEpoch == other.LastEpoch)
}

func (p *Plan) place(l Log) {
	for int(l.Partition) >= len(p.Topics[l.Topic]) {
		p.Topics[l.Topic] = append(p.Topics[l.Topic], Placement{})
	}
	at := &p.Topics[l.Topic][l.Partition]
	at.Epoch = max(at.Epoch, l.Epoch)
	at.Dirs = append(at.Dirs, l.Dir)
}
