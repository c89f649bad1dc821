package archive

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive/bucket"
	"tidemark/internal/storage/log"
)

// Observation is what a node has to archive at one moment.
type Observation struct {
	Cluster *catalog.Cluster
	Topics  map[types.TopicID]*catalog.Topic
	// Groups has the offsets in each partition of __consumer_offsets that the node serves.
	Groups map[int32]map[string][]catalog.Offset
	// HasMembers is set for the consumer groups that are not empty.
	HasMembers map[string]bool
	// GroupsChanged and Points are as in catalog.State.
	GroupsChanged types.Millis
	Points        map[string]restorepoint.Point
	// Led has the partitions of a topic next to each other.
	Led []Led
}

// Led is a partition that the node leads.
type Led struct {
	ID   catalog.PartitionID
	Name types.TopicPartition
	// Log is nil while the partition cannot be served.
	Log       *log.Log
	Timelines timeline.List
	Compact   bool
	Source    catalog.SourceRange
}

// UploaderOptions are what an Uploader needs of its node.
type UploaderOptions struct {
	Bucket  bucket.Bucket
	Archive string
	Node    types.BrokerID
	// Stream is fresh, and consists of lower-case letters and digits.
	Stream                string
	IntervalMs, RefreshMs types.Millis
	// PackBytes is 0 except in tests.
	PackBytes int
	Observe   func(context.Context) (Observation, error)
	// HasRoom reports whether a log's disk can afford to postpone its compaction.
	HasRoom func(*log.Log) bool
	Now     func() types.Millis
	Logger  *slog.Logger
}

// Status is how far one node's part of the archive reaches.
type Status struct {
	// Started is when the uploader started, and Reached the time up to which all that the node leads is archived, or 0.
	Started types.Millis `json:"started"`
	Reached types.Millis `json:"reached"`
	// From and Gaps describe the whole archive, as the node last listed it.
	From types.Millis  `json:"from"`
	Gaps []catalog.Gap `json:"gaps,omitempty"`
	// Shortfalls are those of all nodes' merged state, if two readings in a row have had any.
	Shortfalls []string `json:"shortfalls,omitempty"`
	// Complete is the time of the last merged state in which the node saw none, or 0.
	Complete types.Millis `json:"complete,omitempty"`
	// Pending counts the partitions that have no complete copy yet, or need a new one.
	Pending int `json:"pending"`
	// Skipped counts the offsets that left a log before they were uploaded, since Started.
	Skipped int64  `json:"skipped"`
	Bytes   int64  `json:"bytes"`
	Error   string `json:"error,omitempty"`
}

// fullEvery bounds the manifests that a reader replays for one node.
const fullEvery = 60

// Uploader archives what one node leads and coordinates. It reads logs as a consumer does, and
// buffers nothing on disk, so a failing bucket only makes the archive older.
type Uploader struct {
	o      UploaderOptions
	status atomic.Pointer[Status]
	// stored is the state of the last manifest, for the audit, which sets lost.
	stored atomic.Pointer[catalog.NodeState]
	lost   atomic.Pointer[lostRuns]

	// The rest belongs to the goroutine that calls Round.
	progress
	// unsent is a manifest whose upload has failed. It may exist, so it is sent again unchanged.
	unsent *outgoing
	// unread is a manifest that has not been read back yet.
	unread *unread
	index  *Index
	listed bool
	// incomplete counts the rounds since the merged state was last seen to be complete.
	incomplete int
	seen       catalog.Order
	runs       int64
}

// progress is what a stored manifest makes true.
type progress struct {
	last, full catalog.Name
	deltas     int
	state      catalog.State
	// cursors follow the chains in state. bases are new chains that are not complete yet.
	cursors, bases map[catalog.PartitionID]cursor
}

type outgoing struct {
	progress
	object []byte
	round  *round
}

type unread struct {
	name      catalog.Name
	versionID string
	size      int64
}

// NewUploader starts nothing.
func NewUploader(o UploaderOptions) *Uploader {
	o.PackBytes = cmp.Or(o.PackBytes, defaultPackBytes)
	u := &Uploader{o: o, index: newIndex(o.Bucket, o.Archive)}
	u.lost.Store(&lostRuns{})
	u.status.Store(&Status{Started: o.Now()})
	return u
}

// Status may be called from any goroutine.
func (u *Uploader) Status() Status { return *u.status.Load() }

func (u *Uploader) report(change func(*Status)) {
	s := u.Status()
	change(&s)
	u.status.Store(&s)
}

