package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// readBytes is how much of a log is read at a time.
const readBytes = 1 << 20

// cursor is how far a chain has followed one open log.
type cursor struct {
	log      *log.Log
	edits    log.Edits
	position catalog.Position
	chain    *catalog.Chain
	// run is the id of the run that this cursor may extend.
	run int64
	// followed is set once the chain has reached this log's high watermark.
	followed bool
	// broken means that the chain cannot continue, and the log needs a base.
	broken bool
	// since is when the node began to follow the log.
	since types.Millis
}

// sighted is a led partition at the round's time.
type sighted struct {
	Led
	view      log.View
	edits     log.Edits
	unchecked bool
}

// round is the work for one manifest. It changes nothing in the uploader, so a failed one is simply dropped.
type round struct {
	u     *Uploader
	time  types.Millis
	order catalog.Order
	led   []sighted
	packs *packWriter
	// deadline ends the reading, so that a backlog does not hold up the manifest.
	deadline types.Millis
	buffer   []byte

	state          catalog.State
	cursors, bases map[catalog.PartitionID]cursor
	// busy are the compacted logs whose bases this round has worked on, and not finished.
	busy           []*log.Log
	reached        types.Millis
	pending        int
	skipped, bytes int64
	skippedIn      []string
	// fault is the first error of a single partition.
	fault error
}

func (u *Uploader) newRound(ctx context.Context, state catalog.State, seen Observation) *round {
	r := &round{u: u, state: state, cursors: map[catalog.PartitionID]cursor{}, bases: map[catalog.PartitionID]cursor{}}
	for _, led := range seen.Led {
		p := sighted{Led: led}
		if led.Log != nil {
			p.unchecked = led.Log.Unchecked() || led.Log.Damage() != nil
			p.view, p.edits = led.Log.ViewAndEdits()
		}
		r.led = append(r.led, p)
	}
	r.time = u.o.Now() // last, so that the state has nothing from after its time
	r.order, r.reached, r.deadline = catalog.NextOrder(r.time, u.seen), r.time, r.time+u.o.IntervalMs
	u.seen = r.order
	r.packs = newPackWriter(ctx, u.o.Bucket, u.o.Archive+"/", u.o.PackBytes, func(n int) string { return catalog.PackName(r.order, u.o.Stream, n) })
	return r
}

// run extends the chains, and spends the remaining time on bases.
func (r *round) run(seen Observation) ([]catalog.Pack, error) {
	r.recordMetadata(seen)
	var due []*sighted
	for i := range r.led {
		if p := &r.led[i]; p.Log != nil && r.follow(p) {
			due = append(due, p)
		}
	}
	r.uploadBases(due)
	r.recordPositions()
	packs, err := r.packs.finish()
	r.bytes, r.packs, r.buffer = r.packs.bytes, nil, nil
	return packs, err
}

func (r *round) recordMetadata(seen Observation) {
	s := &r.state
	s.Cluster, s.Topics = seen.Cluster, seen.Topics
	s.GroupsChanged = seen.GroupsChanged
	s.SetPoints(seen.Points)
	maps.DeleteFunc(s.Positions, func(id catalog.PartitionID, _ *catalog.Position) bool { return s.Topics[id.Topic] == nil })
	maps.DeleteFunc(s.Chains, func(id catalog.PartitionID, _ *catalog.Chain) bool { return s.Topics[id.Topic] == nil })
	maps.DeleteFunc(s.Groups, func(_ string, g *catalog.Group) bool {
		_, served := seen.Groups[g.Coordinator]
		return served || s.Coordinators[g.Coordinator] == nil
	})
	for number, c := range s.Coordinators {
		s.Coordinators[number] = &catalog.Coordinator{AsOf: cmp.Or(c.AsOf, r.u.last.Time)}
	}
	for number, groups := range seen.Groups {
		s.Coordinators[number] = &catalog.Coordinator{}
		for name, offsets := range groups {
			s.Groups[name] = &catalog.Group{Coordinator: number, Offsets: offsets, HasMembers: seen.HasMembers[name]}
		}
	}
}

// follow extends a partition's chain, and reports whether its log needs a base.
func (r *round) follow(p *sighted) bool {
	c := r.resume(p)
	if !c.broken {
		var err error
		c, err = r.copy(p, c, false)
		c.broken = errors.Is(err, errCompacted)
		r.note(p, err)
	}
	r.cursors[p.ID] = c
	return c.broken || c.chain.IsDue(r.time, r.u.o.RefreshMs) || catalog.IsBloated(c.position.Bytes, p.view.Size)
}

