package driving

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// becomeStandby mirrors Kafka again. A topic that Kafka kept is truncated to its failover point;
// any other goes to the vault whole, and the mirror creates it afresh.
func (d *returnDriver) becomeStandby(ctx context.Context) error {
	if localstate.AnyWritable(d.env.Node.Image(), d.ret) {
		return halts.Outdatedf("a returned topic has become writable here again; abort the return with --force")
	}
	if err := d.followAccess(ctx); err != nil {
		return err
	}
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
	err := halts.Await(ctx, func() error {
		if left := d.fencedParts(); len(left) > 0 {
			return fmt.Errorf("not mirrored yet; check that the mirror's user can read %s", phrase.Names(tasks.TopicsOf(left)))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return d.updateMirror(ctx, func(rec *meta.MirrorRecord) {
		writeback.Advance(rec.Return, writeback.PhaseDone)
		if left, _, _ := localstate.Returnable(d.env.Node.Image(), rec); len(left) > 0 {
			rec.Return.Notes = append(rec.Return.Notes, "These topics were not returned and are still writable here: "+phrase.Names(left)+".")
		}
	})
}

func (d *returnDriver) withInSyncFollowers(parts []tasks.Part) []tasks.Part {
	image, all := d.env.Node.Image(), slices.Clone(parts)
	for _, p := range parts {
		rec, _ := image.Partition(p.ID, p.Partition)
		live, _ := tasks.Followers(image, p)
		all = append(all, slices.DeleteFunc(live, func(f tasks.Part) bool { return !rec.InISR(*f.Follower) })...)
	}
	return all
}

// rollBack starts the mirror, and has it take over topics that exist here.
func (d *returnDriver) rollBack(ctx context.Context, topics []string) error {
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
