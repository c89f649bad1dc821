package mirrors

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/kafkamodel"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/storage/log"
)

// world is a run of two or three clusters that mirror each other, with
// operators on all of them, and perhaps a cluster of another make where the topic
// began. Each cluster is that of package cluster: production nodes, whose mirrors
// reach the other clusters over a simulated link.
type world struct {
	k        *kernel.Kernel
	o        *Options
	mutation *mutation
	net      *kernel.Network
	sites    []*site
	kafka    *kafkamodel.Source // the model of a Kafka cluster and what happens to it; nil if there is none
	fars     []farCluster
	pens     []*pen
	check    *arbiter
	authors  *authors // of transactions; nil: there are none
	// crossings are transactions with coordinators at all clusters; nil: there are none.
	crossings *crossings
	// adoption is nil unless running producers follow promotions.
	adoption *adoption
	outage   *outage // nil until one begins
	stale    *stale

	pids     types.ProducerID
	relaxed  bool // Kafka has turned compaction off
	healed   bool
	healedAt time.Duration
	verbs    map[string]int // that operators asked for, by name
	late     lateResponses
}

func newMirrors(seed uint64, o *Options, m *mutation, s *kernel.Story) *world {
	k := kernel.New(seed, s)
	k.Buggify = o.Buggify
	w := &world{k: k, o: o, mutation: m, pids: 1000, verbs: map[string]int{}, late: lateResponses{}}
	w.net = kernel.NewNetwork(k, &o.Messages)
	w.check = newArbiter(w)
	if o.Kafka {
		w.addKafka()
	}
	for i := range o.Sites {
		w.addSite(i)
	}
	for n := range o.Partitions {
		for i := range o.Producers {
			w.pens = append(w.pens, newPen(w, i, n))
		}
	}
	w.advanceStores()
	if !o.Kafka {
		w.sites[0].OrderTopic()
	}
	w.check.watchGroups()
	w.beginAuthors()
	w.beginCrossings()
	w.beginAdoption()
	return w
}

func (w *world) addKafka() {
	w.kafka = kafkamodel.New(w.k, kafkamodel.Options{Partitions: w.o.Partitions, SlowReplica: w.o.SlowReplica, Zombie: w.o.Zombie, Compacted: w.o.Compacted, Transactions: w.o.KafkaTransactions})
	w.fars = append(w.fars, kafkaFar{w: w, s: w.kafka})
}

// mirrorsStepsMost bounds a run.
const mirrorsStepsMost = 900_000

func (w *world) Bounds() (time.Duration, time.Duration, int) {
	return w.o.Length, w.o.Calm, mirrorsStepsMost
}

func (w *world) End() {
	for _, c := range w.sites {
		c.End()
	}
	if w.authors != nil {
		w.authors.p.Discard()
	}
}

// advanceStores moves the stores' clocks now and then, as advanceStore does.
func (w *world) advanceStores() {
	for _, c := range w.sites {
		c.StoreNow()
		c.StoreChanged()
	}
	w.k.After(250*time.Millisecond, "store clock", w.advanceStores)
}

// Heal ends all faults.
func (w *world) Heal() {
	w.k.Note("PLAN", "all faults end")
	w.healed, w.healedAt = true, w.k.Now
	w.net.Heal()
	w.k.Buggify = false
	for _, c := range w.sites {
		c.BeginCalm()
		for _, m := range c.Machines {
			m.Heal()
			if w.o.VaultBytes >= 0 && m.Up() {
				m.RestartLater("vault.max.bytes is raised")
			}
		}
		c.StoreChanged()
	}
	w.o.VaultBytes = -1 // an operator raises vault.max.bytes
	if w.kafka != nil {
		w.kafka.Heal()
	}
	w.push()
}

// push has clients and operators go on after the faults: a record now and then where
// one may be written, and the verbs that end what only an operator may end.
func (w *world) push() {
	if since := w.k.Now - w.healedAt; since > 10*time.Second && since < 40*time.Second {
		for _, l := range w.pens {
			if len(l.Queue) == 0 {
				l.Write(1)
			}
		}
		w.pushKafka()
	}
	for _, c := range w.sites {
		c.ElectStuck()
		w.pushDrills(c)
		w.tidyUp(c)
	}
	w.k.After(2*time.Second, "clients go on", w.push)
}

