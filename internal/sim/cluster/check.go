package cluster

import (
	"bytes"
	"fmt"
	"hash/fnv"
	"math"
	"slices"
	"time"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/log/dirfiles"
	"tidemark/internal/storage/vfs"
)

// Judge compares what the brokers hold and say with what must be. It reads their
// logs and the store's records, and what clients were told; it believes no broker.
type Judge struct {
	c       *Cluster
	ledgers map[meta.PartitionID]*ledger
	// lives are the processes behind the registrations, by broker epoch.
	lives   map[types.BrokerEpoch]life
	clean   map[types.BrokerEpoch]types.BrokerEpoch // what a registration says was kept
	LeaseOf map[types.BrokerID]*leaseSeen
	newest  map[types.BrokerID]types.BrokerEpoch // each broker's last registration
	seen    meta.Revision

	revisions map[string]seenKey
	topicID   types.TopicID // of the topic's name
	named     bool
	// hasOffsets: the topic __consumer_offsets is there.
	hasOffsets bool
	hasTxns    bool                // as well __transaction_state
	vaults     map[string][][]byte // entries of vaults, by machine and id
	groups     map[string]*groupLedger
	consumers  map[string]*consumerLedger
	shares     []*shareLedger
}

// leaseSeen is a broker's registration as the store has it.
type leaseSeen struct {
	epoch types.BrokerEpoch
	// ended is when it ended, -1 while it lives. ordered: not by its time.
	ended time.Duration
}

// ledger is what the checkers know of one partition.
type ledger struct {
	id      meta.PartitionID
	record  *meta.PartitionRecord
	deleted bool
	written map[place]*writtenBatch
	order   []*writtenBatch
	servers map[types.LeaderEpoch]Server
	writers map[types.LeaderEpoch]Server
	// committed are the batches that somebody was promised (acknowledged with
	// acks=all, or readable by consumers), by base offset.
	committed map[types.Offset]*writtenBatch
	top       *writtenBatch     // the highest of them
	unclean   time.Duration     // when the last unclean election was, -1: there was none
	uncleanIn types.LeaderEpoch // its leader epoch; -1 also where older metadata came after it
	// before are the holders of the record that a restore has put back: ISR and ELR.
	before    []meta.ISRMember
	compacted bool // cleanup.policy of its topic
	starts    logStarts
	again     again
	// inSyncIn has the last leader epoch in which each replica was in the ISR.
	inSyncIn map[types.BrokerID]types.LeaderEpoch
}

// place is where a batch stands; one leader writes there once.
type place struct {
	base  types.Offset
	epoch types.LeaderEpoch
}

// Server is a process that served or wrote in an epoch.
type Server struct {
	ID    types.BrokerID
	Epoch types.BrokerEpoch
	Life  int
}

// writtenBatch is a batch as its leader wrote it.
type writtenBatch struct {
	workload.Batch
	sum  uint64 // of its bytes
	path uint64 // of everything up to it, 0 if its beginning is not known
	// shown is what was left of it in the compacted log that first made it readable, or nil.
	shown []byte
	// promised is when it was first acknowledged or readable; how says which.
	// in is the lowest leader epoch in which somebody promised it.
	promised time.Duration
	how      string
	in       types.LeaderEpoch
	// twin is another one that was written there in that epoch, before the store was put
	// back for the times-th time.
	twin  *writtenBatch
	times int
}

// shadowLog is what one process's log holds, as last read.
type shadowLog struct {
	workload.Shadow
	paths     []uint64 // of each batch: everything up to it
	tail      types.Offset
	tailPath  uint64 // path up to tail, where batches were forgotten
	size      int64  // of the log, in bytes
	hw        types.Offset
	readable  types.Offset // the high watermark that was last judged as a leader's, or -1
	synced    types.Offset // the recovery point
	history   *epoch.History
	following bool
	serving   types.LeaderEpoch // -1: it doesn't
	toldHW    map[types.BrokerID]types.Offset
	looks     int
}

func newJudge(c *Cluster) *Judge {
	return &Judge{
		c: c, ledgers: map[meta.PartitionID]*ledger{}, lives: map[types.BrokerEpoch]life{}, clean: map[types.BrokerEpoch]types.BrokerEpoch{},
		newest:  map[types.BrokerID]types.BrokerEpoch{},
		LeaseOf: map[types.BrokerID]*leaseSeen{}, revisions: map[string]seenKey{}, vaults: map[string][][]byte{}, groups: map[string]*groupLedger{}, consumers: map[string]*consumerLedger{},
	}
}

