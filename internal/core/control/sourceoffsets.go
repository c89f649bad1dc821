package control

import (
	"maps"
	"slices"

	"tidemark/internal/core/meta"
)

// SaveSourceOffsets stores what this broker has seen of the sources of partitions that it leads.
// Its earlier entries stay for as long as they count, also those of partitions that have moved.
func SaveSourceOffsets(image *meta.Image, seen []meta.SavedOffsets, me Me, limits Limits) ([]meta.Plan, error) {
	if err := me.registered(image); err != nil {
		return nil, err
	}
	lists, replaced := map[meta.SourceOffsetsID][]meta.SavedOffsets{}, make(map[meta.PartitionID]bool, len(seen))
	for _, s := range seen {
		if id := meta.SourceOffsetsOf(me.ID, s.ID); !replaced[s.ID] {
			lists[id], replaced[s.ID] = append(lists[id], s), true
		}
	}
	var plans []meta.Plan
	for _, id := range slices.SortedFunc(maps.Keys(lists), meta.SourceOffsetsID.Compare) {
		list := lists[id]
		earlier, revision := image.SavedSourceOffsets(id)
		for _, s := range earlier {
			if !replaced[s.ID] && isNewestSaved(image, s) {
				list = append(list, s)
			}
		}
		key := image.Keys().SourceOffsets(id)
		plans = append(plans, checked(meta.Plan{
			Why:  "save the offsets of mirrored partitions' sources",
			If:   []meta.Compare{me.compare(image), meta.ModRevisionIs(key, revision)},
			Then: []meta.Op{meta.Put(key, meta.EncodeSourceOffsets(list))},
		}))
	}
	return Split(plans, limits), nil
}

func isNewestSaved(image *meta.Image, s meta.SavedOffsets) bool {
	rec, _ := image.Partition(s.ID.Topic, s.ID.Number)
	if rec == nil {
		return false
	}
	newest := image.NewerSourceOffsets(s.ID, rec.Mirror)
	return newest != nil && *newest == s
}
