package mirrors

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
)

// arbiter compares what all brokers of all clusters hold with what must be. It
// knows every batch that was ever written anywhere, reads the logs, the vaults and
// the stores' records, and believes no broker.
type arbiter struct {
	w        *world
	orchard  *orchard
	writers  map[writerKey]siteServer
	attempts map[uint32][]attempt // by what a producer sent
	// issued is when a failover of a mirror was last asked for, the first time of it, or
	// when one that was under way was last written: it is about the start that it finds then
	// (docs/internals/adr/0017), which may have begun since it was asked for.
	issued map[string]time.Duration
	// asking counts the failovers of a mirror that are under way.
	asking map[string]int
	// accepted is when an operator last accepted a gap of a mirror.
	accepted map[string]time.Duration
	// derived are the lists that entries with derived ids stand for (kip1279.go).
	derived map[derivedEntry]timeline.List
	// begun is when a start of a mirror was first seen, by its id.
	begun map[string]time.Duration
	// plans are the previews that operators saw, by the partition's plan id.
	plans map[string]status.PartitionPlan
	// committed is when a consumer of a group last committed.
	committed  map[string]time.Duration
	ownCommits map[string]*ownCommit
	writes     int
	// drillWrites is when a record of a drill's partition was last acknowledged.
	drillWrites map[meta.PartitionID]time.Duration
}

// writerKey: one broker incarnation appends clients' records there (OneWriter).
type writerKey struct {
	part     meta.PartitionID
	timeline string
	epoch    types.LeaderEpoch
}

type siteServer struct {
	site int
	cluster.Server
}

// attempt is a producer's write as it reached a broker.
type attempt struct {
	m    *cluster.Machine
	part meta.PartitionID
}

func newArbiter(w *world) *arbiter {
	return &arbiter{
		w: w, orchard: newOrchard(w), writers: map[writerKey]siteServer{}, attempts: map[uint32][]attempt{}, issued: map[string]time.Duration{}, asking: map[string]int{}, accepted: map[string]time.Duration{}, derived: map[derivedEntry]timeline.List{},
		begun: map[string]time.Duration{}, plans: map[string]status.PartitionPlan{}, committed: map[string]time.Duration{},
		ownCommits: map[string]*ownCommit{},
	}
}

func (a *arbiter) fail(invariant, format string, args ...any) {
	if !slices.Contains(a.w.mutation.mute, invariant) {
		a.w.k.Fail(invariant, format, args...)
	}
}

// bodySum is of what a producer sent, without what a leader stamps.
func bodySum(raw []byte) uint32 { return crc32.ChecksumIEEE(raw[21:]) }

// attempted takes note that a producer's write came to a broker: it may be found
// in a log after a crash that nobody saw it written before.
func (a *arbiter) attempted(m *cluster.Machine, part meta.PartitionID, raw []byte) {
	r, _ := m.Node.Image().Partition(part.Topic, part.Number)
	if r != nil {
		sum := bodySum(raw)
		a.attempts[sum] = append(a.attempts[sum], attempt{m: m, part: part})
	}
}

// previewed takes note of what an operator was shown.
func (a *arbiter) previewed(c *site, p *status.Preview) {
	for _, pp := range p.Partitions {
		a.plans[c.ID+pp.PlanID] = pp
	}
}