func (j *Judge) fail(invariant, format string, args ...any) {
	if !slices.Contains(j.c.mutation.mute, invariant) {
		j.c.Kernel.Fail(invariant, format, args...)
	}
}

func (j *Judge) ledger(id meta.PartitionID) *ledger {
	l := j.ledgers[id]
	if l == nil {
		l = &ledger{
			id: id, written: map[place]*writtenBatch{}, servers: map[types.LeaderEpoch]Server{}, writers: map[types.LeaderEpoch]Server{},
			committed: map[types.Offset]*writtenBatch{}, unclean: -1, uncleanIn: -1, again: again{from: -1, served: map[types.LeaderEpoch]Server{}}, compacted: j.c.Options.Compacted || id.Topic == j.c.offsetsTopic || j.c.txns != nil && id.Topic == j.c.txns.Topic,
		}
		j.ledgers[id] = l
	}
	return l
}

// Look looks at one partition of a process after the process has done something.
func (j *Judge) Look(m *Machine, h *Held) {
	v, open := h.Part.View()
	if !open || v.Offline != nil {
		return
	}
	s := h.shadowLog
	s.synced = v.RecoveryPoint
	following := h.Part.IsFollowing()
	if !s.Known || v.LogEnd != s.End || v.LogStart != s.Start || v.History != s.history || following != s.following || v.Size != s.size {
		start, end, wasKnown := s.Start, s.End, s.Known
		s.following = following
		if !j.reread(m, h, v) {
			return
		}
		if wasKnown && v.LogStart != start {
			j.startMoved(m, h, v, start, end)
		}
		j.history(m, h, v)
		switch {
		case wasKnown && v.LogStart < start:
			// The log began anew, at the base of the leader's first batch, and took batches
			// in the same step: they came from there on, not at the end it had before.
			j.epochBegins(m, h, v, v.LogStart)
		case wasKnown && v.LogEnd > end && v.LogStart <= end:
			j.epochBegins(m, h, v, end)
		}
		if v.LogEnd < end {
			j.isrHolds(j.ledger(h.ID), fmt.Sprintf("%s cuts its log from %d to %d", m.Name, end, v.LogEnd))
		}
	}
	e, err := h.Part.ServingEpoch()
	if err != nil {
		s.serving = -1
	} else if e != s.serving {
		j.serves(m, h, e)
		s.serving = e
		s.readable = -1
	}
	s.hw = v.HighWatermark
	// A leader without its lease serves the records below its high watermark too, even if it was elected in that state.
	if !h.Part.ServesReads() {
		s.readable = -1
	} else if v.HighWatermark != s.readable {
		s.readable = v.HighWatermark
		j.exposed(m, h, v, e)
	}
}

// reread takes over what a log holds now.
func (j *Judge) reread(m *Machine, h *Held, v log.View) bool {
	s, l := h.shadowLog, j.ledger(h.ID)
	old := s.Shadow
	all := !s.Known || v.LogEnd < s.End || v.LogStart != s.Start || v.LogStart > s.End || l.compacted && v.LogEnd == s.End && v.Size != s.size
	fresh, ok := j.newBatches(m, h, v, all)
	if ok && !all && l.compacted && s.size+sizeOf(fresh) != v.Size {
		all = true // it was compacted
		fresh, ok = j.newBatches(m, h, v, all)
	}
	if !ok {
		return false
	}
	if all {
		s.forget(v)
	}
	s.Known, s.Start, s.End, s.history, s.size = true, v.LogStart, v.LogEnd, v.History, v.Size
	for i := range fresh {
		b := fresh[i]
		if n := len(s.Batches); n > 0 && b.Base < s.Batches[n-1].Next {
			continue
		}
		if b.Base == old.End {
			b.OldEnd = old.End
		}
		j.copied(m, h, l, b)
		if j.c.Kernel.Failure != nil {
			return false
		}
	}
	switch {
	case !old.Known:
		j.opened(m, h, l)
	case all:
		j.removed(m, h, l, &old)
	}
	return j.c.Kernel.Failure == nil
}

