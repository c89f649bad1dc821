package archive

import (
	"cmp"
	"slices"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
)

// Assign gives each node an equal share of partitions that lie next to each other in the packs,
// so that it does not read across those of the others. The same input gives the same result, so a download resumes.
func (p *Point) Assign(topics []catalog.Topic, nodes []types.BrokerID) map[catalog.PartitionID]types.BrokerID {
	const leastBytes = 1 << 20 // spreads small partitions too
	var ids []catalog.PartitionID
	var total int64
	size := func(id catalog.PartitionID) int64 { return max(p.Partitions[id].Bytes, leastBytes) }
	for _, t := range topics {
		for n := range t.Partitions {
			id := catalog.PartitionID{Topic: t.ID, Number: n}
			ids, total = append(ids, id), total+size(id)
		}
	}
	writers := map[catalog.PartitionID]types.BrokerID{}
	for _, id := range ids {
		writers[id] = p.mainWriter(p.Partitions[id])
	}
	slices.SortStableFunc(ids, func(a, b catalog.PartitionID) int { return cmp.Compare(writers[a], writers[b]) })
	assigned := map[catalog.PartitionID]types.BrokerID{}
	var before float64
	for _, id := range ids {
		middle := (before + float64(size(id))/2) / float64(total)
		first := int(topics[0].ID[0]) // so that topics that are rebuilt one at a time spread too
		assigned[id] = nodes[(first+max(0, int(middle*float64(len(nodes)))))%len(nodes)]
		before += float64(size(id))
	}
	return assigned
}

// mainWriter returns the node that has uploaded most of a partition. In a failing cluster, that is often not its last leader.
func (p *Point) mainWriter(part catalog.Partition) (main types.BrokerID) {
	if part.Chain == nil {
		return 0
	}
	offsets, end := map[types.BrokerID]types.Offset{}, part.End
	for _, run := range slices.Backward(part.Chain.Runs) {
		node := p.writers[run.Stream]
		offsets[node] += end - max(run.From, part.Start)
		end = run.From
		if offsets[node] > offsets[main] {
			main = node
		}
	}
	return main
}