// siteJudge is the arbiter at one cluster (eye).
type siteJudge struct {
	a        *arbiter
	c        *site
	seen     meta.Revision
	revs     map[string]meta.Revision
	records  map[meta.PartitionID]*meta.PartitionRecord
	clean    map[types.BrokerEpoch]types.BrokerEpoch
	logs     map[*cluster.Held]*siteLog
	forks    map[*cluster.Held]*forkLog // of drills
	before   map[string]*siteLog        // what a machine's last process held, by machine and partition
	promised map[meta.PartitionID]map[*grain]bool
	kept     map[string]map[string]bool // what a machine's vault was seen to hold
	wants    map[string]string          // what operators want of each mirror, by its name
	consent  map[consentTo]string       // plans that starts quoted
	// promisedIn is the lowest leader epoch of this cluster in which a batch of promised was promised.
	promisedIn map[*grain]types.LeaderEpoch
	// givenUp is the leader epoch in which an adoption last gave up a promised batch.
	givenUp map[*grain]types.LeaderEpoch
	// uncleanly are the partitions that had an unclean election here.
	uncleanly map[meta.PartitionID]bool
	// timelines are those on which clients wrote, by the leader epoch.
	timelines map[writtenIn]string
	// sources has the cluster that was mirrored in each leader epoch.
	sources map[writtenIn]string
	// leaders has the broker that each leader epoch was given to.
	leaders map[writtenIn]types.BrokerID
	// adoptedAt is when a partition's list changed last.
	adoptedAt map[meta.PartitionID]time.Duration
	// copies is since when a partition is a mirror, of whichever start: its own history ended then.
	copies map[meta.PartitionID]time.Duration
	// closed are the fences of switchovers, until the partition is written again.
	closed map[meta.PartitionID]meta.Fence
	// takenOver has the switchovers during whose fence a partition began to follow a third cluster.
	takenOver map[attemptAt]bool
	shrunk    time.Duration // when an unclean election or a cut last took records of a leader, -1: never
}

// writtenIn is a leader epoch of a partition in which clients may write.
type writtenIn struct {
	part  meta.PartitionID
	epoch types.LeaderEpoch
}

// siteLog is what one process's log holds, as last read.
type siteLog struct {
	known, lostPower bool
	unchecked        bool
	start, end       types.Offset
	history          *epoch.History
	seq              []*grain
	under            *grain            // what lay below the log start when that came to the log end, nil: nobody knows
	serving          types.LeaderEpoch // -1: it doesn't
	served           types.Offset      // how far clients could read
	marked           types.Offset      // the high watermark while it leads, as last seen
	servedIn         types.LeaderEpoch // in this epoch
	grewAt           time.Duration
	grewFrom         types.Offset // the log end before it grew last
	checkpoint       string
	applied          timeline.List
	synced           types.Offset // the recovery point, as last seen
	circle           circle
}

// last is the newest batch that lay in a log, one that its start has passed too.
func (l *siteLog) last() *grain {
	if n := len(l.seq); n > 0 {
		return l.seq[n-1]
	}
	return l.under
}

func newSiteJudge(a *arbiter, c *site) *siteJudge {
	return &siteJudge{
		a: a, c: c, revs: map[string]meta.Revision{}, records: map[meta.PartitionID]*meta.PartitionRecord{}, clean: map[types.BrokerEpoch]types.BrokerEpoch{},
		logs: map[*cluster.Held]*siteLog{}, before: map[string]*siteLog{}, promised: map[meta.PartitionID]map[*grain]bool{}, kept: map[string]map[string]bool{},
		takenOver: map[attemptAt]bool{},

		closed: map[meta.PartitionID]meta.Fence{}, uncleanly: map[meta.PartitionID]bool{}, timelines: map[writtenIn]string{}, adoptedAt: map[meta.PartitionID]time.Duration{}, copies: map[meta.PartitionID]time.Duration{}, wants: map[string]string{}, consent: map[consentTo]string{}, shrunk: -1,
		givenUp: map[*grain]types.LeaderEpoch{}, leaders: map[writtenIn]types.BrokerID{},
		promisedIn: map[*grain]types.LeaderEpoch{}, sources: map[writtenIn]string{},
	}
}

func logKey(m *cluster.Machine, id meta.PartitionID) string { return fmt.Sprintf("%s %v", m.Name, id) }

// Lost implements cluster.Observer.
func (s *siteJudge) Lost(m *cluster.Machine, power bool) {
	for _, h := range m.Parts {
		delete(s.forks, h)
		if l := s.logs[h]; l != nil {
			l.lostPower = l.lostPower || power
			s.before[logKey(m, h.ID)] = l
			delete(s.logs, h)
		}
	}
	for key, l := range s.before {
		if power && len(key) > len(m.Name) && key[:len(m.Name)] == m.Name {
			l.lostPower = true
		}
	}
}

func (s *siteJudge) logOf(h *cluster.Held) *siteLog {
	l := s.logs[h]
	if l == nil {
		l = &siteLog{serving: -1, servedIn: -1}
		s.logs[h] = l
	}
	return l
}

