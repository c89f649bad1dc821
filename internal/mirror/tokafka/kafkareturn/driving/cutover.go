package driving

import (
	"cmp"
	"context"
	"errors"

	"golang.org/x/sync/errgroup"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/deletions"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/mirror/txn/opentxns"
	"tidemark/internal/protocol/source"
)

// cutOver fences this cluster and moves the rest. Its final update makes Kafka the primary.
func (d *returnDriver) cutOver(ctx context.Context) error {
	if d.mustRepeatHandover() {
		return d.cancelCutover(ctx)
	}
	if _, err := d.Run(ctx, tasks.Fence, d.Parts); err != nil {
		return err
	}
	if err := halts.Await(ctx, func() error { return d.endTransactions(ctx) }); err != nil {
		return err
	}
	groups, err := d.drain(ctx)
	if err != nil {
		return err
	}
	offsets, err := d.way.Translate(ctx, groups.Translated(d.Ret))
	if err != nil {
		return err
	}
	released, err := d.release(ctx, offsets)
	if err != nil {
		return err
	}
	if !released.IsDone {
		return d.Update(ctx, released.Change)
	}
	if d.mustRepeatHandover() {
		return d.cancelCutover(ctx)
	}
	return d.Update(ctx, func(r *meta.Return) {
		writeback.Advance(r, writeback.PhaseDone)
		released.Change(r)
		d.recordUnfenced(r)
		r.Groups = len(groups.Moving)
		r.Deletions = deletions.StillDeleted(r.Deletions, d.Env.Node.Image(), offsets)
		d.recordLeftBehind(r, groups.Filtered)
		if r.HandoverAt == 0 {
			findings.Record(r, findings.MoveClients.About(groups.Names...))
		}
		if len(groups.Expiring) > 0 {
			findings.Record(r, d.expiryKind(groups.Expiring), findings.OffsetExpiry.Naming(groups.Expiring...)...)
		}
		if len(d.aborted) > 0 {
			findings.Record(r, findings.Aborted, "Transactions that were open at the fence were aborted: "+
				phrase.Names(d.aborted)+".")
		}
	})
}

// drain copies the rest of the logs, and returns the groups with their final offsets. Clients are waiting, so it checks
// Kafka's groups and fences its replaced producers during the copy.
func (d *returnDriver) drain(ctx context.Context) (tasks.GroupSet, error) {
	var atKafka []source.GroupListing
	var listing errgroup.Group
	listing.Go(func() (err error) {
		atKafka, err = tasks.ListGroups(ctx, d.Kafka)
		return err
	})
	listing.Go(func() error { return d.fenceReplaced(ctx) })
	err := d.way.Drain(ctx)
	if err := cmp.Or(err, listing.Wait()); err != nil {
		return tasks.GroupSet{}, err
	}
	groups, err := d.Leaders.LocalGroups(ctx, d.Mirror, tasks.TopicsOf(d.Parts))
	if err != nil {
		return groups, err
	}
	groups.AddKafkas(atKafka)
	return groups, groups.Idle()
}

// release gives Kafka the applications' grants, the groups' offsets and the quotas while the way proves that it has all records.
func (d *returnDriver) release(ctx context.Context, offsets []meta.RestoredOffset) (running.Advance, error) {
	var writing errgroup.Group
	writing.Go(func() error {
		if err := kafkaaccess.AddRemainingACLs(ctx, d.Kafka, d.Ret.ACLs); err != nil {
			return err
		}
		if err := running.CommitOffsets(ctx, d.Kafka, offsets); err != nil {
			return err
		}
		return kafkaaccess.SetQuotas(ctx, d.Kafka, d.Ret.Quotas) // before the drain, they could throttle the copy
	})
	released, err := d.way.Release(ctx)
	return released, cmp.Or(writing.Wait(), err)
}

// endTransactions aborts the open transactions on the fenced partitions, and fails until all are complete.
// Those of two-phase producers are only waited for.
func (d *returnDriver) endTransactions(ctx context.Context) error {
	request := peer.Request{Spare: d.twoPhaseNames()}
	for _, p := range d.Parts {
		request.Settle = append(request.Settle, p.TopicPartition)
	}
	settled, err := opentxns.Settle(ctx, d.Env.Node.Image(), d.Peers, request)
	d.aborted = append(d.aborted, settled.Aborted...)
	return cmp.Or(opentxns.Pending(&settled, 0), err)
}

// cancelCutover stores the decision to lift the fence. Unlike a halt, it lets the return continue afterwards.
// The previous release would misread that decision, so the return halts during an upgrade.
func (d *returnDriver) cancelCutover(ctx context.Context) error {
	if d.Env.Node.Image().FeatureLevel(meta.FeatureMetadata) < meta.LevelLatest {
		return halts.Errorf(meta.HaltTimeout, "a node has restarted or leaders have changed here during the cutover, "+
			"so producers must repeat the writes that had no response; repeat the command in a minute")
	}
	return d.Update(ctx, func(r *meta.Return) { r.FencedAt = 0 })
}

// reopen lets clients write here again after a cutover has failed.
func (d *returnDriver) reopen(ctx context.Context) error {
	if _, err := d.Run(ctx, tasks.Unfence, d.FencedParts()); err != nil {
		return err
	}
	if err := d.way.Halt(ctx); err != nil {
		return err
	}
	d.takeBackAccess(ctx)
	return d.Update(ctx, func(r *meta.Return) {
		writeback.Advance(r, writeback.CutoverFailed)
		r.FencedAt = 0
		running.CancelHandover(r)
	})
}

func (d *returnDriver) twoPhaseNames() *adoption.Names {
	settings, _ := mirrorconfig.SettingsOf(d.Env.Config.Mirror, d.Mirror.Settings) // invalid ones yield the node's
	return new(mirrorconfig.TransactionNames(settings))
}

// openTwoPhase names the transactions that a cutover would have to wait for with writes paused, before it
// has disturbed any client. It is nil if none is known; endTransactions has the last word.
func (d *returnDriver) openTwoPhase(ctx context.Context) error {
	if d.Ret.CopyOnly || d.Ret.HandoverAt > 0 {
		return nil
	}
	open := opentxns.OpenTwoPhase(ctx, d.Peers, d.Mirror.Name, tasks.TopicsOf(d.Parts))
	if len(open) == 0 {
		return nil
	}
	return errors.New(opentxns.SparedReason(open))
}

// shortStayMs is too short to bring offsets noticeably closer to their expiry at Kafka.
const shortStayMs = types.Millis(60 * 60_000)

// expiryKind asks the operator to hurry only if the groups have been away from Kafka for a while.
func (d *returnDriver) expiryKind(groups []string) note.Note {
	for _, t := range d.Ret.Topics {
		rec, _ := d.Env.Node.Image().Partition(t.ID, 0)
		if rec != nil && len(rec.Promotions) > 0 && d.Env.Node.Now()-rec.Promotions[len(rec.Promotions)-1].At > shortStayMs {
			return findings.StartAtOnce.About(groups...)
		}
	}
	return findings.Routine
}