// newBatches reads what came to a log, or with all everything that it holds.
func (j *Judge) newBatches(m *Machine, h *Held, v log.View, all bool) ([]workload.Batch, bool) {
	from := h.End
	if all {
		from = v.LogStart
	}
	fresh, err := workload.ReadFrom(h.Part.Log(), from)
	if err != nil && !m.Disk.Dead {
		j.fail("LogReadable", "%s %s: from %d: %v", m.Name, h.Part.Name(), from, err)
	}
	return fresh, err == nil
}

func sizeOf(batches []workload.Batch) int64 {
	n := 0
	for i := range batches {
		n += len(batches[i].Raw)
	}
	return int64(n)
}

// forget drops what was read. What the log's end stood for goes on unless it was
// cut, or began anew elsewhere.
func (s *shadowLog) forget(v log.View) {
	if n := len(s.Batches); n > 0 {
		s.tail, s.tailPath = s.Batches[n-1].Next, s.paths[n-1]
	}
	if v.LogEnd < s.End || v.LogStart > s.End {
		s.tailPath = 0
	}
	s.Batches, s.paths = nil, nil
}

// pathOf hashes everything up to a batch that comes next in the log, 0 if its
// beginning isn't known. Below a log start that has risen it is taken from who wrote the
// batch: what the log start has passed, up to the log end perhaps, may have been other
// records if the leader couldn't vouch for them (R28), and lies in no log any more.
func (s *shadowLog) pathOf(b *workload.Batch, sum uint64, w *writtenBatch) uint64 {
	below := uint64(0)
	switch n := len(s.paths); {
	case n > 0:
		below = s.paths[n-1]
	case b.Base == 0:
		below = 1
	case s.tail == b.Base && w == nil:
		below = s.tailPath
	}
	switch {
	case below != 0:
		return mixed(below, sum)
	case len(s.paths) == 0 && w != nil:
		return w.path
	}
	return 0
}

// copied judges one batch that a log holds: whoever holds a batch of an epoch at an
// offset holds the same bytes there and below (LogMatching).
func (j *Judge) copied(m *Machine, h *Held, l *ledger, b workload.Batch) {
	s := h.shadowLog
	sum := SumOf(b.Raw)
	at := place{b.Base, b.Epoch}
	w := l.batchOf(&b)
	if w != nil && w.sum != sum && l.mayBeTwin(h, w) {
		w = nil
	}
	path := s.pathOf(&b, sum, w)
	if w == nil {
		w = &writtenBatch{Batch: b, sum: sum, path: path, promised: -1, twin: l.written[at], times: l.again.times}
		l.written[at] = w
		l.order = append(l.order, w)
		j.wrote(m, h, l, w)
		if j.c.txns != nil {
			j.c.txns.judge.wrote(w)
		}
	} else if l.compacted {
		if o, ok := foreignRecord(b.Raw, w.Raw); ok {
			j.fail("LogMatching", "%s %s: batch %s holds a record at %d that was not written there in that epoch", m.Name, h.Part.Name(), b, o)
			return
		}
	} else {
		switch {
		case w.sum != sum:
			j.fail("LogMatching", "%s %s: batch %s differs from the one that was written there in that epoch", m.Name, h.Part.Name(), b)
			return
		case path != 0 && w.path != 0 && path != w.path:
			j.fail("LogMatching", "%s %s: batch %s lies behind other records than where it was written: %s", m.Name, h.Part.Name(), b, j.below(s, l, w))
			return
		}
	}
	s.Batches = append(s.Batches, b)
	s.paths = append(s.paths, path)
}

// below shows the end of what lies below a batch here.
func (j *Judge) below(s *shadowLog, _ *ledger, _ *writtenBatch) string {
	return fmt.Sprint(s.Batches[max(0, len(s.Batches)-4):])
}

// wrote judges a batch that nobody held before: the leader of its epoch wrote it (OneWriter).
func (j *Judge) wrote(m *Machine, h *Held, l *ledger, w *writtenBatch) {
	e, err := h.Part.ServingEpoch()
	if j.wroteBeforeCrash(m, l, w.Epoch) {
		return
	}
	if err != nil || e != w.Epoch {
		j.fail("OneWriter", "%s %s: %s is new, and this broker doesn't lead in its epoch (%d, %v)", m.Name, h.Part.Name(), w.Batch, e, err)
		return
	}
	j.once(l.writers, w.Epoch, m, "both wrote in epoch %d", "OneWriter")
}

