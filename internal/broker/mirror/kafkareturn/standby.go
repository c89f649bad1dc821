package kafkareturn

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/verdict"
	"tidemark/internal/log"
	"tidemark/internal/vault"
)

// becomeStandby mirrors Kafka again. A topic that Kafka kept is truncated to its failover point;
// any other goes to the vault whole, and the mirror creates it afresh.
func (d *driver) becomeStandby(ctx context.Context) error {
	if d.anyWritable(d.ret) {
		return permanentf("a returned topic has become writable here again; abort the return with --force")
	}
	var kept, replaced []part
	for _, p := range d.fencedParts() {
		if d.ret.Topic(p.Topic).Recopy {
			replaced = append(replaced, p)
		} else {
			kept = append(kept, p)
		}
	}
	if err := d.rollBack(ctx, topicsOf(kept)); err != nil {
		return err
	}
	if _, err := d.run(ctx, taskArchive, replaced); err != nil {
		return err
	}
	for _, name := range topicsOf(replaced) {
		err := d.env.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
			e, ok := image.Mirror(d.rec.Name)
			if !ok || !sameReturn(e.Record.Return, d.ret) {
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
	err := propagated(ctx, func() error {
		if left := d.fencedParts(); len(left) > 0 {
			return fmt.Errorf("not mirrored yet; check that the mirror's user can read %s", verdict.Names(topicsOf(left)))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return d.updateMirror(ctx, func(rec *meta.MirrorRecord) {
		rec.Return.Phase = meta.ReturnDone
		if left, _, _ := returnable(d.env.Node.Image(), rec); len(left) > 0 {
			rec.Return.Notes = append(rec.Return.Notes, "These topics were not returned and are still writable here: "+verdict.Names(left)+".")
		}
	})
}

// rollBack starts the mirror, and has it take over topics that exist here.
func (d *driver) rollBack(ctx context.Context, topics []string) error {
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

func (svc *Service) anyWritable(ret *meta.Return) bool {
	image := svc.env.Node.Image()
	return slices.ContainsFunc(ret.Topics, func(t meta.ReturnTopic) bool {
		for p := range image.PartitionsOf(t.ID) {
			if p.Record != nil && p.Record.Writable {
				return true
			}
		}
		return false
	})
}

// vaultMarks records returned vault entries as replayed into Kafka's topic, so that
// `vault replay` does not write them twice. Replicas add such entries whenever they catch up.
type vaultMarks struct{ seen vault.Usage }

func (m *vaultMarks) update(env *host.Env) {
	usage := env.Archive.Usage()
	if usage == m.seen {
		return
	}
	entries, err := env.Vault.List()
	for mirror := range env.Node.Image().Mirrors() {
		ret := mirror.Record.Return
		for _, e := range entries {
			if t := ret.Topic(e.Topic); err == nil && t != nil && wasReturned(e, ret, t) {
				err = env.Archive.NoteReplay(e.ID, vault.Replay{Topic: e.Topic, TopicID: t.KafkaID, Partition: e.Partition, Records: e.Records, At: ret.OpenedAt})
			}
		}
	}
	if m.seen = usage; err != nil {
		env.Logger.Warn("cannot mark vault entries as returned to Kafka", "err", err)
	}
}

func wasReturned(e vault.Entry, ret *meta.Return, t *meta.ReturnTopic) bool {
	if !ret.Committed() || e.TopicID != t.ID || e.At < ret.StartedAt || len(e.Replays) > 0 || e.Partition < 0 || int(e.Partition) >= len(t.Partitions) {
		return false
	}
	p := t.Partitions[e.Partition]
	return (e.Cause == log.CauseTimeline || e.Cause == vault.CauseReturned) && e.To == p.Verified-p.Map.Shift()
}