// isOurs reports whether a partition is one of the topic that the clusters share.
func isOurs(h *cluster.Held) bool { return h.Part.Name().Topic == cluster.TopicName }

// Look implements cluster.Observer.
func (s *siteJudge) Look(m *cluster.Machine, h *cluster.Held) {
	if !isOurs(h) {
		s.lookFork(m, h)
		return
	}
	v, open := h.Part.View()
	if !open || v.Offline != nil {
		return
	}
	l := s.logOf(h)
	unchecked := h.Part.Log().Unchecked()
	checked := l.unchecked && !unchecked // a repair may have filled gaps below the high watermark
	l.unchecked = unchecked
	if !l.known || checked || v.LogEnd != l.end || v.LogStart != l.start || v.History != l.history {
		if !s.reread(m, h, l, v) {
			return
		}
		s.epochs(m, h, l, v)
		s.besideForks(m)
	}
	l.synced = v.RecoveryPoint
	s.owned(m, h, l)
	e, err := h.Part.ServingEpoch()
	s.marks(m, h, l, v)
	if err != nil {
		l.serving = -1
		return
	}
	if e != l.serving {
		if l.serving = e; l.servedIn != e {
			l.servedIn, l.served = e, 0
		}
		s.keepsPromised(m, h, l, e)
	}
	if checked || v.HighWatermark > l.served {
		l.served = max(l.served, v.HighWatermark)
		for i := len(l.seq) - 1; i >= 0; i-- {
			if g := l.seq[i]; g.next <= v.HighWatermark {
				// What was promised lies behind what was, but where compaction had left it out
				// of the log as it was then.
				if g.committed&(1<<s.c.Number) != 0 && s.promised[h.ID][g] && !s.a.w.o.Compacted {
					break
				}
				g.committed |= 1 << s.c.Number
				if s.isGivenUp(g, e) {
					continue
				}
				s.promise(h.ID, g, e)
			}
		}
	}
}

// marks notes what lies below the high watermark of the leader that the store names.
func (s *siteJudge) marks(m *cluster.Machine, h *cluster.Held, l *siteLog, v log.View) {
	if rec := s.records[h.ID]; rec == nil || rec.Leader != m.ID || v.HighWatermark == l.marked {
		return
	}
	l.marked = v.HighWatermark
	for i := len(l.seq) - 1; i >= 0 && l.seq[i].marked&(1<<s.c.Number) == 0; i-- {
		if g := l.seq[i]; g.next <= v.HighWatermark {
			g.marked |= 1 << s.c.Number
		}
	}
}

func (s *siteJudge) promise(id meta.PartitionID, g *grain, in types.LeaderEpoch) {
	if s.a.w.k.Exempts(kernel.AboveFailoverPoint, s.isAboveCut(id, g)) {
		return // who leads until it hears of the promotion may show it still
	}
	p := s.promised[id]
	if p == nil {
		p = map[*grain]bool{}
		s.promised[id] = p
	}
	if !p[g] || in < s.promisedIn[g] {
		s.promisedIn[g] = in
	}
	p[g] = true
}

// Acked implements cluster.Observer.
func (s *siteJudge) Acked(m *cluster.Machine, id meta.PartitionID, base types.Offset, raw []byte) {
	h := m.Held(id)
	if h == nil || !isOurs(h) {
		return
	}
	l := s.logOf(h)
	for i := len(l.seq) - 1; i >= 0 && l.seq[i].next > base; i-- {
		if g := l.seq[i]; g.base == base && bodySum(g.raw) == bodySum(raw) {
			s.promise(id, g, g.epoch)
			return
		}
	}
	// A duplicate's offset may lie below what compaction or the log start have left.
	if base >= l.start && !s.a.w.k.Exempts(kernel.RemovedByCompaction, s.a.w.o.Compacted) {
		s.a.fail("AckedIsKept", "%s %s: acknowledged a batch at %d that its log doesn't hold", m.Name, h.Part.Name(), base)
	}
}