// once demands that one process did something in an epoch.
func (j *Judge) once(by map[types.LeaderEpoch]Server, e types.LeaderEpoch, m *Machine, what, invariant string) {
	epoch, registered := m.Node.Broker().BrokerEpoch()
	now := Server{m.ID, epoch, m.Life}
	before, known := by[e]
	if known && JustExpired(j.c.Kernel, before, now, registered) {
		return
	}
	if !known {
		by[e] = now
		return
	}
	if before != now {
		j.fail(invariant, "broker %d (registration %d, life %d) and broker %d (registration %d, life %d) "+what,
			before.ID, before.Epoch, before.Life, now.ID, now.Epoch, now.Life, e)
	}
}

// serves judges a process that begins to serve in an epoch: nobody else does
// (OneLeader), its election is on its disk (EpochDurable), and it holds
// everything that was promised (AckedIsKept).
func (j *Judge) serves(m *Machine, h *Held, e types.LeaderEpoch) {
	l := j.ledger(h.ID)
	j.leadsOn(m, h, l, e)
	j.once(l.servers, e, m, "both serve in epoch %d", "OneLeader")
	j.staysDeleted(m, h, l)
	j.holdsPromised(m, h, l, fmt.Sprintf("leads in epoch %d", e), e)
	j.epochDurable(m, h, e)
}

// holdsPromised compares a log with what was promised since the last unclean election,
// up to the leader epoch e. Whoever hears of its election when the record has gone on
// already leads nobody who follows a later leader: it may lack what that one promised.
func (j *Judge) holdsPromised(m *Machine, h *Held, l *ledger, what string, e types.LeaderEpoch) {
	s := h.shadowLog
	offsets := make([]types.Offset, 0, len(l.committed))
	for o := range l.committed {
		offsets = append(offsets, o)
	}
	slices.Sort(offsets)
	for _, o := range offsets {
		w := l.committed[o]
		if w.in > e || w.Next <= s.Start || j.keeps(l, s, w) {
			continue
		}
		j.fail("AckedIsKept", "%s %s: %s with log [%d, %d) %v and lacks %s, %s at %v (in epoch %d)", m.Name, h.Part.Name(), what, s.Start, s.End, s.history,
			w.Batch, w.how, w.promised.Round(time.Millisecond), w.in)
		return
	}
}

// keeps reports whether a log holds a batch; a compacted one, whether it holds
// its records or newer ones of their keys.
func (j *Judge) keeps(l *ledger, s *shadowLog, w *writtenBatch) bool {
	if !l.compacted {
		return s.Has(&w.Batch)
	}
	promised := w.Raw
	if w.shown != nil {
		promised = w.shown
	}
	for _, key := range keysOf(promised) {
		found := false
		for i := len(s.Batches) - 1; i >= 0 && s.Batches[i].Base >= w.Base && !found; i-- {
			found = slices.ContainsFunc(keysOf(s.Batches[i].Raw), func(k string) bool { return k == key })
		}
		if !found {
			return j.c.Kernel.Exempts(kernel.RemovedByCompaction, l.isAborted(w)) // compaction keeps nothing of it
		}
	}
	return true
}

func keysOf(raw []byte) []string {
	h, err := batch.ParseHeader(raw)
	if err != nil || h.IsControl() {
		return nil
	}
	var keys []string
	for it := batch.Records(raw, nil); it.Next(); {
		keys = append(keys, string(it.Record.Key))
	}
	return keys
}

// exposed judges how far consumers may read now, and takes note of it.
func (j *Judge) exposed(m *Machine, h *Held, v log.View, e types.LeaderEpoch) {
	l := j.ledger(h.ID)
	s := h.shadowLog
	for i := s.Index(0); i < len(s.Batches); i++ {
		if b := &s.Batches[i]; b.Next <= v.HighWatermark {
			w := l.batchOf(b)
			if w != nil && l.compacted && l.committed[w.Base] != w {
				w.shown = b.Raw // an unclean election may have lost the records that replaced the others
			}
			j.promise(l, w, "readable", e)
		}
	}
	if j.c.txns != nil {
		j.c.txns.judge.readable(l)
	}
	j.isrHolds(l, fmt.Sprintf("the high watermark of %s is %d", m.Name, v.HighWatermark))
}