// Run uploads until ctx ends.
func (u *Uploader) Run(ctx context.Context) {
	interval := time.Duration(u.o.IntervalMs) * time.Millisecond
	var audits sync.WaitGroup
	defer audits.Wait()
	audits.Go(func() { u.runAudits(ctx, interval) })
	for {
		// All nodes begin together, so that their consistent points are close to the ends of all partitions.
		untilNext := u.o.IntervalMs - (u.o.Now()+u.o.IntervalMs/10)%u.o.IntervalMs + u.o.IntervalMs/10
		next, before := time.After(time.Duration(untilNext)*time.Millisecond), u.Status().Error
		err := u.Round(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil && before == "":
			u.o.Logger.Error("cannot write the archive; retrying", "err", err)
		case err == nil && before != "":
			u.o.Logger.Info("the archive is being written again")
		}
		select {
		case <-next:
		case <-ctx.Done():
			return
		}
	}
}

// Round archives the node's present state, or as much as it can in one interval, and writes a manifest.
func (u *Uploader) Round(ctx context.Context) error {
	err := u.send(ctx)
	if err == nil {
		err = u.upload(ctx)
	}
	if err == nil {
		err = u.readBack(ctx)
	}
	u.report(func(s *Status) {
		s.Error = ""
		if err != nil {
			s.Error = err.Error()
		}
	})
	return err
}

func (u *Uploader) upload(ctx context.Context) error {
	seen, err := u.o.Observe(ctx)
	if err != nil {
		return err
	}
	full := u.last.Time == 0 || u.deltas >= fullEvery || u.o.Now() <= u.last.Time
	state := u.state.Clone()
	var others *Point
	if full || !u.listed || slices.ContainsFunc(seen.Led, u.isNew) {
		others, err = u.readOthers(ctx)
		if err == nil {
			seen, err = u.o.Observe(ctx) // again, because the state is dated after the reading
		}
		if err != nil {
			return err
		}
		state = u.catchUp(state, others, seen)
	}
	r := u.newRound(ctx, state, seen)
	if len(seen.Topics) == 0 && len(state.Topics) == 0 && u.last.Time == 0 { // so that a cluster that waits for a rebuild has no archive
		u.report(func(s *Status) { s.Reached = r.time })
		return nil
	}
	packs, err := r.run(seen)
	if err != nil {
		return err
	}
	u.unsent = u.seal(r, packs, full)
	if err := u.send(ctx); err != nil {
		return err
	}
	u.judge(others, seen)
	return r.fault
}

// judge reports the shortfalls of the merged state, if this round has read the other nodes' part. While there are
// any, or the mirror is behind, it has that read again in the next rounds, and then in every tenth.
func (u *Uploader) judge(others *Point, seen Observation) {
	const often = 10
	if u.incomplete > 0 || slices.ContainsFunc(seen.Led, func(p Led) bool { return p.Source.End > 0 }) {
		u.incomplete++
	}
	if others != nil {
		own := *u.stored.Load()
		nodes := slices.DeleteFunc(others.nodes, func(n catalog.NodeState) bool { return n.Name.Node == u.o.Node })
		merged := catalog.Merge(append(nodes, own), min(own.Name.Order, u.index.Listing.Oldest()))
		shortfalls := merged.Shortfalls()
		switch {
		case len(shortfalls) == 0:
			u.incomplete = 0
			u.report(func(s *Status) { s.Complete = merged.Time })
		case u.incomplete <= 1: // the other nodes may be about to upload a new topic
			u.incomplete, shortfalls = 1, nil
		}
		u.report(func(s *Status) { s.Shortfalls = shortfalls })
	}
	if u.incomplete > 0 && (u.incomplete < often || u.incomplete%often == 0) {
		u.listed = false
	}
}

// isNew reports whether another node may have archived a partition since this one last did.
func (u *Uploader) isNew(p Led) bool {
	_, followed := u.cursors[p.ID]
	return p.Log != nil && !followed
}

// readOthers reads the other nodes' newest states, and after a start also this node's.
func (u *Uploader) readOthers(ctx context.Context) (*Point, error) {
	const leastOverlapMs = 10 * 60_000
	if err := u.index.follow(ctx, catalog.Order(max(fullEvery*u.o.IntervalMs, leastOverlapMs))); err != nil {
		return nil, err
	}
	nodes := u.index.readable()
	if u.last.Time > 0 {
		delete(nodes, u.o.Node)
	}
	return u.index.pointOf(ctx, nodes)
}

