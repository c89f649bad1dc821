package cutovercopy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
)

const (
	// patience outlasts the replacement of a controller, a leader or a coordinator.
	patience    = 30 * time.Second
	retryPause  = 250 * time.Millisecond
	syncTimeout = 2 * time.Second
)

// Scope is the part of a mirror that fails over.
type Scope struct {
	Mirror string
	// Topics is empty for the whole mirror.
	Topics []string
	// AtLogEnds is set if the operator accepts partly committed transactions.
	AtLogEnds bool
	// SkipsGroups is set if the operator leaves groups ahead of their output.
	SkipsGroups bool
}

// retry repeats a step until it succeeds, or the elections that may be in its way have had their time.
func (s *Service) retry(ctx context.Context, step func() error) error {
	until := clock.Now(ctx).Add(host.ForSize(s.Env.Node.Image(), patience))
	for {
		err := step()
		if err == nil || clock.Now(ctx).After(until) || !host.Sleep(ctx, retryPause) {
			return err
		}
	}
}

// TakeBack prepares a failover. It ends a return that has passed its cutover, and replaces each selected topic that the
// mirror has not copied back with its cutover copy. That topic is then failed over. A repeated call finishes the work.
// accept can reject the failover before any topic changes.
func (s *Service) TakeBack(ctx context.Context, scope Scope, accept func(Impact) error) ([]note.Note, error) {
	if e, exists := s.Env.Node.Image().Mirror(scope.Mirror); exists && endsReturn(e.Record, scope) { // that cannot be undone either
		_, impact, _, err := s.Preview(ctx, scope)
		if err != nil {
			return nil, cannotTakeBack(scope, err)
		}
		if len(impact.Pending) > 0 {
			if err := accept(impact); err != nil {
				return nil, err
			}
		}
	}
	notes, err := s.endReturn(ctx, scope)
	if err != nil || len(s.selected(scope, isPending)) == 0 {
		return notes, err
	}
	m := host.AwaitRun(ctx, s.Mirror, scope.Mirror)
	if m == nil {
		return nil, fmt.Errorf("mirror %s is not running on this node yet: %w; try again", scope.Mirror, status.ErrState)
	}
	d, err := s.decide(ctx, m, scope)
	if err == nil && len(d.Pending) > 0 {
		if err := accept(d.Impact); err != nil {
			return nil, err
		}
	}
	if err == nil {
		err = s.retry(ctx, func() error { return s.reopen(ctx, d.unavailable) })
	}
	if err == nil {
		err = update(ctx, s.Env, scope.Mirror, d.back, func(c *meta.CutoverCopy) bool {
			c.State = meta.CutoverTakingBack
			return true
		})
	}
	if err == nil && len(d.unsynced) > 0 {
		err = s.retry(ctx, func() error {
			_, err := s.commitPositions(ctx, scope.Mirror, s.list(ctx, scope.Mirror, d.unsynced).positions(d.unsynced, true), true)
			return err
		})
	}
	r := replacement{Service: s, mirror: m, successors: map[string]successor{}, newer: map[string]int64{}}
	r.newPositions, r.skips = d.newPositions, scope.SkipsGroups
	r.copies = s.selected(scope, func(c *meta.CutoverCopy) bool { return c.State == meta.CutoverTakingBack })
	if err == nil && len(r.copies) > 0 {
		err = s.retry(ctx, func() error { return r.run(ctx) })
	}
	if err != nil {
		return nil, cannotTakeBack(scope, err)
	}
	return slices.Concat(notes, describeTaken(r.copies, "were"), r.findings(), describeNew(d.Unknown, r.skips), d.findings()), nil
}

func cannotTakeBack(scope Scope, cause error) error {
	return fmt.Errorf("mirror %s: cannot take back the topics that it has not copied from Kafka again: %w: %w; "+
		"fix that and repeat the command, or select other topics with --topic", scope.Mirror, cause, status.ErrState)
}

// reopen lifts the return's fence from topics that cannot go back to their cutover.
func (s *Service) reopen(ctx context.Context, copies []*meta.CutoverCopy) error {
	var changes []*host.Awaited
	for _, c := range copies {
		for _, p := range partitionsOf(s.Env.Node.Image(), c) {
			if !isFenced(p) {
				continue
			}
			next, err := core.Reopen(p.Record, p.Record.Fence.StartID)
			if err != nil {
				return err
			}
			changes = append(changes, host.NewAwaited(p.ID, p.ModRevision, next))
		}
	}
	rejected, err := s.Env.WriteAll(ctx, changes)
	if err == nil && rejected > 0 {
		err = fmt.Errorf("the metadata of %d partitions changed concurrently", rejected)
	}
	return err
}

