package sharedsteps

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/returnway"
	"tidemark/internal/mirror/role/cutovercopy"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/storage/history"
)

// Keeper returns what saves the operation's local topics, which the mirror has to copy from Kafka again.
func (d *Steps) Keeper(positions func(ctx context.Context, topics []string) (cutovercopy.Positions, error)) cutovercopy.Keeper {
	return cutovercopy.Keeper{Env: d.Env, Peers: d.Leaders.Peers(), Mirror: d.Mirror.Name, Operation: d.Ret, Positions: positions}
}

// keepCopies saves the topics that are still whole, before any is truncated or deleted.
func (d *Steps) keepCopies(ctx context.Context) error {
	fenced := map[string]int{}
	for _, p := range d.FencedParts() {
		fenced[p.Topic]++
	}
	var whole []string
	for _, name := range tasks.TopicsOf(d.Parts) {
		t := d.Ret.Topic(name)
		if keepsLog := returnway.Of(d.Ret).KeepsBatches && !t.Recopy; !keepsLog && fenced[name] == len(t.Partitions) {
			whole = append(whole, name)
		}
	}
	return d.Keeper(d.localPositions).Keep(ctx, whole)
}

// localPositions includes the groups that the mirror's filter leaves out.
func (d *Steps) localPositions(ctx context.Context, topics []string) (cutovercopy.Positions, error) {
	groups, err := d.Leaders.LocalGroups(ctx, &meta.MirrorRecord{Name: d.Mirror.Name}, topics)
	positions := cutovercopy.Positions{}
	for _, g := range groups.Moving {
		for _, o := range g.Offsets {
			offset := history.GroupOffset{Group: g.Name, Partition: o.Partition, Offset: o.Offset, Metadata: o.Metadata}
			positions[o.Topic] = append(positions[o.Topic], offset)
		}
	}
	return positions, err
}
