package group

import (
	"maps"
	"slices"

	"tidemark/internal/base/assert"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// mirrorOffsets stores what a group has committed at the source, unless it has members here. An offset beyond the
// local log end would skip records after a failover, so the log end is stored until its records have arrived.
func (t *Table) mirrorOffsets(now types.Millis, ev MirrorOffsets, out *Effects) {
	fail := func(code errcode.Code) { out.reply(ev.Request, MirrorOffsetsResponse{Code: code}) }
	g := t.group(ev.Group)
	if g != nil && g.deleting {
		fail(errcode.CoordinatorNotAvailable)
		return
	}
	evicts := ev.Evict && g.hasConsumers() && len(ev.Offsets) > 0
	switch {
	case evicts && !g.canEvict():
		fail(errcode.RebalanceInProgress)
		return
	case evicts:
		t.evict(g, now, out)
	case g != nil && (!g.isEmpty() || len(g.pendingJoin) > 0) && !g.takesMirroredDespiteMembers(ev.Offsets):
		fail(errcode.NonEmptyGroup)
		return
	}
	results := make([]MirrorResult, len(ev.Offsets))
	var writes []offsetWrite
	for i, m := range ev.Offsets {
		tp := types.TopicPartition{Topic: m.Topic, Partition: m.Partition}
		switch {
		case evicts && g.hasOutputHere(tp, m.Offset):
			results[i] = MirrorSuperseded
		case m.Delete && (g == nil || g.offsets[tp] == nil):
			results[i] = MirrorUnchanged
		case m.Delete:
			results[i] = MirrorApplied
			writes = append(writes, offsetWrite{tp: tp})
		case g.committedSince(m.Promotion):
			results[i] = MirrorSuperseded
		case m.Offset < 0 || m.Offset > m.LogEnd:
			results[i] = MirrorPending
			if v := g.whileWaiting(tp, m, t.wall(now)); v != nil {
				writes = append(writes, offsetWrite{tp: tp, value: v})
			}
		case !evicts && t.holdsAlready(g, tp, m, now): // the response waits for an eviction to be durable
			results[i] = MirrorUnchanged
		default:
			// Invariant I-74 (GroupNotAhead): no mirrored offset is beyond the log end it was synced to.
			assert.That(m.Offset <= m.LogEnd, "I-74: group %q at %v would be set to %d beyond the log end %d", ev.Group, tp, m.Offset, m.LogEnd)
			results[i] = MirrorApplied
			writes = append(writes, offsetWrite{tp: tp, value: m.committed(t.wall(now))})
		}
	}
	if len(writes) == 0 {
		out.reply(ev.Request, MirrorOffsetsResponse{Results: results})
		return
	}
	g = t.open(ev.Group)
	t.endStreams(g, out) // the application runs at the source, where its topology may change
	g.noteReplaced(writes, now)
	writes = t.followMirroredType(g, writes, out)
	t.writeMirrored(g, writes, out, func(_ types.Millis, code errcode.Code, out *Effects) {
		if code != errcode.None {
			out.reply(ev.Request, MirrorOffsetsResponse{Code: offsetWriteFailed(code)})
			return
		}
		out.reply(ev.Request, MirrorOffsetsResponse{Results: results})
	})
}

func (m MirrorOffset) committed(at types.Millis) *Committed {
	return &Committed{
		TopicID: m.TopicID, Offset: m.Offset, LeaderEpoch: m.LeaderEpoch, Metadata: m.Metadata,
		CommittedAt: at, ExpiresAt: types.NoTimestamp,
	}
}

// replaced is an offset that a lower one of the source took the place of. Where a mirror
// follows another history, the source's offset often comes before the cut of the log:
// the cut then tells what the group has lost, though it finds nothing to lower.
type replaced struct {
	offset types.Offset
	until  types.Millis // when it is forgotten; 0: there is none
}

// replacedKept is how long a replaced offset waits for a cut to explain it, in ms: what a
// cut takes is kept in the vault first, and its coordinators may be away. Later
// ones have nothing to do with it: the group was taken back at the source.
const replacedKept types.Millis = 10 * 60_000

// noteReplaced keeps what mirrored offsets are about to take back.
func (g *group) noteReplaced(writes []offsetWrite, now types.Millis) {
	for _, w := range writes {
		o := g.offsets[w.tp]
		if o == nil || o.latest() == nil || w.value == nil {
			continue
		}
		was, above := o.latest().Offset, o.atMost(now)
		switch {
		case w.value.Offset >= above:
			o.before = replaced{} // the group is past it again
		case was == above:
			o.before = replaced{offset: was, until: now + replacedKept}
		}
	}
}

// atMost is the highest offset that the group had lately, as far as a cut may still have to tell of it.
func (o *offset) atMost(now types.Millis) types.Offset {
	at := types.NoOffset
	if v := o.latest(); v != nil {
		at = v.Offset
	}
	if now < o.before.until {
		at = max(at, o.before.offset)
	}
	return at
}

// holdsAlready reports whether the group has exactly this offset. It is written again after half of its
// retention, so that it stays for at least the other half once the source has dropped it.
func (t *Table) holdsAlready(g *group, tp types.TopicPartition, m MirrorOffset, now types.Millis) bool {
	if g == nil || g.offsets[tp] == nil {
		return false
	}
	v := g.offsets[tp].latest()
	return v != nil && v.Offset == m.Offset && v.LeaderEpoch == m.LeaderEpoch && v.Metadata == m.Metadata &&
		v.Awaited == 0 && v.Delivery == nil && v.IsShareStart() == (g.share != nil) &&
		t.wall(now)-v.CommittedAt < t.cfg.OffsetsRetention/2
}

// cutsWithOffsets selects the cuts of partitions on which a group has a committed or pending offset.
// A failover sends all its partitions to every table, so the others must cost little.
func (t *Table) cutsWithOffsets(cuts []Cut) (selected []Cut) {
	held := map[string]map[int32]bool{}
	add := func(tp types.TopicPartition) {
		if held[tp.Topic] == nil {
			held[tp.Topic] = map[int32]bool{}
		}
		held[tp.Topic][tp.Partition] = true
	}
	for _, g := range t.groups {
		for tp := range g.offsets {
			add(tp)
		}
		for _, list := range g.pending {
			for _, p := range list {
				add(p.tp)
			}
		}
	}
	var partitions map[int32]bool
	for i := range cuts {
		tp := cuts[i].TopicPartition
		if i == 0 || tp.Topic != cuts[i-1].TopicPartition.Topic {
			partitions = held[tp.Topic]
		}
		if partitions[tp.Partition] {
			selected = append(selected, cuts[i])
		}
	}
	return selected
}

// clamp sets every committed offset above a cut to the cut, members or not:
// the records that it stood for are gone from this log. The leader
// epoch goes with them: left in place, it would name the removed history.
func (t *Table) clamp(now types.Millis, ev Clamp, out *Effects) {
	ends := map[types.TopicPartition]types.Offset{}
	promoted := map[types.TopicPartition]Cut{}
	var truncated []types.TopicPartition
	for _, c := range t.cutsWithOffsets(ev.Cuts) {
		if c.EvictsReaders {
			truncated = append(truncated, c.TopicPartition)
		}
		if c.OwnSince != 0 {
			promoted[c.TopicPartition] = c
		}
		if end, ok := ends[c.TopicPartition]; !ok || c.Offset < end {
			ends[c.TopicPartition] = c.Offset
		}
	}
	answer := &clampAnswer{request: ev.Request, awaited: 1} // one for this walk
	for _, id := range slices.Sorted(maps.Keys(t.groups)) {
		g := t.groups[id]
		t.evictReaders(now, g, truncated, answer, out)
		t.clampGroup(now, g, ends, promoted, answer, out)
	}
	answer.awaited--
	answer.finish(errcode.None, out)
}

// clampAnswer gathers the outcome of the appends of one clamp.
type clampAnswer struct {
	request RequestID
	awaited int
	code    errcode.Code
	lowered []Lowered
}

func (a *clampAnswer) finish(code errcode.Code, out *Effects) {
	if code != errcode.None {
		a.code = offsetWriteFailed(code)
	}
	if a.awaited == 0 {
		out.reply(a.request, ClampResponse{Code: a.code, Lowered: a.lowered})
		a.request = NoRequest
	}
}

// committedSince reports whether the group, which may be nil, has committed on a promoted log.
func (g *group) committedSince(c Cut) bool {
	if g == nil || c.OwnSince == 0 || g.offsets[c.TopicPartition] == nil {
		return false
	}
	v := g.offsets[c.TopicPartition].latest()
	return v != nil && v.Awaited == 0 && (v.CommittedAt >= c.OwnSince || v.LeaderEpoch >= c.OwnEpoch)
}

// resumedAfter reports whether all that the group holds beyond a promotion was committed after
// it. That includes open transactions, because a mirror writes none.
func (g *group) resumedAfter(c Cut) bool {
	o := g.offsets[c.TopicPartition]
	if c.OwnSince == 0 || o == nil {
		return c.OwnSince != 0
	}
	if v := o.latest(); v != nil && (v.CommittedAt >= c.OwnSince || v.LeaderEpoch >= c.OwnEpoch) {
		return true
	}
	return o.high <= c.Offset
}

func (t *Table) clampGroup(now types.Millis, g *group, ends map[types.TopicPartition]types.Offset, promoted map[types.TopicPartition]Cut, answer *clampAnswer, out *Effects) {
	tps := make([]types.TopicPartition, 0, len(g.offsets))
	pending := g.pendingAbove(ends)
	for tp, o := range g.offsets {
		if end, cut := ends[tp]; cut && (max(o.high, o.atMost(now)) > end || pending[tp] > end) {
			tps = append(tps, tp)
		}
	}
	for tp := range pending {
		if g.offsets[tp] == nil {
			tps = append(tps, tp)
		}
	}
	tps = slices.DeleteFunc(tps, func(tp types.TopicPartition) bool { return g.resumedAfter(promoted[tp]) })
	sortPartitions(tps)
	var writes []offsetWrite
	var lowered []Lowered
	for _, tp := range tps {
		o, end := g.offsets[tp], ends[tp]
		if o == nil {
			// Written behind the transaction's offset, the cut's is the one that stays.
			writes = append(writes, offsetWrite{tp: tp, value: &Committed{Offset: end, LeaderEpoch: types.NoLeaderEpoch, CommittedAt: t.wall(now), ExpiresAt: types.NoTimestamp}})
			lowered = append(lowered, Lowered{Group: g.id, TopicPartition: tp, From: pending[tp], To: end, Cut: end})
			continue
		}
		v := o.latest()
		switch {
		case g.deleting || v == nil && o.inFlight > 0:
			// A removal is on its way. Should it fail, the offset is still there: ask again.
			answer.code = errcode.CoordinatorNotAvailable
			continue
		case v == nil: // a commit that was refused, and that a load may find
			writes = append(writes, offsetWrite{tp: tp})
			continue
		}
		low := v.within(end, promoted[tp].OwnSince != 0)
		l := Lowered{Group: g.id, TopicPartition: tp, From: max(o.atMost(now), pending[tp]), To: low.Offset, Cut: end}
		if o.high <= end && pending[tp] == 0 { // the source's offset came before the cut
			answer.lowered = append(answer.lowered, l)
			o.before = replaced{}
			continue
		}
		if l.From > end {
			lowered = append(lowered, l)
		}
		// Also where the newest write in flight is below the cut already: it may fail and leave an older one.
		writes = append(writes, offsetWrite{tp: tp, value: &low})
	}
	if len(writes) == 0 {
		return
	}
	answer.awaited++
	t.writeMirrored(g, writes, out, func(_ types.Millis, code errcode.Code, out *Effects) {
		answer.awaited--
		if code == errcode.None {
			answer.lowered = append(answer.lowered, lowered...)
			g.forgetReplaced(lowered)
		}
		answer.finish(code, out)
	})
	for _, w := range writes {
		// Invariant I-75: after a cut no committed offset is above it.
		v := g.offsets[w.tp].latest()
		assert.That(v == nil || v.Offset <= ends[w.tp], "I-75: group %q at %v stays above the cut", g.id, w.tp)
	}
}

// within returns the offset as it is in a log that was truncated or promoted at end.
func (c *Committed) within(end types.Offset, promoted bool) Committed {
	low := *c
	low.Delivery = nil
	if !promoted {
		low.Awaited = 0 // other records will take the truncated offsets
	}
	if c.Offset > end {
		low.Offset, low.LeaderEpoch = end, types.NoLeaderEpoch
		low.Metadata = PortableMetadata(c.Metadata)
	}
	return low
}

// forgetReplaced drops what has been told.
func (g *group) forgetReplaced(told []Lowered) {
	for _, l := range told {
		if o := g.offsets[l.TopicPartition]; o != nil && o.before.offset <= l.From {
			o.before = replaced{}
		}
	}
}

// writeMirrored is writeOffsets for offsets that a mirror copies or lowers. Unlike a client's
// commit they may exceed one batch, because they can be all the offsets that a group has.
func (t *Table) writeMirrored(g *group, writes []offsetWrite, out *Effects, done func(types.Millis, errcode.Code, *Effects)) {
	t.writeOffsets(g, writes, out, done)
	out.Appends[len(out.Appends)-1].Divisible = true
}