// Preview returns the topics that TakeBack would replace, and says what it would do.
func (s *Service) Preview(ctx context.Context, scope Scope) (topics []string, impact Impact, notes []note.Note, err error) {
	if e, exists := s.Env.Node.Image().Mirror(scope.Mirror); exists && endsReturn(e.Record, scope) {
		notes = note.Warning.Of("return-ended").For("The failover ends the return to Kafka, which has passed its cutover.")
	}
	m := s.Mirror(scope.Mirror)
	if m == nil || len(s.selected(scope, isPending)) == 0 {
		return nil, impact, notes, nil
	}
	d, err := s.decide(ctx, m, scope)
	back := s.selected(scope, func(c *meta.CutoverCopy) bool {
		return c.State == meta.CutoverTakingBack || slices.Contains(namesOf(d.back), c.Plan.Name)
	})
	return namesOf(back), d.Impact, slices.Concat(notes, describeTaken(back, "would be"), d.findings()), err
}

func isPending(c *meta.CutoverCopy) bool { return c.IsHeld() || c.State == meta.CutoverTakingBack }

func (s *Service) selected(scope Scope, fits func(*meta.CutoverCopy) bool) []*meta.CutoverCopy {
	return copiesOf(s.Env.Node.Image(), scope.Mirror, func(c *meta.CutoverCopy) bool {
		return host.Selects(scope.Topics, c.Plan.Name) && fits(c)
	})
}

// endsReturn reports whether a failover takes the topics of a return that has made Kafka their primary.
func endsReturn(rec *meta.MirrorRecord, scope Scope) bool {
	ret := rec.Return
	isReturned := func(topic string) bool { return ret.Topic(topic) != nil }
	return ret.Active() && (ret.Committed() || ret.Force) && (len(scope.Topics) == 0 || slices.ContainsFunc(scope.Topics, isReturned))
}

// endReturn aborts such a return by force, which lifts the fence from the topics that are still in place.
func (s *Service) endReturn(ctx context.Context, scope Scope) ([]note.Note, error) {
	isDue := func() bool {
		e, exists := s.Env.Node.Image().Mirror(scope.Mirror)
		return exists && endsReturn(e.Record, scope)
	}
	if !isDue() {
		return nil, nil
	}
	err := s.Env.Update(ctx, scope.Mirror, func(rec *meta.MirrorRecord) error {
		if !endsReturn(rec, scope) {
			return nil
		}
		isLeftOut := func(t meta.ReturnTopic) bool { return !host.Selects(scope.Topics, t.Name) }
		if slices.ContainsFunc(rec.Return.Topics, isLeftOut) {
			return fmt.Errorf("mirror %s is finishing a return to Kafka, whose topics can only fail over together: %w; "+
				"repeat the command without --topic", rec.Name, status.ErrState)
		}
		rec.Return = rec.Return.Clone()
		return writeback.RequestAbort(rec.Return, true)
	})
	if err != nil {
		return nil, err
	}
	err = s.retry(ctx, func() error {
		if isDue() {
			return fmt.Errorf("mirror %s: its return to Kafka has not ended yet: %w; see `tidemark mirror return %[1]s --status`, "+
				"and repeat the command", scope.Mirror, status.ErrState)
		}
		return nil
	})
	return note.Warning.Of("return-ended").For("The failover has ended the return to Kafka, which had passed its cutover. " +
		"Records that Kafka has accepted since then are its tail, which the next return handles."), err
}

// decision divides the copies that a failover needs.
type decision struct {
	Impact
	back         []*meta.CutoverCopy
	newPositions []newPosition
	// unsynced have been mirrored, but perhaps not their groups' positions.
	unsynced []*meta.CutoverCopy
	// unavailable have a partition that no running node has, or whose mirror has no leader.
	unavailable []*meta.CutoverCopy
}

var errNoLeader = errors.New("a partition has no leader")