// catchUp takes over the other nodes' chains of the partitions that are new here, and drops what they have
// taken over or what has been pruned.
func (u *Uploader) catchUp(state catalog.State, p *Point, seen Observation) catalog.State {
	ix, own := u.index, u.last.Time
	if i := slices.IndexFunc(p.nodes, func(n catalog.NodeState) bool { return n.Name.Node == u.o.Node }); own == 0 && i >= 0 {
		state, own = p.nodes[i].State, p.nodes[i].Name.Time
		freeze(state, own)
	}
	if n := len(ix.Listing); n > 0 {
		u.seen = max(u.seen, ix.Listing[n-1].Order)
	}
	adopted := map[catalog.PartitionID]bool{}
	for _, led := range seen.Led {
		adopted[led.ID] = u.isNew(led)
	}
	for id, at := range state.Positions {
		_, leads := adopted[id]
		if chain := state.Chains[id]; chain == nil || chain.IsExpired(ix.Listing.Oldest()) || !leads && p.Partitions[id].AsOf > cmp.Or(at.AsOf, own) {
			delete(state.Positions, id)
			delete(state.Chains, id)
		}
	}
	for id, isNew := range adopted {
		theirs, ok := p.Partitions[id]
		if ours := state.Positions[id]; isNew && ok && (ours == nil || theirs.AsOf > cmp.Or(ours.AsOf, own)) {
			state.Positions[id], state.Chains[id] = &theirs.Position, theirs.Chain
		}
	}
	maps.DeleteFunc(state.Coordinators, func(number int32, c *catalog.Coordinator) bool { return p.Coordinators[number] > cmp.Or(c.AsOf, own) })
	u.listed = true
	u.report(func(s *Status) {
		s.From, s.Gaps = ix.Listing.Beginning(), ix.Listing.Gaps(catalog.Tolerance(max(p.IntervalMs, u.o.IntervalMs)))
	})
	return state
}

// freeze dates the entries that were current in a manifest.
func freeze(state catalog.State, at types.Millis) {
	for id, p := range state.Positions {
		state.Positions[id] = frozen(p, at)
	}
	for number, c := range state.Coordinators {
		state.Coordinators[number] = &catalog.Coordinator{AsOf: cmp.Or(c.AsOf, at)}
	}
}

func frozen(p *catalog.Position, at types.Millis) *catalog.Position {
	if p.AsOf != 0 {
		return p
	}
	dated := *p
	dated.AsOf = at
	return &dated
}

// seal encodes the manifest of a round.
func (u *Uploader) seal(r *round, packs []catalog.Pack, full bool) *outgoing {
	m := catalog.Manifest{Version: catalog.Version, IntervalMs: u.o.IntervalMs, State: r.state, Packs: packs}
	name := catalog.Name{Order: r.order, Time: r.time, Needs: r.order, Node: u.o.Node, Stream: u.o.Stream, Full: full}
	next := progress{state: r.state, cursors: r.cursors, bases: r.bases}
	if u.last.Time > 0 {
		m.Previous = u.last.String()
	}
	if !full {
		m.State, name.Needs, next.full, next.deltas = u.state.Changes(r.state), u.full.Order, u.full, u.deltas+1
	}
	for _, c := range r.state.Chains {
		name.Needs = c.Needs(name.Needs)
	}
	for _, c := range r.bases {
		name.Needs = c.chain.Needs(name.Needs)
	}
	object := encodeManifest(&m)
	name.Sum = catalog.Sum(object)
	next.last = name
	if full {
		next.full = name
	}
	return &outgoing{next, object, r}
}

// send stores the unsent manifest, if there is one.
func (u *Uploader) send(ctx context.Context) error {
	out := u.unsent
	if out == nil {
		return nil
	}
	name := u.o.Archive + "/" + out.last.String()
	versionID, err := u.o.Bucket.Put(ctx, name, out.object)
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", name, err)
	}
	r, previous := out.round, u.last.Time
	u.progress, u.unsent = out.progress, nil
	u.stored.Store(&catalog.NodeState{Name: u.last, IntervalMs: u.o.IntervalMs, State: u.state})
	if out.last.Full {
		u.unread = &unread{out.last, versionID, int64(len(out.object))}
	}
	r.postponeCompactions()
	if r.skipped > 0 {
		u.o.Logger.Warn("records were deleted before they could be archived", "offsets", r.skipped, "partitions", phrase.Names(r.skippedIn))
	}
	u.report(func(s *Status) {
		s.Reached, s.Pending, s.From = r.reached, r.pending, cmp.Or(s.From, r.time)
		s.Skipped, s.Bytes = s.Skipped+r.skipped, s.Bytes+r.bytes+int64(len(out.object))
	})
	if r.time-previous > catalog.Tolerance(u.o.IntervalMs) {
		u.listed = false // the next listing shows whether that has left a gap
	}
	return nil
}

// readBack finds out whether a restore would be allowed to read.
func (u *Uploader) readBack(ctx context.Context) error {
	if u.unread == nil {
		return nil
	}
	name := u.o.Archive + "/" + u.unread.name.String()
	object, err := u.o.Bucket.Get(ctx, name, u.unread.versionID, 0, u.unread.size)
	switch {
	case err != nil:
		return fmt.Errorf("cannot read %s back: %w", name, err)
	case catalog.Sum(object) != u.unread.name.Sum:
		return Damage{name, problemChecksum}
	}
	u.unread = nil
	return nil
}