// pushKafka has the cluster that is no Tidemark take a record in every epoch that has
// none. Without one, a mirror whose source is a mirror doesn't learn of an unclean election at the
// root: its source lacks records of the last epoch that both know, as if it were behind, and it
// waits for them (R27).
func (w *world) pushKafka() {
	if w.kafka == nil || !w.kafka.Exists {
		return
	}
	for _, p := range w.kafka.Parts {
		if r := p.Lead(); r != nil && (r.Tail == nil || r.Tail.Epoch < p.Epoch) {
			w.kafka.Write(p, 1, w.k.Dice("kafka goes on"))
		}
	}
}

// tidyUp is the operator who looks at a cluster after the faults: fences whose
// switchover died are opened, paused mirrors go on, gaps are accepted, a broker on
// which a partition couldn't be opened is started anew.
func (w *world) tidyUp(c *site) {
	if w.k.Now-w.healedAt < 15*time.Second {
		return
	}
	image := c.Image(w.k.Dice("heal"))
	if image == nil {
		return
	}
	for e := range image.Mirrors() {
		if e.Record.Want == meta.WantPaused {
			w.ask(c, "resume", e.ID)
		}
		w.allowRepairs(c, e.ID)
	}
	for p := range image.PartitionsOf(c.TopicID()) {
		c.restartUnopened(p)
		switch r := p.Record; {
		case r == nil:
		case r.Fence != nil && w.k.Now-w.healedAt > 2*time.Minute:
			w.leftClosed(c, p.ID, r.Fence)
			w.ask(c, "reopen", "")
		case r.IsMirror() && r.Mirror.State == meta.MirrorFailed:
			if reason, _ := core.ReasonOf(r.Mirror.Reason); reason == core.SourceGap {
				w.ask(c, "accept-gap", r.Mirror.Name)
			}
		}
	}
}

// Unfinished says what has not converged, "" if everything has.
func (w *world) Unfinished() string {
	for _, c := range w.sites {
		if why := w.unsettled(c); why != "" {
			return c.ID + ": " + why
		}
	}
	for _, l := range w.pens {
		if why := l.behind(); why != "" {
			return why
		}
	}
	return w.crossings.unfinished()
}

// unsettled says what one cluster lacks.
func (w *world) unsettled(c *site) string {
	for _, m := range c.Machines {
		if !m.Serves() {
			return m.Name + " doesn't serve"
		}
	}
	image := c.Machines[0].Node.Image()
	for e := range image.Mirrors() {
		if e.Record.Want == meta.WantPaused {
			return "mirror " + e.ID + " is paused"
		}
	}
	if why := w.drillsUnsettled(c, image); why != "" {
		return why
	}
	topic := c.TopicID()
	if topic.IsZero() {
		if c.Number == 0 && !w.o.Kafka {
			return "the topic isn't there"
		}
		return w.mayLackTopic(c, image)
	}
	for p := range image.PartitionsOf(topic) {
		if why := c.Behind(p); why != "" && !servesNobody(p.Record) {
			return fmt.Sprintf("partition %d: %s", p.ID.Number, why)
		}
		if why := cmp.Or(w.astray(c, image, p), w.awaitsComparison(c, p.ID)); why != "" {
			return fmt.Sprintf("partition %d: %s", p.ID.Number, why)
		}
	}
	return ""
}

// servesNobody reports whether a partition has adopted no list yet: its leader answers
// no follower (R19), so that the ISR doesn't grow, and there is nothing to follow.
// Whether it may stand like that, astray judges.
func servesNobody(r *meta.PartitionRecord) bool {
	return r != nil && r.IsMirror() && len(r.Timelines) == 0
}