// reread takes over what a log holds now, and judges what came and what went.
func (s *siteJudge) reread(m *cluster.Machine, h *cluster.Held, l *siteLog, v log.View) bool {
	old, oldStart, oldEnd, first, newest := l.seq, l.start, l.end, !l.known, l.last()
	whole := first || v.LogEnd < l.end || v.LogStart != l.start || len(l.seq) == 0 || s.a.w.o.Compacted
	from := v.LogStart
	if !whole {
		from = l.seq[len(l.seq)-1].base
	}
	fresh, err := workload.ReadFrom(h.Part.Log(), from)
	if err != nil {
		if !m.Disk.Dead {
			s.a.fail("LogReadable", "%s %s: from %d: %v", m.Name, h.Part.Name(), from, err)
		}
		return false
	}
	if !whole && (len(fresh) == 0 || fresh[0].Base != from || !slices.Equal(fresh[0].Raw, l.seq[len(l.seq)-1].raw)) {
		whole = true
		if fresh, err = workload.ReadFrom(h.Part.Log(), v.LogStart); err != nil {
			return false
		}
	}
	if whole {
		l.seq = nil
	} else {
		fresh = fresh[1:]
	}
	if first {
		if b := s.before[logKey(m, h.ID)]; b != nil {
			old, oldEnd, newest = b.seq, b.end, b.last()
		}
	}
	l.known, l.start, l.end, l.history = true, v.LogStart, v.LogEnd, v.History
	if l.under = nil; newest != nil && newest.next == v.LogStart && v.LogStart == oldEnd {
		l.under = newest
	}
	switch {
	case !first && v.LogStart < oldStart: // it began anew there, and took batches in the same step
		l.grewAt, l.grewFrom = s.a.w.k.Now, v.LogStart
	case !first && v.LogEnd > oldEnd && v.LogStart <= oldEnd:
		l.grewAt, l.grewFrom = s.a.w.k.Now, oldEnd
	}
	if !first && v.LogStart > oldStart && v.LogStart < oldEnd {
		s.followedDeletion(m, h, oldStart, v.LogStart)
	}
	if _, leads := h.Part.Leading(); leads && v.LogStart > oldStart {
		// What a leader has deleted is nobody's promise any more, also where the log begins anew below it.
		maps.DeleteFunc(s.promised[h.ID], func(g *grain, _ bool) bool { return g.next <= v.LogStart })
	}
	for i := range fresh {
		if !s.take(m, h, l, &fresh[i], old, first) {
			return false
		}
	}
	s.gone(m, h, l, old, oldEnd, first)
	return s.a.w.k.Failure == nil
}

// take judges one batch that a log holds: it was written somewhere, by whom might,
// behind what lies below it here (LogMatching).
func (s *siteJudge) take(m *cluster.Machine, h *cluster.Held, l *siteLog, b *workload.Batch, old []*grain, first bool) bool {
	var prev *grain
	if n := len(l.seq); n > 0 {
		prev = l.seq[n-1]
	}
	g, others := s.a.orchard.find(h.ID, b, prev, s.a.belongsTo(h))
	if !first && !slices.Contains(old, g) && s.isRetryOnNewTimeline(m, h, b, g, others) {
		g, others = nil, nil
	}
	if g == nil && len(others) > 0 {
		o := others[0]
		s.a.fail("LogMatching", "%s %s: %s lies behind %s; it was written behind %s (log: %v)", m.Name, h.Part.Name(), o, prev, o.parent, tail(l.seq))
		return false
	}
	if g == nil {
		// All below it may be deleted, and a crash that takes back the log start has it in
		// the log again: it wasn't written behind nothing.
		if prev == nil && l.under != nil && l.under.next == b.Base {
			prev = l.under
		}
		if g = s.wrote(m, h, b, prev, first); g == nil {
			return false
		}
	} else if !first && !slices.Contains(old, g) {
		s.copied(m, h, l, g)
	}
	s.once(m, h, l, g)
	l.seq = append(l.seq, g)
	return s.a.w.k.Failure == nil
}

func tail(seq []*grain) []*grain { return seq[max(0, len(seq)-6):] }

