package restore

import (
	"slices"
	"strings"

	"tidemark/internal/core/catalog"
	"tidemark/internal/core/types"
)

// assignDownloads gives each node an equal share of partitions that lie next to each other in the packs,
// so that it does not read across those of the others. The same input gives the same result, so a download resumes.
func assignDownloads(point *catalog.Point, topics []catalog.Topic, nodes []types.BrokerID) map[catalog.PartitionID]types.BrokerID {
	const leastBytes = 1 << 20 // spreads small partitions too
	var ids []catalog.PartitionID
	var total int64
	size := func(id catalog.PartitionID) int64 { return max(point.Partitions[id].Bytes, leastBytes) }
	for _, t := range topics {
		for n := range t.Partitions {
			id := catalog.PartitionID{Topic: t.ID, Number: n}
			ids, total = append(ids, id), total+size(id)
		}
	}
	stream := func(id catalog.PartitionID) string {
		if c := point.Partitions[id].Chain; c != nil && len(c.Runs) > 0 {
			return c.Runs[len(c.Runs)-1].Stream
		}
		return ""
	}
	slices.SortStableFunc(ids, func(a, b catalog.PartitionID) int { return strings.Compare(stream(a), stream(b)) })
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
