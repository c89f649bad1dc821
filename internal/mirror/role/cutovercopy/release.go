package cutovercopy

import (
	"context"
	"errors"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/setaside"
)

const (
	releaseInterval = time.Second
	// syncPatience is how long a group that the mirror cannot copy holds up the others, while the source responds. A
	// failover would otherwise go back to the cutover for as long as that lasts.
	syncPatience = 5 * time.Minute
)

// releaser is the state of Run.
type releaser struct {
	*Service
	// failingSince is, by mirror, when the sync of its groups began to fail.
	failingSince map[string]time.Time
	// pruned is the revision of each mirror's record when this node last looked for files that it does not name.
	pruned map[string]meta.Revision
}

// Run gives up the copies whose replacements exist, and deletes this node's files of them, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	if s.store == nil {
		return
	}
	r := releaser{Service: s, failingSince: map[string]time.Time{}, pruned: map[string]meta.Revision{}}
	for _, mirror := range s.store.Mirrors() {
		r.pruned[mirror] = -1
	}
	for host.Sleep(ctx, releaseInterval) {
		image := s.Env.Node.Image()
		controller, exists := image.Controller()
		for e := range image.Mirrors() {
			if len(e.Record.CutoverCopies) == 0 {
				continue
			}
			if _, isKnown := r.pruned[e.ID]; !isKnown {
				r.pruned[e.ID] = -1
			}
			if m := s.Mirror(e.ID); m != nil && exists && controller.Record.Broker == s.Env.Node.NodeID() {
				if err := r.release(ctx, m, e.Record); err != nil && ctx.Err() == nil {
					s.Env.Logger.Debug("cannot give up the cutover copies yet", "mirror", e.ID, "err", err)
				}
			}
		}
		r.prune()
	}
}

// release gives up a mirror's copies together, because a failover may have to take back topics that have caught up.
func (r *releaser) release(ctx context.Context, m *Mirror, rec *meta.MirrorRecord) error {
	isBusy := func(c *meta.CutoverCopy) bool { return rec.Writing() != nil && rec.Writing().ID == c.Operation }
	drop := func(c *meta.CutoverCopy) bool { return c.State != meta.CutoverSaving && !c.IsHeld() }
	image := r.Env.Node.Image()
	abandoned := copiesOf(image, rec.Name, func(c *meta.CutoverCopy) bool { return c.State == meta.CutoverSaving && !isBusy(c) })
	held := copiesOf(image, rec.Name, (*meta.CutoverCopy).IsHeld)
	if len(held) == 0 {
		return update(ctx, r.Env, rec.Name, abandoned, drop)
	}
	v := r.survey(ctx, m, held)
	idle := where(held, func(c *meta.CutoverCopy) bool { return !isBusy(c) })
	err := r.Env.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) { // a return that has ended early can have left a fork
		stillIdle := copiesOf(image, rec.Name, func(c *meta.CutoverCopy) bool { return c.IsHeld() && !isBusy(c) })
		return (&replacement{Service: r.Service, copies: stillIdle}).detach(image, listing{}), nil
	})
	if err != nil {
		return err
	}
	needless := slices.Concat(abandoned, v.having(idle, superseded), r.deletedAtKafka(ctx, m, v.having(idle, behind)))
	if len(needless) > 0 {
		return update(ctx, r.Env, rec.Name, needless, drop)
	}
	caught := v.having(held, caughtUp)
	if err := r.markCopied(ctx, m, where(caught, func(c *meta.CutoverCopy) bool { return c.State == meta.CutoverHeld })); err != nil {
		return err
	}
	if len(caught) < len(held) || len(idle) < len(held) {
		return v.fault
	}
	if back, err := r.heldBack(ctx, m, v, caught, nil); err != nil || len(back) > 0 {
		return err
	}
	return update(ctx, r.Env, rec.Name, held, drop)
}

// markCopied records that topics which have caught up also have their groups' positions.
func (r *releaser) markCopied(ctx context.Context, m *Mirror, copies []*meta.CutoverCopy) error {
	name := m.Link.Name
	if len(copies) == 0 {
		return nil
	}
	if err := m.SyncGroups(ctx); err != nil {
		_, silent := listTopics(ctx, m, []string{})
		if _, isFailing := r.failingSince[name]; !isFailing || silent != nil {
			r.failingSince[name] = clock.Now(ctx)
		}
		if clock.Since(ctx, r.failingSince[name]) < syncPatience {
			return err
		}
		r.Env.Logger.Warn("giving up the groups' positions of the cutover, although not all groups are mirrored",
			"mirror", name, "err", err)
	}
	delete(r.failingSince, name)
	return update(ctx, r.Env, name, copies, func(c *meta.CutoverCopy) bool {
		if c.State == meta.CutoverHeld {
			c.State = meta.CutoverCopied
		}
		return true
	})
}

func listTopics(ctx context.Context, m *Mirror, topics []string) (*source.Metadata, error) {
	client, err := m.Link.Source()
	if err != nil {
		return nil, err
	}
	return client.Metadata(ctx, topics)
}

// deletedAtKafka returns the copies whose topics Kafka has deleted before the mirror could create them.
func (r *releaser) deletedAtKafka(ctx context.Context, m *Mirror, copies []*meta.CutoverCopy) []*meta.CutoverCopy {
	image := r.Env.Node.Image()
	absent := where(copies, func(c *meta.CutoverCopy) bool {
		return len(partitionsOf(image, c)) == 0 && r.Env.Node.Now()-c.At > types.Millis(syncPatience.Milliseconds())
	})
	if len(absent) == 0 || m.Link.SourceLoss() != nil {
		return nil
	}
	listing, err := listTopics(ctx, m, namesOf(absent))
	return where(absent, func(c *meta.CutoverCopy) bool {
		return err == nil && slices.ContainsFunc(listing.Topics, func(t source.Topic) bool {
			return t.Name == c.Plan.Name && t.Code == source.CodeUnknownTopicOrPartition
		})
	})
}

// prune deletes this node's files that no mirror's record names.
func (r *releaser) prune() {
	for mirror, seen := range r.pruned {
		var revision meta.Revision
		if e, exists := r.Env.Node.Image().Mirror(mirror); exists {
			revision = e.ModRevision
		}
		if revision == seen {
			continue
		}
		isEmpty, err := r.pruneMirror(mirror)
		switch {
		case err != nil:
			r.Env.Logger.Warn("cannot remove the files of cutover copies; retrying", "mirror", mirror, "err", err)
		case isEmpty:
			delete(r.pruned, mirror)
		default:
			r.pruned[mirror] = revision
		}
	}
}

func (r *releaser) pruneMirror(mirror string) (isEmpty bool, err error) {
	stored := r.store.Keys(mirror) // first, so that the image knows of every copy
	image := r.Env.Node.Image()
	for range image.Faults() {
		return false, errors.New("some of the metadata cannot be read")
	}
	isNeeded := map[setaside.Key]bool{}
	copies := copiesOf(image, mirror, func(*meta.CutoverCopy) bool { return true })
	for _, c := range copies {
		isNeeded[keyOf(c)] = c.State != meta.CutoverTakenBack
	}
	unused := slices.DeleteFunc(stored, func(key setaside.Key) bool { return isNeeded[key] })
	if len(unused) > 0 {
		err = r.store.Remove(mirror, setaside.Filter{Keys: unused})
	}
	return len(copies) == 0, err
}