// wrote judges a batch that nobody held before: the leader of its epoch wrote it,
// as the one broker incarnation of its timeline and epoch (OneWriter).
func (s *siteJudge) wrote(m *cluster.Machine, h *cluster.Held, b *workload.Batch, prev *grain, first bool) *grain {
	hd, err := batch.ParseHeader(b.Raw)
	if err != nil {
		s.a.fail("LogReadable", "%s %s: %s: %v", m.Name, h.Part.Name(), b, err)
		return nil
	}
	g := &grain{part: h.ID, base: b.Base, next: b.Next, epoch: b.Epoch, raw: b.Raw, parent: prev, site: s.c.Number}
	e, err := h.Part.ServingEpoch()
	rec, _ := m.Node.Image().Partition(h.ID.Topic, h.ID.Number)
	// The shard and the image learn of a new role at different times, and a promotion writes before it serves.
	changesRole := rec == nil || rec.LeaderEpoch != b.Epoch || err != nil
	if err == nil && e == b.Epoch && rec != nil && (rec.Writable || s.a.w.endsBehindFence(rec, &hd, prev)) {
		if last, ok := rec.Timelines.Last(); ok {
			g.timeline = last.ID
		}
		s.oneWriter(m, h, g)
	} else if !s.unseen(m, h, g, first, changesRole) {
		s.a.fail("OneWriter", "%s %s: %s is nobody's, and this broker doesn't lead clients' writes in its epoch (%d, %v)", m.Name, h.Part.Name(), b, e, err)
		return nil
	}
	s.a.orchard.add(g, &hd)
	return g
}

// unseen accepts a batch whose writing was not observed. Its broker must have been the leader of its epoch,
// and must either have restarted since, which first says, or be changing its role.
func (s *siteJudge) unseen(m *cluster.Machine, h *cluster.Held, g *grain, first, changesRole bool) bool {
	in := writtenIn{h.ID, g.epoch}
	leader, elected := s.leaders[in]
	if !elected || leader != m.ID || !s.hasCause(m, h, g) {
		return false
	}
	g.timeline = s.timelines[in]
	return s.a.w.k.Exempts(kernel.WrittenBeforeCrash, first && m.Life > 1) || s.a.w.k.Exempts(kernel.WrittenAtRoleChange, changesRole)
}

// hasCause reports whether a client sent the batch to the broker, or it is a marker that a coordinator or a promotion (R23) can have written.
func (s *siteJudge) hasCause(m *cluster.Machine, h *cluster.Held, g *grain) bool {
	if slices.ContainsFunc(s.a.attempts[bodySum(g.raw)], func(at attempt) bool { return at.m == m && at.part == h.ID }) {
		return true
	}
	hd, err := batch.ParseHeader(g.raw)
	if err != nil || !hd.IsControl() {
		return false
	}
	if s.a.w.crossings != nil {
		_, writable := s.timelines[writtenIn{h.ID, g.epoch}]
		return writable || isEnd(&hd, g.parent) // behind a fence, a marker must end a transaction
	}
	rec := s.records[h.ID]
	return (s.a.w.authors != nil || s.a.w.o.KafkaTransactions) && rec != nil && len(rec.Promotions) > 0
}

func (s *siteJudge) oneWriter(m *cluster.Machine, h *cluster.Held, g *grain) {
	epoch, registered := m.Node.Broker().BrokerEpoch()
	now := siteServer{s.c.Number, cluster.Server{ID: m.ID, Epoch: epoch, Life: m.Life}}
	key := writerKey{h.ID, g.timeline, g.epoch}
	before, known := s.a.writers[key]
	switch {
	case !known:
		s.a.writers[key] = now
	case before.site == now.site && cluster.JustExpired(s.a.w.k, before.Server, now.Server, registered):
	case before != now:
		s.a.fail("OneWriter", "%s: broker %d of site %d (registration %d, life %d) and %s (registration %d, life %d) both write in epoch %d on timeline %s",
			h.Part.Name(), before.ID, before.site, before.Epoch, before.Life, m.Name, now.Epoch, now.Life, g.epoch, g.timeline)
	}
}

