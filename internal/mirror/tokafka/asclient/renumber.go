package asclient

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/asclient/copytasks"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// Replicas compact independently, and a renumbered copy can be continued only from one that has the records
// which Kafka has got. That is the leader unless its log has been found to differ.

// chooseReplicas gives the parts whose leader differs to a follower.
func (d *Copier) chooseReplicas(ctx context.Context, kind string, parts []tasks.Part) ([]tasks.Part, error) {
	image, chosen, index := d.Env.Node.Image(), slices.Clone(parts), map[types.TopicPartition]int{}
	var moved []tasks.Part
	for i, p := range parts {
		rec, _ := image.Partition(p.ID, p.Partition)
		if rec == nil || !slices.Contains(d.differing[p.TopicPartition], rec.Leader) {
			continue
		}
		if live, _ := d.untriedFollowers(p); len(live) > 0 {
			chosen[i], index[p.TopicPartition], moved = live[0], i, append(moved, p)
		}
	}
	if kind != copytasks.Drain || len(moved) == 0 {
		return chosen, nil
	}
	final, err := d.Run(ctx, copytasks.Final, moved)
	if err != nil {
		return nil, err
	}
	for _, r := range final.Results {
		chosen[index[r.TopicPartition]].FinalEnd = r.Positions[0]
	}
	return chosen, nil
}

func (d *Copier) untriedFollowers(p tasks.Part) (live, down []tasks.Part) {
	differs := func(f tasks.Part) bool { return slices.Contains(d.differing[p.TopicPartition], *f.Follower) }
	live, down = tasks.Followers(d.Env.Node.Image(), p)
	return slices.DeleteFunc(live, differs), slices.DeleteFunc(down, differs)
}

// retryOnOtherReplicas keeps a mismatch from halting a renumbered copy while another replica may fit.
func (d *Copier) retryOnOtherReplicas(results []tasks.Result) {
	for i := range results {
		r, t := &results[i], d.Ret.Topic(results[i].Topic)
		if r.Code != meta.HaltMismatch || !t.Renumber {
			continue
		}
		if d.differing == nil {
			d.differing = map[types.TopicPartition][]types.BrokerID{}
		}
		if known := d.differing[r.TopicPartition]; !slices.Contains(known, r.Broker) {
			d.differing[r.TopicPartition] = append(known, r.Broker)
		}
		switch live, down := d.untriedFollowers(tasks.Part{TopicPartition: r.TopicPartition, ID: t.ID}); {
		case len(live) > 0:
			r.Permanent, r.Error = false, r.Error+"; trying another replica"
		case len(down) > 0 && d.Ret.Phase != meta.ReturnAborting:
			r.Permanent = false
			r.Error = fmt.Sprintf("the running replicas are compacted differently from the copy; "+
				"start broker %d and let it catch up, or abort", *down[0].Follower)
		}
	}
}

// Translate turns nominal offsets into those that Kafka has. If an abort cannot find one out, it takes a lower one.
func (d *Copier) Translate(ctx context.Context, offsets []meta.RestoredOffset) ([]meta.RestoredOffset, error) {
	offsets = slices.Clone(offsets)
	positions, indexes := map[types.TopicPartition][]types.Offset{}, map[types.TopicPartition][]int{}
	for i, o := range offsets {
		t, tp := d.Ret.Topic(o.Topic), planrecord.PartitionOf(o)
		if t == nil || !t.Renumber {
			continue
		}
		offsets[i].Metadata = group.PortableMetadata(o.Metadata)
		if !d.Ret.Prepared || o.Offset <= t.Partitions[o.Partition].Begin {
			continue
		}
		plan := t.Partitions[o.Partition]
		positions[tp], indexes[tp] = append(positions[tp], o.Offset-plan.Map.Shift()), append(indexes[tp], i)
		offsets[i].Offset = plan.Begin
	}
	if len(positions) == 0 {
		return offsets, nil
	}
	var parts []tasks.Part
	for _, tp := range slices.SortedFunc(maps.Keys(positions), host.ComparePartitions) {
		parts = append(parts, tasks.Part{TopicPartition: tp, ID: d.Ret.Topic(tp.Topic).ID, Positions: positions[tp]})
	}
	found, err := d.RunCopy(ctx, copytasks.Translate, parts)
	for _, r := range found.Results {
		for n, at := range r.Positions {
			offsets[indexes[r.TopicPartition][n]].Offset = at
		}
	}
	if d.Ret.Phase == meta.ReturnAborting && halts.IsPermanent(err) {
		err = nil
	}
	return offsets, err
}

// renumberedReplays returns, by topic, the advice whose divergences a renumbering changes.
func (d *Return) renumberedReplays(ctx context.Context) (map[string]*meta.TailReplay, error) {
	replays := map[string]*meta.TailReplay{}
	var nominal []meta.RestoredOffset
	for _, t := range d.Ret.Topics {
		if !t.Renumber || t.Replay == nil {
			continue
		}
		replay := *t.Replay
		replay.Divergences = slices.Clone(replay.Divergences)
		replays[t.Name] = &replay
		for n, at := range replay.Divergences {
			plan := t.Partitions[n]
			nominal = append(nominal,
				meta.RestoredOffset{Topic: t.Name, Partition: int32(n), Offset: max(plan.Map.Position(at.Offset), plan.Trim)})
		}
	}
	offsets, err := d.Translate(ctx, nominal)
	for _, o := range offsets {
		at := &replays[o.Topic].Divergences[o.Partition]
		at.Offset, at.Renumbered = o.Offset, true
	}
	return replays, err
}