// promise takes note that a batch must be kept: a leader of the epoch in has promised it.
func (j *Judge) promise(l *ledger, w *writtenBatch, how string, in types.LeaderEpoch) {
	if w == nil || j.isDeposed(l, max(in, w.Epoch)) {
		return
	}
	if l.committed[w.Base] == w {
		w.in = min(w.in, in)
		return
	}
	w.promised, w.how, w.in = j.c.Kernel.Now, how, in
	if old := l.committed[w.Base]; old != nil && old != w {
		j.fail("AckedIsKept", "partition %d: %s (%s at %v) and %s were both promised", l.id.Number, old.Batch, old.how, old.promised, w.Batch)
		return
	}
	l.committed[w.Base] = w
	if l.top == nil || l.top.Base < w.Base {
		l.top = w
		if l.record != nil {
			j.isrHoldsTop(l, l.record, "a batch is "+how)
		}
	}
}

// isPast reports whether an unclean election has come after the leader of an epoch: what one
// promises who hasn't heard of it is taken back by it, like what was promised before.
func (l *ledger) isPast(e types.LeaderEpoch) bool { return e < l.uncleanIn }

// Acked takes note of an acknowledgement with acks=all.
func (j *Judge) Acked(m *Machine, id meta.PartitionID, base types.Offset, raw []byte) {
	l := j.ledger(id)
	h := m.Held(id)
	if h == nil {
		return
	}
	i := h.Index(base)
	if i >= len(h.Batches) || h.Batches[i].Base != base || !workload.SameBatch(raw, h.Batches[i].Raw) {
		if base >= h.Start && !j.c.Kernel.Exempts(kernel.RemovedByCompaction, l.compacted) {
			j.fail("AckedIsKept", "%s %s: acknowledged a batch at %d that its log doesn't hold", m.Name, h.Part.Name(), base)
		}
		return
	}
	b := &h.Batches[i]
	j.promise(l, l.batchOf(b), "acknowledged", h.serving)
	j.leased(m, id, "acknowledges a write")
}

// isFollowed reports whether a partition has one replica, or in-sync followers that have all just reached its leader.
func (m *Machine) isFollowed(id meta.PartitionID) bool {
	const recently = 5 * time.Second
	r, _ := m.Node.Image().Partition(id.Topic, id.Number)
	if r == nil {
		return false
	}
	followers := 0
	for _, member := range r.ISR {
		if at, ok := m.reachedBy[member.ID]; ok && member.ID != m.ID && m.Kernel.Now-at < recently {
			followers++
		}
	}
	return len(r.Replicas) == 1 || followers == max(len(r.ISR)-1, 1)
}

// leased requires a broker that responds as a partition's leader to have its lease or its followers (R10).
func (j *Judge) leased(m *Machine, id meta.PartitionID, what string) {
	if m.Node.LeaseIsOver() && m.isFollowed(id) {
		m.Kernel.Probe("broker: serves without its lease")
		return
	}
	epoch, ok := m.Node.Broker().BrokerEpoch()
	seen := j.LeaseOf[m.ID]
	if !ok || seen == nil || seen.epoch != epoch {
		return // another registration of this machine is in force, or none was ever
	}
	if seen.ended >= 0 && j.c.Kernel.Now > seen.ended {
		j.fail("LeaseFence", "%s %s; its registration %d ended at %v", m.Name, what, epoch, seen.ended)
	}
}

// isrHolds demands that every member of ISR and ELR that is still the process it
// was holds everything below the leader's high watermark (R14).
func (j *Judge) isrHolds(l *ledger, why string) {
	r := l.record
	if r == nil || l.deleted {
		return
	}
	j.isrHoldsTop(l, r, why)
	leader := j.c.Machine(r.Leader)
	if leader == nil || !leader.Up() {
		return
	}
	lh := leader.Held(l.id)
	if lh == nil || lh.serving != r.LeaderEpoch || !lh.Known {
		return
	}
	hw := lh.hw
	for _, group := range [][]meta.ISRMember{r.ISR, r.ELR} {
		for _, member := range group {
			at, known := j.lives[member.BrokerEpoch]
			if member.ID == r.Leader || !known || at.m.Life != at.n || !at.m.Up() || at.m.ID != member.ID {
				continue
			}
			h := at.m.Held(l.id)
			if h == nil || !h.Known {
				continue
			}
			if h.End < hw {
				j.fail("ISRHoldsHW", "partition %d, epoch %d: %s; %s is in ISR %v or ELR %v and its log ends at %d", l.id.Number, r.LeaderEpoch, why, at.m.Name, r.ISRIDs(), r.ELRIDs(), h.End)
				return
			}
			if l.compacted || h.Start != lh.Start {
				continue
			}
			if a, b := lh.Index(hw)-1, h.Index(hw)-1; a >= 0 && b >= 0 && !sameUpTo(lh.shadowLog, h.shadowLog, a, b) {
				j.fail("ISRHoldsHW", "partition %d, epoch %d: %s; %s is in ISR %v or ELR %v and holds other records below %d: %s, the leader %s",
					l.id.Number, r.LeaderEpoch, why, at.m.Name, r.ISRIDs(), r.ELRIDs(), hw, h.Batches[b], lh.Batches[a])
				return
			}
		}
	}
}