// copied judges a batch that came into a log and was written elsewhere: into a
// mirror's leader it came from the source, where it was committed (MirrorPrefix).
func (s *siteJudge) copied(m *cluster.Machine, h *cluster.Held, l *siteLog, g *grain) {
	rec, _ := m.Node.Image().Partition(h.ID.Topic, h.ID.Number)
	if rec == nil || rec.Leader != m.ID || rec.Writable || rec.Mirror == nil || h.Part.IsFollowing() {
		return
	}
	if now := s.records[h.ID]; now != nil && g.epoch > now.LeaderEpoch {
		s.a.fail("EpochCovers", "%s %s: %s lies in the log, the leader epoch is %d (R21)", m.Name, h.Part.Name(), g, now.LeaderEpoch)
		return
	}
	sourceID := rec.Mirror.SourceClusterID
	_, applied := h.Part.Leader()
	if earlier := s.sources[writtenIn{h.ID, applied}]; applied < rec.LeaderEpoch && earlier != "" {
		sourceID = earlier // the shard learns of a new source after the image
	}
	far := s.a.w.farOf(sourceID)
	if far == nil || g.isCommitted(far) {
		return
	}
	if s.isRestored(rec.Mirror, g) {
		return
	}
	s.a.fail("MirrorPrefix", "%s %s: %s was never committed at %s (log: %v)", m.Name, h.Part.Name(), g, far.clusterID(), tail(l.seq))
}

func (w *world) farOf(id string) farCluster {
	for _, f := range w.fars {
		if f.clusterID() == id {
			return f
		}
	}
	return nil
}

// owned is Ownership: every record of epoch e on a replica with applied list L was
// written on the timeline that L names for e.
func (s *siteJudge) owned(m *cluster.Machine, h *cluster.Held, l *siteLog) {
	text, ok := h.Part.Log().TimelineCheckpoint()
	if !ok {
		return
	}
	if string(text) != l.checkpoint {
		c, err := timeline.ParseCheckpoint(text)
		if err != nil {
			return
		}
		l.checkpoint, l.applied = string(text), c.List
	} else if n := len(l.seq); n == 0 || s.a.isOf(l.seq[n-1], l.applied) {
		return
	}
	for _, g := range l.seq {
		if !s.a.isOf(g, l.applied) && g.next > l.start {
			s.a.fail("Ownership", "%s %s: %s was written on timeline %s, the applied list %v names another (log: %v)", m.Name, h.Part.Name(), g, g.timeline, l.applied, tail(l.seq))
			return
		}
	}
}

// keepsPromised is AckedIsKept: a leader that begins to serve holds everything that this cluster has promised and
// not released. One that has been replaced already cannot hold what its successors have written or mirrored.
func (s *siteJudge) keepsPromised(m *cluster.Machine, h *cluster.Held, l *siteLog, e types.LeaderEpoch) {
	if s.a.w.o.Compacted || len(s.promised[h.ID]) == 0 {
		return
	}
	have := make(map[*grain]bool, len(l.seq))
	for _, g := range l.seq {
		have[g] = true
	}
	var lacks *grain
	for g := range s.promised[h.ID] {
		replaced := s.records[h.ID] != nil && s.records[h.ID].LeaderEpoch > e
		if replaced && s.promisedIn[g] > e {
			continue
		}
		if g.next > l.start && g.epoch <= e && !have[g] && (lacks == nil || g.base < lacks.base || g.base == lacks.base && g.epoch < lacks.epoch) {
			lacks = g
		}
	}
	if lacks != nil {
		s.a.fail("AckedIsKept", "%s %s: serves in epoch %d with log [%d, %d) %v and lacks %s", m.Name, h.Part.Name(), e, l.start, l.end, tail(l.seq), lacks)
	}
}

// gone judges what a log no longer holds: what a cut took is in the vault
// (VaultComplete), and nothing that clients could read in this epoch went in it (R20).
func (s *siteJudge) gone(m *cluster.Machine, h *cluster.Held, l *siteLog, old []*grain, oldEnd types.Offset, first bool) {
	have := make(map[*grain]bool, len(l.seq))
	for _, g := range l.seq {
		have[g] = true
	}
	var cut []*grain
	for _, g := range old {
		switch {
		case have[g], s.a.w.o.Compacted && g.next <= l.end:
		case g.next <= l.start && l.start <= oldEnd:
			// The log start has passed it.
		default:
			cut = append(cut, g)
		}
	}
	if !first {
		s.jumped(m, h, l, oldEnd)
	}
	if first {
		cut = s.survivors(s.before[logKey(m, h.ID)], cut)
	}
	if len(cut) == 0 {
		return
	}
	s.a.w.k.Note(m.Name, "%s: %d batches went, %v to %v; the log is [%d, %d)", h.Part.Name(), len(cut), cut[0], cut[len(cut)-1], l.start, l.end)
	s.keepsFollowed(m, h, cut)
	s.vaulted(m, h, cut)
	if first || s.a.w.k.Failure != nil {
		return
	}
	if r, _ := m.Node.Image().Partition(h.ID.Topic, h.ID.Number); r != nil && r.Leader == m.ID && r.LeaderEpoch == l.servedIn && cut[0].next <= l.served {
		s.a.fail("CutHasEpoch", "%s %s: %v went in epoch %d, in which clients could read up to %d (R20)", m.Name, h.Part.Name(), cut[0], l.servedIn, l.served)
	}
	s.circled(m, h, l)
	s.ahead(m, h, l, cut)
	s.release(m, h, l, cut)
}

