package driving

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// Rejoin truncates a topic that Kafka has kept to its failover point. Any other goes to the vault whole, and the mirror
// creates it afresh.
func (d *clientReturn) Rejoin(ctx context.Context) error {
	var kept, replaced []tasks.Part
	for _, p := range d.fencedParts() {
		if d.ret.Topic(p.Topic).Recopy {
			replaced = append(replaced, p)
		} else {
			kept = append(kept, p)
		}
	}
	if err := d.rollBack(ctx, tasks.TopicsOf(kept)); err != nil {
		return err
	}
	if _, err := d.run(ctx, tasks.Archive, d.withInSyncFollowers(replaced)); err != nil {
		return err
	}
	for _, name := range tasks.TopicsOf(replaced) {
		err := d.env.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
			e, ok := image.Mirror(d.rec.Name)
			if !ok || !d.isCurrent(e.Record.Return) {
				return nil, fmt.Errorf("the return changed before topic %s was replaced", name)
			}
			plan, err := control.DeleteTopic(image, d.ret.Topic(name).ID, d.env.Node.Me())
			plan.If = append(plan.If, meta.ModRevisionIs(image.Keys().Mirror(e.ID), e.ModRevision))
			return []meta.Plan{plan}, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *clientReturn) withInSyncFollowers(parts []tasks.Part) []tasks.Part {
	image, all := d.env.Node.Image(), slices.Clone(parts)
	for _, p := range parts {
		rec, _ := image.Partition(p.ID, p.Partition)
		live, _ := tasks.Followers(image, p)
		all = append(all, slices.DeleteFunc(live, func(f tasks.Part) bool { return !rec.InISR(*f.Follower) })...)
	}
	return all
}

// rollBack starts the mirror, and has it take over topics that exist here.
func (d *clientReturn) rollBack(ctx context.Context, topics []string) error {
	if len(topics) == 0 {
		return d.updateMirror(ctx, func(rec *meta.MirrorRecord) {
			if rec.Want == meta.WantStopped || rec.Want == meta.WantCreated {
				rec.Want, rec.StartID, rec.Cut = meta.WantRunning, d.env.IDs.Fresh(), nil
			}
		})
	}
	request := status.FailbackRequest{PreviewRequest: status.PreviewRequest{Topics: topics, Rollback: true}, DryRun: true}
	preview, err := d.failback(ctx, d.rec.Name, request)
	if err == nil {
		request.Plan, request.DryRun = preview.Plan, false
		_, err = d.failback(ctx, d.rec.Name, request)
	}
	return err
}

// Failback makes local topics mirrors again.
type Failback func(ctx context.Context, mirror string, r status.FailbackRequest) (status.Preview, error)
