package mirror

import (
	"context"
	"fmt"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// Pause stops the copying; everything stays as it is and stays read-only.
func (m *Mirrors) Pause(ctx context.Context, name string) error {
	if err := m.env.Update(ctx, name, toPause); err != nil {
		return err
	}
	return m.partitionsTo(ctx, name, meta.WantPaused)
}

// Resume goes on after a pause, and tries again at once what has failed.
func (m *Mirrors) Resume(ctx context.Context, name string) error {
	if err := m.env.Update(ctx, name, toResume); err != nil {
		return err
	}
	return m.partitionsTo(ctx, name, meta.WantRunning)
}

// partitionsTo has the leaders of the mirror's partitions, wherever they are, pause or go on.
func (m *Mirrors) partitionsTo(ctx context.Context, name, want string) error {
	list, err := m.peers.Everywhere(ctx, peer.OpState, peer.Request{Mirror: name, Want: want}, peer.OperationTimeout)
	if err != nil {
		return fmt.Errorf("mirror %s is set to %s; some partitions have not changed yet and will follow automatically: %w", name, want, err)
	}
	for _, o := range list {
		if o.Reason != "" {
			return fmt.Errorf("mirror %s: %w: %s", name, status.ErrState, o.Sentence())
		}
	}
	return nil
}

// stateHere is pause and resume.
func (m *Mirrors) stateHere(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
	turn := core.Pause
	if p.Want == meta.WantRunning {
		turn = core.Resume
	}
	list, err := m.changeHere(ctx, p, func(rec *meta.PartitionRecord) (meta.PartitionRecord, error) {
		if !isUnturned(p.Want, rec) {
			return *rec, nil // a failed one that is to go on tries again, and leaves FAILED once its cause is gone
		}
		return turn(rec)
	})
	if r := m.run(p.Mirror); r != nil && p.Want == meta.WantRunning {
		r.copiers.RetryNow()
	}
	return list, err
}

// finishTurn has the partitions that are led here pause or go on as the mirror is to: the
// order may have found no leader, or its node may have ended in the middle, or a start
// may have ended after it. It is decided, so that whoever leads carries it out.
func (r *run) finishTurn(ctx context.Context) {
	for n := 1; ; n++ {
		p := peer.Request{Mirror: r.link.Name, Want: r.link.Record().Want}
		left := r.m.env.LedHere(r.m.env.Node.Image(), func(t *meta.Topic, e *meta.Partition) bool {
			return p.IsOf(t, e) && isUnturned(p.Want, e.Record)
		})
		if len(left) == 0 {
			return
		}
		if _, err := r.m.stateHere(ctx, p); err != nil {
			r.m.env.Logger.Warn("cannot pause or resume some of the mirror's partitions yet", "mirror", r.link.Name, "want", p.Want, "partitions", len(left), "err", err)
		}
		if !host.Sleep(ctx, r.link.Backoff(n)) {
			return
		}
	}
}

// isUnturned reports whether a mirrored partition has not paused, or not gone on, as its
// mirror wants. A start under way ends first, one way or the other (R25): its second look
// is still owed to the records that it closed the partition for.
func isUnturned(want string, rec *meta.PartitionRecord) bool {
	switch want {
	case meta.WantPaused:
		return rec.IsMirror() && rec.Mirror.State != meta.MirrorPaused && rec.Mirror.State != meta.MirrorStarting
	case meta.WantRunning:
		return rec.IsMirror() && rec.Mirror.State == meta.MirrorPaused
	}
	return false
}

// changeHere writes what change makes of each of the mirror's partitions led
// here; those that somebody else wrote meanwhile are tried again.
func (m *Mirrors) changeHere(ctx context.Context, p peer.Request, change func(*meta.PartitionRecord) (meta.PartitionRecord, error)) ([]peer.Outcome, error) {
	var done []peer.Outcome
	for try := 1; ; try++ {
		image := m.env.Node.Image()
		done = done[:0]
		var changes []*host.Awaited
		for _, l := range m.env.LedHere(image, p.IsOf) {
			rec, rev := image.Partition(l.ID.Topic, l.ID.Number)
			next, err := change(rec)
			if err != nil {
				done = append(done, peer.RefusedOutcome(l.Name, err))
				continue
			}
			done = append(done, peer.Outcome{TopicPartition: l.Name})
			if string(next.Encode()) != string(rec.Encode()) {
				changes = append(changes, host.NewAwaited(l.ID, rev, next))
			}
		}
		refused, err := m.env.WriteAll(ctx, changes)
		switch {
		case err != nil:
			return nil, err
		case refused == 0:
			return done, nil
		case try == host.CommitTries:
			return nil, fmt.Errorf("mirror %s: cannot update the metadata of %d partitions; try again", p.Mirror, refused)
		}
	}
}