// jumped is NoSilentGap: with gap.policy=fail a mirror's log goes on above its end only
// where the adoption gave the offsets between up, or an operator said so (R28).
func (s *siteJudge) jumped(m *cluster.Machine, h *cluster.Held, l *siteLog, oldEnd types.Offset) {
	rec := s.records[h.ID]
	if rec == nil || rec.Leader != m.ID || rec.Mirror == nil || rec.Writable || s.a.w.o.ContinueOverGap || oldEnd == 0 || l.start <= oldEnd {
		return
	}
	if oldEnd < rec.Mirror.Backfill.End { // the log had not reached what the source had at its start
		return
	}
	if s.a.w.k.Exempts(kernel.GapAccepted, s.adoptedAt[h.ID] >= l.grewAt || s.a.accepted[s.c.ID+rec.Mirror.Name] >= l.grewAt) {
		return
	}
	s.a.fail("NoSilentGap", "%s %s: the log ended at %d and begins at %d (R28)", m.Name, h.Part.Name(), oldEnd, l.start)
}

// ahead is AheadOfMirror: a mirror that has more than its source, itself a mirror
// that will have it again, waits, and cuts nothing (R27). The rule speaks of the last
// epoch of both: who is ahead by an epoch can't tell it from a divergence, and cuts.
func (s *siteJudge) ahead(m *cluster.Machine, h *cluster.Held, l *siteLog, cut []*grain) {
	if n := len(l.seq); n == 0 || l.seq[n-1].epoch != cut[len(cut)-1].epoch {
		return
	}
	rec := s.records[h.ID]
	if rec == nil || rec.Leader != m.ID || rec.Mirror == nil || rec.Writable {
		return
	}
	f, ok := s.a.w.farOf(rec.Mirror.SourceClusterID).(tideFar)
	if !ok {
		return
	}
	theirs := f.c.record(h.ID)
	if theirs == nil || theirs.Writable || theirs.Mirror == nil || theirs.Mirror.State != meta.MirrorMirroring || !theirs.Timelines.Equal(rec.Timelines) {
		return
	}
	root := s.a.w.farOf(theirs.Mirror.SourceClusterID)
	g := cut[0]
	if t, ok := root.(tideFar); ok && s.adoptedAt[h.ID] < s.a.w.k.Now-2*time.Second && f.c.judge.adoptedAt[h.ID] < s.a.w.k.Now-2*time.Second {
		for held, l := range t.c.judge.logs {
			if held.ID == h.ID && l.serving >= 0 && slices.Contains(l.seq, g) && g.next <= l.served {
				s.a.fail("AheadOfMirror", "%s %s: %s is cut because %s, a mirror, lacks it; %s has it (R27)", m.Name, h.Part.Name(), g, f.c.ID, t.c.ID)
				return
			}
		}
	}
}

