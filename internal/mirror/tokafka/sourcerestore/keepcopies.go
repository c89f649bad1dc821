package sourcerestore

import (
	"context"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/cutovercopy"
	"tidemark/internal/storage/history"
)

// keepStaged saves the staged topics that the mirror has to copy from the source, before they are discarded.
func (d *driver) keepStaged(ctx context.Context) error {
	filter, err := mirrorconfig.NewFilter(d.Mirror)
	if err != nil {
		return err
	}
	var topics []string
	for _, t := range d.Ret.Topics {
		if _, isStaged := d.Env.Node.Image().Topic(t.ID); isStaged && filter.Topic(t.Name) {
			topics = append(topics, t.Name)
		}
	}
	return d.Keeper(d.restoredPositions).Keep(ctx, topics)
}

// restoredPositions returns those that the source has got. In a renumbered topic they are below the staged ones, so a group
// repeats records and skips none.
func (d *driver) restoredPositions(context.Context, []string) (cutovercopy.Positions, error) {
	positions := cutovercopy.Positions{}
	for _, o := range d.Ret.ToSource.Offsets {
		offset := history.GroupOffset{Group: o.Group, Partition: o.Partition, Offset: o.Offset, Metadata: o.Metadata}
		positions[o.Topic] = append(positions[o.Topic], offset)
	}
	return positions, nil
}