func (s *Service) decide(ctx context.Context, m *Mirror, scope Scope) (d decision, err error) {
	held := s.selected(scope, (*meta.CutoverCopy).IsHeld)
	var v survey
	_ = s.retry(ctx, func() error { // the result names what is still unknown then
		v = s.survey(ctx, m, held)
		if len(v.having(held, unknown)) > 0 {
			return errNoLeader
		}
		return nil
	})
	isUnsynced := func(c *meta.CutoverCopy) bool { return c.State == meta.CutoverHeld }
	lacksPositions := func(c *meta.CutoverCopy) bool { return isUnsynced(c) && c.Plan.Renumber } // no map translates them
	caught := v.having(held, caughtUp)
	if slices.ContainsFunc(caught, lacksPositions) && syncsGroups(ctx, m) {
		lacksPositions = func(*meta.CutoverCopy) bool { return false }
	}
	late := slices.Concat(v.having(held, behind), where(caught, lacksPositions))
	begun := s.selected(scope, func(c *meta.CutoverCopy) bool { return c.State == meta.CutoverTakingBack })
	if !scope.AtLogEnds {
		linked, err := s.heldBack(ctx, m, v, slices.DeleteFunc(slices.Clone(caught), lacksPositions), slices.Concat(late, begun))
		if err != nil {
			return d, err
		}
		late = append(late, linked...)
	}
	late = where(held, func(c *meta.CutoverCopy) bool { return slices.Contains(late, c) }) // by name
	d.unsynced = where(caught, func(c *meta.CutoverCopy) bool { return isUnsynced(c) && !c.Plan.Renumber && !slices.Contains(late, c) })
	var stored listing
	var listed []*meta.CutoverCopy
	if len(late)+len(begun) > 0 {
		listed = s.selected(Scope{Mirror: scope.Mirror}, isPending)
	}
	isUnlisted := func(c *meta.CutoverCopy) bool { return stored.topics[c.Plan.Name] == nil }
	_ = s.retry(ctx, func() error { // likewise
		stored = s.list(ctx, scope.Mirror, listed)
		if len(where(late, stored.isComplete)) < len(late) || slices.ContainsFunc(begun, isUnlisted) {
			return stored.fault
		}
		return nil
	})
	if missing := where(begun, isUnlisted); len(missing) > 0 { // all their groups would count as new
		return d, errors.Join(fmt.Errorf("no running node has all partitions of %s", phrase.Names(namesOf(missing))), stored.fault)
	}
	d.back = where(late, stored.isComplete)
	d.unavailable = where(late, func(c *meta.CutoverCopy) bool { return !stored.isComplete(c) })
	d.unavailable = append(d.unavailable, v.having(held, unknown)...)
	pending := slices.Concat(d.back, begun)
	slices.SortFunc(pending, func(a, b *meta.CutoverCopy) int { return strings.Compare(a.Plan.Name, b.Plan.Name) })
	d.newPositions = s.newPositions(ctx, scope.Mirror, pending, stored)
	d.Impact = impactOf(m, v, pending, d.newPositions, listed, stored)
	return d, ctx.Err()
}

// syncsGroups reports whether the source still supplies the groups' positions.
func syncsGroups(ctx context.Context, m *Mirror) bool {
	ctx, cancel := clock.WithTimeout(ctx, syncTimeout)
	defer cancel()
	return m.SyncGroups(ctx) == nil
}

func (d decision) findings() []note.Note {
	if len(d.unavailable) == 0 {
		return nil
	}
	return note.Loss.Of("cutover-unavailable").For("These topics may lack records that this cluster had before the return, " +
		"because nodes with their replicas are down or have lost them: " + phrase.Names(namesOf(d.unavailable)) +
		". Kafka has those records, and the status names any vault entries with them.")
}

func describeTaken(copies []*meta.CutoverCopy, verb string) []note.Note {
	if len(copies) == 0 {
		return nil
	}
	notes := note.Warning.Of("cutover-copies").For(fmt.Sprintf("The mirror has not copied everything back from Kafka, so these "+
		"topics and their groups' positions %s restored as they were at the cutover: %s. What Kafka has accepted since then is its "+
		"tail, which the next return handles. The vault keeps the part that was mirrored.", verb, phrase.Names(namesOf(copies))))
	if moved := where(copies, hasOtherOffsets); len(moved) > 0 {
		notes = append(notes, note.Warning.Of("cutover-offsets").For("Their offsets are this cluster's again, and differ from Kafka's: "+
			phrase.Names(namesOf(moved))+". Restart their consumers, and reset offsets that are stored outside Kafka.")...)
	}
	return notes
}

func hasOtherOffsets(c *meta.CutoverCopy) bool {
	return c.Plan.Renumber || slices.ContainsFunc(c.Plan.Partitions, func(p meta.ReturnPartition) bool { return p.Map.Shift() != 0 })
}
