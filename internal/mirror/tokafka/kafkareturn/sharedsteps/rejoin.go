package sharedsteps

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/returnway"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// FollowKafka fails back the topics that Kafka has kept. Any other is deleted, and goes to the vault whole unless its
// copy can take its place. The nodes keep a copy of each log that loses records, until the mirror has them again.
func (d *Steps) FollowKafka(ctx context.Context, failback Failback) error {
	if err := d.keepCopies(ctx); err != nil {
		return err
	}
	var kept, replaced []tasks.Part
	for _, p := range d.FencedParts() {
		if d.Ret.Topic(p.Topic).Recopy {
			replaced = append(replaced, p)
		} else {
			kept = append(kept, p)
		}
	}
	if err := d.rollBack(ctx, failback, tasks.TopicsOf(kept)); err != nil {
		return err
	}
	archived := slices.DeleteFunc(slices.Clone(replaced), func(p tasks.Part) bool { return d.CanContinue(p.Topic) })
	if _, err := d.Run(ctx, tasks.Archive, d.withInSyncFollowers(archived)); err != nil {
		return err
	}
	for _, name := range tasks.TopicsOf(replaced) {
		err := d.Env.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
			e, ok := image.Mirror(d.Mirror.Name)
			if !ok || !d.IsCurrent(e.Record.Return) {
				return nil, fmt.Errorf("the return changed before topic %s was replaced", name)
			}
			plan, err := control.DeleteTopic(image, d.Ret.Topic(name).ID, d.Env.Node.Me())
			plan.If = append(plan.If, meta.ModRevisionIs(image.Keys().Mirror(e.ID), e.ModRevision))
			return []meta.Plan{plan}, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// CanContinue reports whether the nodes have a copy of a topic that equals Kafka's log. One of the previous release could
// create the topic empty before that copy takes its place.
func (d *Steps) CanContinue(topic string) bool {
	image := d.Env.Node.Image()
	e, exists := image.Mirror(d.Mirror.Name)
	if !exists || !returnway.Of(d.Ret).KeepsBatches || image.FeatureLevel(meta.FeatureMetadata) < meta.LevelLatest {
		return false
	}
	c := e.Record.CutoverCopy(topic)
	return c.IsHeld() && c.Operation == d.Ret.ID
}

func (d *Steps) withInSyncFollowers(parts []tasks.Part) []tasks.Part {
	image, all := d.Env.Node.Image(), slices.Clone(parts)
	for _, p := range parts {
		rec, _ := image.Partition(p.ID, p.Partition)
		live, _ := tasks.Followers(image, p)
		all = append(all, slices.DeleteFunc(live, func(f tasks.Part) bool { return !rec.InISR(*f.Follower) })...)
	}
	return all
}

// rollBack starts the mirror, and has it take over topics that exist here.
func (d *Steps) rollBack(ctx context.Context, failback Failback, topics []string) error {
	if len(topics) == 0 {
		return d.UpdateMirror(ctx, func(rec *meta.MirrorRecord) {
			if rec.Want == meta.WantStopped || rec.Want == meta.WantCreated {
				rec.Want, rec.StartID, rec.Cut = meta.WantRunning, d.Env.IDs.Fresh(), nil
			}
		})
	}
	request := status.FailbackRequest{PreviewRequest: status.PreviewRequest{Topics: topics, Rollback: true}, DryRun: true}
	preview, err := failback(ctx, d.Mirror.Name, request)
	if err == nil {
		request.Plan, request.DryRun = preview.Plan, false
		_, err = failback(ctx, d.Mirror.Name, request)
	}
	return err
}

// Failback makes local topics mirrors again.
type Failback func(ctx context.Context, mirror string, r status.FailbackRequest) (status.Preview, error)