// release takes back what was promised of records that the leader of a mirror cuts
// by its source's word (R20).
func (s *siteJudge) release(m *cluster.Machine, h *cluster.Held, l *siteLog, cut []*grain) {
	rec, _ := m.Node.Image().Partition(h.ID.Topic, h.ID.Number)
	if rec == nil || rec.Leader != m.ID || rec.Mirror == nil || rec.Writable {
		return
	}
	s.shrunk = s.a.w.k.Now
	for _, g := range cut {
		if g.site == s.c.Number && s.promised[h.ID][g] && s.consent[consentTo{h.ID, rec.Mirror.StartID}] == "" && s.a.survives(g, rec.Timelines) && !s.sourceShrank(h.ID, rec) {
			s.a.fail("Consent", "%s %s: %s was written here and is cut for start %s, which no operator's plan covers (R24)", m.Name, h.Part.Name(), g, rec.Mirror.StartID)
			return
		}
		if g.site == s.c.Number && s.promised[h.ID][g] && len(rec.Mirror.Before) > 0 && g.next > rec.Mirror.EndBefore && s.a.survives(g, rec.Mirror.Before) {
			s.a.fail("Consent", "%s %s: %s was taken after the start's last look, at log end %d, and is cut (R25)", m.Name, h.Part.Name(), g, rec.Mirror.EndBefore)
			return
		}
		delete(s.promised[h.ID], g)
	}
	// The log start had released what it passed. That stays so where the log then
	// begins lower, at the batch that holds the source's log start, on another history.
	for g := range s.promised[h.ID] {
		if g.next <= l.start {
			delete(s.promised[h.ID], g)
		}
	}
}

// sourceShrank reports whether a partition's source may have lost records since the start: then
// a mirror follows it without anybody's plan. A start that found a mirror, another one's
// of the same cluster perhaps, goes on from where that one's history ended (R24).
func (s *siteJudge) sourceShrank(id meta.PartitionID, rec *meta.PartitionRecord) bool {
	f, ok := s.a.w.farOf(rec.Mirror.SourceClusterID).(tideFar)
	if !ok {
		return s.a.w.k.Exempts(kernel.TruncatedLikeItsSource, true)
	}
	since := s.a.begun[s.c.ID+rec.Mirror.StartID]
	if at, known := s.copies[id]; known {
		since = min(since, at)
	}
	return s.a.w.k.Exempts(kernel.TruncatedLikeItsSource, f.c.judge.shrunk >= since)
}

// epochs is EpochHistory: an epoch begins at the log end at which its first batch
// came, or lower, never above (R4), and what no batch implies is at most the last.
func (s *siteJudge) epochs(m *cluster.Machine, h *cluster.Held, l *siteLog, v log.View) {
	if v.History == nil || s.a.w.k.Failure != nil {
		return
	}
	entries := v.History.Entries()
	var prev *grain
	i := 0
	for _, g := range l.seq {
		if prev != nil && prev.epoch == g.epoch {
			prev = g
			continue
		}
		for i < len(entries) && entries[i].Epoch < g.epoch {
			i++
		}
		switch {
		case i == len(entries) || entries[i].Epoch != g.epoch:
			s.a.fail("EpochHistory", "%s %s: history %v of log [%d, %d) has no entry for %s", m.Name, h.Part.Name(), v.History, v.LogStart, v.LogEnd, g)
			return
		case entries[i].Start > max(g.base, v.LogStart), prev != nil && !s.a.w.o.Compacted && entries[i].Start != g.base && g.parent == prev && g.base == prev.next:
			s.a.fail("EpochHistory", "%s %s: entry %v of log [%d, %d) doesn't begin where %s came", m.Name, h.Part.Name(), entries[i], v.LogStart, v.LogEnd, g)
			return
		case l.grewAt == s.a.w.k.Now && g.base >= l.grewFrom && (prev == nil || prev.next <= l.grewFrom) && entries[i].Start > max(l.grewFrom, v.LogStart):
			s.a.fail("EpochHistory", "%s %s: entry %v begins above the log end %d at which %s came (R4)", m.Name, h.Part.Name(), entries[i], l.grewFrom, g)
			return
		}
		prev = g
	}
	if rec := s.records[h.ID]; s.a.w.o.Standby && prev != nil && i < len(entries)-1 && rec != nil && len(rec.Promotions) == 0 {
		s.a.fail("EpochHistory", "%s %s: the entries %v of log [%d, %d) have no records", m.Name, h.Part.Name(), entries[i+1:], v.LogStart, v.LogEnd)
	}
}

// reasonOf is the reason of a partition's failure.
func reasonOf(r *meta.PartitionRecord) core.Reason {
	if r == nil || r.Mirror == nil {
		return ""
	}
	reason, _ := core.ReasonOf(r.Mirror.Reason)
	return reason
}