// resume returns the cursor at which a partition's upload continues.
func (r *round) resume(p *sighted) cursor {
	c, known := r.u.cursors[p.ID]
	at, sameLog := r.state.Positions[p.ID], known && c.log == p.Log
	fresh := cursor{log: p.Log, edits: p.edits, since: cmp.Or(c.since, r.time), broken: true}
	switch {
	case at == nil || sameLog && (c.broken || c.edits.Replacements != p.edits.Replacements):
		return fresh
	case p.view.LogStart < at.Start, r.u.isLost(p.ID, r.state.Chains[p.ID]): // the log has records that the bucket lacks
		return fresh
	case sameLog && c.edits.Truncations == p.edits.Truncations:
		r.countSkipped(p, c.position.End)
		return c
	}
	tail, err := p.Log.Tail(at.Tail.Next)
	r.note(p, err)
	end, ok := catalog.Resume(*at, catalog.Log{
		Start: p.view.LogStart, End: p.view.LogEnd, Epochs: p.view.History, Timelines: p.Timelines, Tail: tail,
		Compacted: p.Compact || p.edits.Rewritten > 0, Unchecked: p.unchecked, Truncated: sameLog,
	})
	if !ok || err != nil {
		return fresh
	}
	if !sameLog { // a log that was restarted at a higher offset never had those in between
		r.countSkipped(p, at.End)
	}
	fresh.position, fresh.chain, fresh.broken = *at, r.state.Chains[p.ID].Within(at.Start, end), false
	if end < at.End {
		fresh.position.End, fresh.position.Tail.Next, fresh.position.Tail.CRC = end, 0, 0
	}
	return fresh
}

// countSkipped counts the offsets between the archive's end and the log start.
func (r *round) countSkipped(p *sighted, end types.Offset) {
	if p.view.LogStart > end {
		r.skipped, r.skippedIn = r.skipped+int64(p.view.LogStart-end), append(r.skippedIn, p.Name.String())
	}
}

var (
	// errCompacted means that a chain cannot continue, because compaction has removed records that it needs.
	errCompacted = errors.New("the log was compacted")
	// errMoved means that the log has changed since the round's time. The next round deals with that.
	errMoved = errors.New("the log has changed")
)

func (r *round) note(p *sighted, err error) {
	expected := errors.Is(err, errCompacted) || errors.Is(err, errMoved) || errors.Is(err, log.ErrOutOfRange) || errors.Is(err, log.ErrClosed)
	if err != nil && !expected && r.fault == nil {
		r.fault = fmt.Errorf("cannot archive %s: %w", p.Name, err)
	}
}

// copy moves a cursor towards the high watermark. It reads at least once, so that no partition's
// backlog holds up the others. The cursor is valid also with an error.
func (r *round) copy(p *sighted, c cursor, isBase bool) (_ cursor, err error) {
	at := &c.position
	at.Start = max(at.Start, p.view.LogStart)
	at.End = max(at.End, at.Start)
	c.chain = c.chain.Within(at.Start, at.End)
	for more := true; more && err == nil && at.End < p.view.HighWatermark; more = r.u.o.Now() < r.deadline {
		err = r.copyOnce(p, &c, isBase)
	}
	at.Unchecked, at.Source = p.unchecked, p.Source
	if !p.Compact || at.Start == at.End { // otherwise the chain also has what compaction has removed since
		at.Bytes = p.view.Size
	}
	c.followed = c.followed || at.End >= p.view.HighWatermark
	return c, err
}

func (r *round) copyOnce(p *sighted, c *cursor, isBase bool) error {
	if err := r.packs.ctx.Err(); err != nil {
		return err
	}
	from := c.position.End
	batches, err := r.read(p, from)
	_, edits := p.Log.ViewAndEdits()
	switch {
	case edits.Truncations != c.edits.Truncations || edits.Replacements != c.edits.Replacements:
		return errMoved
	case err != nil:
		return err
	}
	next, gaps := advance(c.position, batches, p)
	switch {
	case isBase && edits.Compactions != c.edits.Compactions:
		return errCompacted // a base must be one version of the log
	case !isBase && gaps && catalog.MayMissTombstone(from, edits.Rewritten, c.followed):
		return errCompacted
	}
	if !c.chain.Extends(r.u.o.Stream, c.run, r.time, r.u.o.RefreshMs) {
		r.u.runs++
		c.run = r.u.runs
		c.chain = c.chain.With(catalog.Run{Stream: r.u.o.Stream, ID: c.run, From: from, Order: r.order, At: r.time})
	}
	c.position = next
	c.position.Bytes += int64(len(batches))
	r.packs.add(catalog.Extent{Partition: p.ID, Run: c.run, From: from, To: next.End}, batches)
	return nil
}