// sameUpTo says whether two logs with one start hold the same up to batch i of one and
// j of the other. The path of a log that began anew above what it had isn't known (0):
// its batches are compared themselves then.
func sameUpTo(x, y *shadowLog, i, j int) bool {
	switch {
	case i != j:
		return false
	case x.paths[i] != 0 && y.paths[j] != 0:
		return x.paths[i] == y.paths[j]
	}
	for n := range i + 1 {
		if a, b := &x.Batches[n], &y.Batches[n]; a.Base != b.Base || a.Epoch != b.Epoch || !bytes.Equal(a.Raw, b.Raw) {
			return false
		}
	}
	return true
}

// isrHoldsTop demands that every member of ISR and ELR that is still the process
// it was holds the last batch that anybody was promised.
func (j *Judge) isrHoldsTop(l *ledger, r *meta.PartitionRecord, why string) {
	top := l.top
	if top == nil || l.compacted {
		return
	}
	for _, member := range slices.Concat(r.ISR, r.ELR) {
		at, known := j.lives[member.BrokerEpoch]
		if !known || at.m.Life != at.n || !at.m.Up() {
			continue
		}
		h := at.m.Held(l.id)
		if h == nil || !h.Known || h.Start >= top.Next || h.Has(&top.Batch) {
			continue
		}
		j.fail("ISRHoldsHW", "partition %d, epoch %d: %s; %s is in ISR %v or ELR %v, its log is [%d, %d) and lacks %s, %s at %v",
			l.id.Number, r.LeaderEpoch, why, at.m.Name, r.ISRIDs(), r.ELRIDs(), h.Start, h.End, top.Batch, top.how, top.promised)
		return
	}
}

// epochDurable demands that an election is on the disk before the leader serves (R3).
func (j *Judge) epochDurable(m *Machine, h *Held, e types.LeaderEpoch) {
	var entries []epoch.Entry
	b, err := m.durable(kernel.LogDir+"/"+h.Part.Name().String(), epoch.CheckpointFile)
	if err == nil {
		entries, err = epoch.ParseCheckpoint(b)
	}
	if n := len(entries); err != nil || n == 0 || entries[n-1].Epoch != e {
		j.fail("EpochDurable", "%s %s: it serves in epoch %d, and what a loss of power would leave is %v (%v) (R3)", m.Name, h.Part.Name(), e, entries, err)
	}
}

// history is EpochHistory: an entry for every rise of the epoch, at the log end
// before the batch (R4), and at most one more at the end: the leader's own.
func (j *Judge) history(m *Machine, h *Held, v log.View) {
	if j.c.Kernel.Failure != nil || v.History == nil {
		return
	}
	s, compacted := h.shadowLog, j.ledger(h.ID).compacted
	entries := v.History.Entries()
	bad := func(format string, args ...any) {
		j.fail("EpochHistory", "%s %s: history %v of log [%d, %d): "+format, append([]any{m.Name, h.Part.Name(), v.History, v.LogStart, v.LogEnd}, args...)...)
	}
	i := 0
	for k := range s.Batches {
		b := &s.Batches[k]
		if i > 0 && entries[i-1].Epoch == b.Epoch {
			continue
		}
		for i < len(entries) && entries[i].Epoch < b.Epoch && compacted {
			i++ // compaction took all its records
		}
		if i == len(entries) || entries[i].Epoch != b.Epoch {
			bad("no entry for %s", b)
			return
		}
		if why := workload.Misplaced(entries[i], b, workload.EndBefore(s.Batches, k), v.LogStart, i == 0); why != "" && !compacted {
			bad("%s", why)
			return
		}
		if compacted && entries[i].Start > b.Base {
			bad("entry %v begins above its batch %s", entries[i], b)
			return
		}
		i++
	}
	rest := entries[i:]
	if compacted && len(rest) > 1 {
		rest = rest[len(rest)-1:]
	}
	if len(rest) > 1 || len(rest) == 1 && (rest[0].Start != v.LogEnd && !compacted || h.Part.IsFollowing() && rest[0].Start >= v.LogEnd) {
		bad("entries %v have no records", rest)
	}
}