// mayLackTopic says why a site without the topic ought to have it.
func (w *world) mayLackTopic(c *site, image *meta.Image) string {
	for e := range image.Mirrors() {
		if e.Record.Want != meta.WantRunning {
			continue
		}
		far := w.farAt(e.Record.Bootstrap)
		if t, ok := far.(tideFar); ok && t.c.TopicID().IsZero() {
			continue // nothing there to copy
		}
		if id := e.Record.SourceClusterID; id != "" && w.farOf(id) != far {
			continue // an operator has led it to another cluster than the one that it follows, which is refused (R26)
		}
		return "mirror " + e.ID + " runs and has not made the topic"
	}
	return ""
}

// astray says what is wrong with a partition that mirrors, or was to be something else by now.
func (w *world) astray(c *site, image *meta.Image, p *meta.Partition) string {
	r := p.Record
	switch {
	case r.Fence != nil:
		return "it is fenced"
	case r.Writable:
		return ""
	case r.Mirror == nil:
		return "it is read-only and no mirror"
	}
	e, ok := image.Mirror(r.Mirror.Name)
	if !ok {
		return "its mirror " + r.Mirror.Name + " is gone"
	}
	if e.Record.Want == meta.WantStopped {
		return "its mirror was failed over and it isn't writable"
	}
	reason, _ := core.ReasonOf(r.Mirror.Reason)
	switch r.Mirror.State {
	case meta.MirrorFailed:
		return w.mayFail(c, p, w.farAt(e.Record.Bootstrap), reason, r.Mirror.Reason)
	case meta.MirrorMirroring:
		return w.behindSource(c, p, w.farAt(e.Record.Bootstrap))
	}
	if w.roundabout(c, p.ID, map[int]bool{}) || r.Mirror.State == meta.MirrorLogAlignment && w.hasNoList(p.ID, w.farAt(e.Record.Bootstrap)) {
		return ""
	}
	return "it is " + r.Mirror.State + " " + r.Mirror.Reason
}

// hasNoList reports whether a source is a mirror that has adopted no list itself, so that
// there is none to adopt from it. Whether it may stand like that is judged where it is.
func (w *world) hasNoList(id meta.PartitionID, far farCluster) bool {
	f, ok := far.(tideFar)
	if !ok {
		return false
	}
	r := f.c.record(id)
	return r != nil && r.IsMirror() && len(r.Timelines) == 0
}

// roundabout reports whether a partition waits for mirrors that wait for it: two
// sites that were made mirrors of each other's mirrors have no primary. R25
// refuses it where it is seen; nothing is lost by it.
func (w *world) roundabout(c *site, id meta.PartitionID, seen map[int]bool) bool {
	if seen[c.Number] {
		return true
	}
	seen[c.Number] = true
	r := c.record(id)
	if r == nil || r.Writable || r.Mirror == nil {
		return false
	}
	for _, e := range c.mirrorRecords() {
		if e.Name == r.Mirror.Name {
			if t, ok := w.farAt(e.Bootstrap).(tideFar); ok {
				return w.roundabout(t.c, id, seen)
			}
		}
	}
	return false
}

// mayFail reports whether a partition may stay FAILED for its reason.
func (w *world) mayFail(c *site, p *meta.Partition, far farCluster, reason core.Reason, text string) string {
	// An operator may have pointed the mirror at a cluster that never had the topic.
	if t, ok := far.(tideFar); ok && reason == core.SourceTopicGone && t.c.TopicID().IsZero() {
		w.k.Probe("end: mirror stays FAILED, " + string(reason))
		return ""
	}
	switch reason {
	case core.TopicIDMismatch, core.SourceTopicGone:
		if w.kafka != nil && w.kafka.TopicsCreated > 1 {
			w.k.Probe("end: mirror stays FAILED, " + string(reason))
			return ""
		}
	case core.SourceRewritten:
		if w.kafka != nil && slices.ContainsFunc(w.kafka.Parts, func(p *kafkamodel.Partition) bool { return p.Rewritten }) {
			w.k.Probe("end: mirror stays FAILED, " + string(reason))
			return ""
		}
	case core.SourceInconsistent:
		if w.o.KIP1279 { // it was promoted anew: fail over here and back again (docs/internals/adr/0016)
			w.k.Probe("end: mirror stays FAILED, " + string(reason))
			return ""
		}
	case core.PlanRequired, core.AheadOfSource, core.UnrelatedLogs, core.OtherCluster, core.SourceIsMirror, core.MirrorLoop:
		w.k.Probe("end: mirror stays FAILED, " + string(reason)) // the operator's to decide
		return ""
	}
	if w.roundabout(c, p.ID, map[int]bool{}) {
		return ""
	}
	return "it is FAILED and nothing justifies it: " + text
}