func (r *round) read(p *sighted, from types.Offset) ([]byte, error) {
	var err error
	r.buffer, err = logread.ReadIntact(p.Log, r.buffer, from, p.view.HighWatermark, min(readBytes, r.u.o.PackBytes))
	return r.buffer, err
}

// advance returns the position after the batches that follow one.
// gaps says that they leave out an offset.
func advance(at catalog.Position, batches []byte, p *sighted) (_ catalog.Position, gaps bool) {
	if len(batches) == 0 {
		at.End = p.view.HighWatermark
		return at, true
	}
	for it := batch.Iterate(batches); it.Next(); {
		h := &it.Header
		gaps = gaps || h.BaseOffset > at.End || h.RecordsCount <= h.LastOffsetDelta
		at.End = h.NextOffset()
		at.Transactional = at.Transactional || h.IsTransactional() && !h.IsControl() // a return fills empty offsets with markers
		at.Tail = catalog.Tail{Epoch: h.PartitionLeaderEpoch, Next: at.End, CRC: h.CRC}
	}
	owner, _ := p.Timelines.Owner(at.Tail.Epoch)
	at.Tail.Timeline = owner.ID
	return at, gaps
}

// uploadBases works on the logs that are uploaded whole: first those without a usable chain, and the smallest first.
func (r *round) uploadBases(due []*sighted) {
	rank := func(p *sighted) int64 {
		if r.cursors[p.ID].broken {
			return p.view.Size - 1<<62
		}
		return p.view.Size
	}
	slices.SortStableFunc(due, func(a, b *sighted) int { return cmp.Compare(rank(a), rank(b)) })
	r.deadline = max(r.deadline, r.u.o.Now()+r.u.o.IntervalMs/4)
	for i, p := range due {
		c, begun := r.u.bases[p.ID]
		begun = begun && c.log == p.Log && c.edits == p.edits
		switch {
		case i > 0 && r.u.o.Now() >= r.deadline && begun:
			r.bases[p.ID] = c
		case i > 0 && r.u.o.Now() >= r.deadline:
		case begun:
			r.uploadBase(p, c)
		default:
			r.uploadBase(p, cursor{log: p.Log, edits: p.edits, chain: &catalog.Chain{}, position: catalog.Position{Tail: catalog.Tail{Epoch: types.NoLeaderEpoch}}})
		}
	}
}

func (r *round) uploadBase(p *sighted, c cursor) {
	if len(r.state.Points) > 0 {
		c.position.Cleaned = p.Log.Cleaned()
	}
	c, err := r.copy(p, c, true)
	r.note(p, err)
	if c.followed {
		r.cursors[p.ID] = c
		p.Log.PostponeCompaction(0)
		return
	}
	r.bases[p.ID] = c // the next round begins again if the log has been edited
	if p.Compact && (err == nil || errors.Is(err, errCompacted)) {
		r.busy = append(r.busy, p.Log)
	}
}

// postponeCompactions lets the unfinished bases see one version of their logs. It follows a stored
// manifest, so compaction resumes by itself when the bucket fails.
func (r *round) postponeCompactions() {
	for _, l := range r.busy {
		until := r.u.o.Now() + catalog.Tolerance(r.u.o.IntervalMs)
		if !r.u.o.HasRoom(l) {
			until = 0
		}
		l.PostponeCompaction(until)
	}
}

// recordPositions puts the cursors into the state, and dates the partitions that are not up to date.
func (r *round) recordPositions() {
	current := map[catalog.PartitionID]bool{}
	for _, p := range r.led {
		c, served := r.cursors[p.ID]
		old := r.state.Positions[p.ID]
		asOf := cmp.Or(c.since, r.u.Status().Reached, r.time)
		if old != nil {
			asOf = cmp.Or(old.AsOf, r.u.last.Time)
		}
		switch {
		case !served:
		case c.broken:
			r.pending++
		default:
			at := c.position
			at.AsOf = asOf
			if at.End >= p.view.HighWatermark {
				at.AsOf, asOf = 0, r.time
			}
			if old == nil || *old != at {
				r.state.Positions[p.ID] = &at
			}
			r.state.Chains[p.ID], current[p.ID] = c.chain, true
		}
		r.reached = min(r.reached, asOf)
	}
	for id, at := range r.state.Positions {
		if !current[id] {
			r.state.Positions[id] = frozen(at, r.u.last.Time)
		}
	}
}