// epochBegins demands that an epoch that came with a batch begins at the log end before it (R4).
func (j *Judge) epochBegins(m *Machine, h *Held, v log.View, oldEnd types.Offset) {
	s := h.shadowLog
	i := s.Index(oldEnd)
	if i >= len(s.Batches) || v.History == nil || i > 0 && s.Batches[i-1].Epoch == s.Batches[i].Epoch {
		return
	}
	for _, e := range v.History.Entries() {
		if e.Epoch == s.Batches[i].Epoch && e.Start > oldEnd {
			j.fail("EpochHistory", "%s %s: entry %v begins above the log end %d at which its first batch %s came (R4)", m.Name, h.Part.Name(), e, oldEnd, s.Batches[i])
		}
	}
}

// durable reads a file as a loss of power would leave it.
func (m *Machine) durable(dir, file string) ([]byte, error) {
	return dirfiles.ReadCheckpoint(m.Mem.CrashClone(vfs.CrashConfig{}), dir, file)
}

// final compares all replicas once more, byte for byte.
func (j *Judge) final() {
	for _, m := range j.c.Machines {
		for _, h := range m.Parts {
			v, ok := h.Part.View()
			if !ok {
				continue
			}
			got, err := workload.ReadFrom(h.Part.Log(), v.LogStart)
			if err != nil {
				j.fail("LogReadable", "%s %s at the end: %v", m.Name, h.Part.Name(), err)
				return
			}
			l := j.ledger(h.ID)
			for i := range got {
				if !h.Has(&got[i]) && !l.compacted {
					j.fail("LogReadable", "%s %s at the end: %s was not there when it was looked at last", m.Name, h.Part.Name(), got[i])
					return
				}
			}
			j.holdsPromised(m, h, l, "is in sync at the end", math.MaxInt32)
			j.twice(m, h)
		}
	}
	j.equal()
	if j.c.txns != nil {
		j.c.txns.judge.final()
	}
}

// equal demands equal logs of all replicas (Convergence).
func (j *Judge) equal() {
	first := map[meta.PartitionID]*Held{}
	for _, m := range j.c.Machines {
		for _, h := range m.Parts {
			f := first[h.ID]
			if j.ledger(h.ID).compacted {
				continue
			}
			if f == nil {
				first[h.ID] = h
				continue
			}
			for i := range h.Batches {
				if b := &h.Batches[i]; b.Base >= f.Start && b.Next <= f.End && !f.Has(b) {
					j.fail("Convergence", "%s %s at the end: %s is in its log and not in the others'", m.Name, h.Part.Name(), b)
					return
				}
			}
		}
	}
	j.c.Kernel.Probe("end: replicas are equal")
}

// twice looks for a batch of an idempotent producer that is there twice (NoDuplicate).
func (j *Judge) twice(m *Machine, h *Held) {
	type key struct {
		producer types.ProducerID
		epoch    int16
		sequence int32
	}
	if h.Part.Name().Topic == txnhistory.OffsetsTopic { // the coordinator gives every transactional commit the sequence 0
		return
	}
	seen := map[key]workload.Batch{}
	for _, b := range h.Batches {
		hd, err := batch.ParseHeader(b.Raw)
		if err != nil || hd.ProducerID < 0 || hd.BaseSequence < 0 || hd.IsControl() {
			continue
		}
		k := key{hd.ProducerID, hd.ProducerEpoch, hd.BaseSequence}
		if other, dup := seen[k]; dup {
			j.fail("NoDuplicate", "%s %s: producer %d's sequence %d is in %s and in %s", m.Name, h.Part.Name(), k.producer, k.sequence, other, b)
			return
		}
		seen[k] = b
	}
}

// SumOf hashes a batch.
func SumOf(raw []byte) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(raw) // never fails
	return h.Sum64()
}

func mixed(a, b uint64) uint64 {
	const prime = 0x9E3779B97F4A7C15
	x := (a ^ b) * prime
	return x ^ x>>29 | 1
}