// behindSource says what a running mirror lacks of its source.
func (w *world) behindSource(c *site, p *meta.Partition, far farCluster) string {
	end := w.leaderEnd(c, p.ID)
	switch f := far.(type) {
	case tideFar:
		r := f.c.record(p.ID)
		if r == nil {
			return "its source has another topic, or none, and it doesn't say so"
		}
		if at := w.leaderEnd(f.c, p.ID); at != end {
			if w.roundabout(c, p.ID, map[int]bool{}) || end > at && w.isStalled(f.c, p.ID) {
				return "" // ahead of a mirror that stands still
			}
			return fmt.Sprintf("the log ends at %d, the source's at %d", end, at)
		}
		// A source that lost its last records may have as many others by now, before its mirror asks again.
		ours, theirs := w.lastEpoch(c, p.ID), w.lastEpoch(f.c, p.ID)
		if ours != theirs && ours >= 0 && theirs >= 0 && !w.roundabout(c, p.ID, map[int]bool{}) {
			return fmt.Sprintf("the last record is of epoch %d, the source's of %d", ours, theirs)
		}
	case kafkaFar:
		if p.ID.Topic != f.s.Topic {
			return "the source's topic is another one and it doesn't say so"
		}
		l := f.s.Parts[p.ID.Number].Lead()
		if l == nil || l.HighWatermark != l.End {
			return "the source has not settled"
		}
		if l.End != end {
			return fmt.Sprintf("the log ends at %d, the source's at %d", end, l.End)
		}
	}
	return ""
}

// isStalled reports whether a partition is a failed mirror, or copies from one through a chain of mirrors.
func (w *world) isStalled(c *site, id meta.PartitionID) bool {
	for range w.fars {
		r := c.record(id)
		if r == nil || !r.IsMirror() {
			return false
		}
		if r.Mirror.State == meta.MirrorFailed {
			return true
		}
		upstream, isTidemark := w.farOf(r.Mirror.SourceClusterID).(tideFar)
		if !isTidemark {
			return false
		}
		c = upstream.c
	}
	return false
}

// leaderEnd is the log end of a partition's leader, -1 if it can't be seen.
func (w *world) leaderEnd(c *site, id meta.PartitionID) types.Offset {
	v, ok := w.leaderView(c, id)
	if !ok {
		return -1
	}
	return v.LogEnd
}

// lastEpoch is the leader epoch of a partition's last record, NoLeaderEpoch if its leader
// holds none or can't be seen.
func (w *world) lastEpoch(c *site, id meta.PartitionID) types.LeaderEpoch {
	v, ok := w.leaderView(c, id)
	if !ok || v.LogStart >= v.LogEnd {
		return types.NoLeaderEpoch
	}
	e, ok := v.History.EpochForOffset(v.LogEnd - 1)
	if !ok {
		return types.NoLeaderEpoch
	}
	return e
}

// leaderView is the log of a partition's leader, false if it can't be seen.
func (w *world) leaderView(c *site, id meta.PartitionID) (log.View, bool) {
	r := c.record(id)
	if r == nil {
		return log.View{}, false
	}
	m := c.Machine(r.Leader)
	if m == nil || !m.Serves() {
		return log.View{}, false
	}
	part, ok := m.Node.Broker().Partition(id.Topic, id.Number)
	if !ok {
		return log.View{}, false
	}
	return part.View()
}

// Final reads everything once more and compares all replicas of all clusters.
func (w *world) Final() {
	w.check.final()
	w.crossings.final()
}
