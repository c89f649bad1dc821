package mirrors

import (
	"context"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
	"tidemark/internal/storage/vfs"
)

// Stored implements cluster.Observer.
func (s *siteJudge) Stored() bool {
	kvs, rev, err := s.c.Store.Range(context.Background(), meta.KeysOf(s.c.ID).Root())
	if err != nil || rev == s.seen {
		return false
	}
	s.seen = rev
	there := map[meta.PartitionID]bool{}
	s.c.Topic = types.TopicID{}
	for _, kv := range kvs {
		key, err := meta.KeysOf(s.c.ID).Parse(kv.Key)
		if err != nil {
			continue
		}
		fresh := s.revs[kv.Key] != kv.ModRevision
		s.revs[kv.Key] = kv.ModRevision
		switch key.Kind {
		case meta.KeyBroker:
			if rec, err := meta.DecodeBroker(kv.Key, kv.Value); err == nil && fresh {
				s.clean[types.BrokerEpoch(kv.CreateRevision)] = rec.CleanShutdownEpoch
			}
		case meta.KeyName:
			if n, err := meta.DecodeName(kv.Key, kv.Value); err == nil && key.Name == cluster.TopicName {
				s.c.Topic = n.ID
			}
		case meta.KeyMirror:
			if rec, err := meta.DecodeMirror(kv.Key, kv.Value); err == nil && fresh {
				s.orderedSwitch(rec)
				s.wants[rec.Name] = rec.Want
				s.begins(rec.StartID)
				if rec.Want == meta.WantStopped && s.a.asking[s.c.ID+rec.Name] > 0 {
					s.a.issued[s.c.ID+rec.Name] = s.a.w.k.Now
				}
			}
		case meta.KeyPartition:
			id := meta.PartitionID{Topic: key.TopicID, Number: key.Partition}
			there[id] = true
			if fresh {
				s.written(kv, id)
			}
		}
	}
	s.drillsStored(kvs)
	for id := range s.records {
		if !there[id] {
			delete(s.records, id)
			delete(s.promised, id)
		}
	}
	return true
}

// written judges a partition's new record against the one before.
func (s *siteJudge) written(kv meta.KV, id meta.PartitionID) {
	rec, err := meta.DecodePartition(kv.Key, kv.Value)
	if err != nil {
		s.a.fail("EpochRises", "record %s can't be read: %v", kv.Key, err)
		return
	}
	old := s.records[id]
	s.records[id] = rec
	if rec.Leader != types.NoBroker {
		s.leaders[writtenIn{id, rec.LeaderEpoch}] = rec.Leader
	}
	if last, ok := rec.Timelines.Last(); ok && rec.Writable {
		s.timelines[writtenIn{id, rec.LeaderEpoch}] = last.ID
	}
	if rec.IsMirror() {
		s.sources[writtenIn{id, rec.LeaderEpoch}] = rec.Mirror.SourceClusterID
	}
	if s.c.Topic != id.Topic && !s.c.Topic.IsZero() && old == nil {
		return // another topic's
	}
	if old != nil && slices.Equal(kv.Value, old.Encode()) {
		return
	}
	if _, _, drilled := core.Forked(rec); drilled {
		if old != nil {
			s.epochRises(id, old, rec)
		}
		return // it is nobody's mirror, and promises nothing of the mirror's
	}
	s.a.w.k.Note(s.c.Prefix+"store", "partition %d: %s", id.Number, describe(rec))
	if rec.Mirror != nil && rec.Mirror.PlanID != "" {
		s.consent[consentTo{id, rec.Mirror.StartID}] = rec.Mirror.PlanID
	}
	if rec.IsMirror() && (old == nil || !old.IsMirror()) {
		s.copies[id] = s.a.w.k.Now
	}
	if old == nil {
		if rec.Mirror != nil && s.wants[rec.Mirror.Name] == meta.WantStopped {
			s.a.fail("PromotedOnce", "site %s partition %d is made for mirror %s, which was failed over (I-260)", s.c.ID, id.Number, rec.Mirror.Name)
		}
		return
	}
	s.epochRises(id, old, rec)
	s.elected(id, old, rec)
	s.joined(id, old, rec)
	s.promotedOnce(id, old, rec)
	s.returned(id, old, rec)
	s.opened(id, old, rec)
	s.noteTakeOver(id, rec)
	s.cutConsistently(id, old, rec)
	s.crossed(id, old, rec)
	if !old.Timelines.Equal(rec.Timelines) {
		s.adoptedAt[id] = s.a.w.k.Now
		if !rec.Writable {
			s.adopted(id, rec)
			s.noteRejoin(old, rec)
		}
	}
}

// describe is a record in one line. Ids are random, and are left out.
func describe(r *meta.PartitionRecord) string {
	out := fmt.Sprintf("leader %d epoch %d isr %v elr %v, %d timelines", r.Leader, r.LeaderEpoch, r.ISR, r.ELR, len(r.Timelines))
	if last, ok := r.Timelines.Last(); ok {
		out += fmt.Sprintf(" (last from epoch %d offset %d)", last.FirstEpoch, last.FirstOffset)
	}
	switch {
	case r.Writable:
		out += ", writable"
	case r.Fence != nil:
		out += ", fenced for " + r.Fence.ClusterID
	case r.Mirror != nil:
		out += fmt.Sprintf(", mirror %s %s %s", r.Mirror.Name, r.Mirror.State, reasonOf(r))
	}
	return out
}

// begins takes note of a start of a mirror.
func (s *siteJudge) begins(start string) {
	if _, known := s.a.begun[s.c.ID+start]; !known && start != "" {
		s.a.begun[s.c.ID+start] = s.a.w.k.Now
	}
}

// epochRises demands that a leader epoch never falls, and that it rises with every
// change of list, writable or source (R22).
func (s *siteJudge) epochRises(id meta.PartitionID, old, rec *meta.PartitionRecord) {
	if rec.LeaderEpoch < old.LeaderEpoch {
		s.a.fail("EpochRises", "site %s partition %d: leader epoch falls from %d to %d", s.c.ID, id.Number, old.LeaderEpoch, rec.LeaderEpoch)
	}
	same := old.Writable == rec.Writable && old.Timelines.Equal(rec.Timelines)
	if !same && rec.LeaderEpoch == old.LeaderEpoch {
		s.a.fail("EpochRises", "site %s partition %d: list or writable changes in epoch %d (R22)", s.c.ID, id.Number, rec.LeaderEpoch)
	}
}

// elected notes an election that was not clean: it ends what was promised (R11).
func (s *siteJudge) elected(id meta.PartitionID, old, rec *meta.PartitionRecord) {
	if rec.Leader == types.NoBroker || rec.Leader == old.Leader && rec.LeaderBrokerEpoch == old.LeaderBrokerEpoch {
		return
	}
	for _, m := range slices.Concat(old.ISR, old.ELR) {
		if m.ID == rec.Leader && (m.BrokerEpoch == rec.LeaderBrokerEpoch || s.clean[rec.LeaderBrokerEpoch] == m.BrokerEpoch) {
			return
		}
	}
	s.a.w.k.Probe(kernel.UncleanElection.Probe())
	s.a.w.k.Note(s.c.Prefix+"store", "partition %d: an unclean election ends what was promised", id.Number)
	s.shrunk, s.uncleanly[id] = s.a.w.k.Now, true
	delete(s.promised, id)
}

// promotedOnce judges a record that became writable: a promotion is one
// transaction, of the present start, that was ordered since it began (R23).
func (s *siteJudge) promotedOnce(id meta.PartitionID, old, rec *meta.PartitionRecord) {
	where := fmt.Sprintf("site %s partition %d", s.c.ID, id.Number)
	if len(rec.Promotions) > len(old.Promotions) {
		made := rec.Promotions[len(rec.Promotions)-1]
		s.a.w.k.Probe("promotion")
		for _, p := range old.Promotions {
			if p.StartID == made.StartID {
				s.a.fail("PromotedOnce", "%s: one start is promoted to epoch %d and again to epoch %d", where, p.PromotedEpoch, made.PromotedEpoch)
			}
		}
		if last, ok := rec.Timelines.Last(); !ok || !rec.Writable || len(rec.Timelines) != len(old.Timelines)+1 || last.FirstEpoch != rec.LeaderEpoch {
			s.a.fail("PromotedOnce", "%s: a promotion leaves %s; before it, %s", where, describe(rec), describe(old))
		}
		if asked, ok := s.a.issued[s.c.ID+made.Mirror]; !ok || asked < s.a.begun[s.c.ID+made.StartID] {
			s.a.fail("PromotedOnce", "%s: a start that was first seen at %v is promoted, and a failover was last asked for at %v", where, s.a.begun[s.c.ID+made.StartID].Round(time.Millisecond), asked.Round(time.Millisecond))
		}
	}
	wasMirror := old.IsMirror() && old.Mirror.State != meta.MirrorStarting
	if rec.Writable && !old.Writable && wasMirror && rec.Timelines.Equal(old.Timelines) {
		s.a.fail("PromotedOnce", "%s: a mirror becomes writable on its source's timeline: %s", where, describe(rec))
	}
}

// consentTo is one partition's start: each quotes a plan of its own.
type consentTo struct {
	id    meta.PartitionID
	start string
}

// adopted judges the adoption of another list: what this cluster's clients were
// promised on timelines that it gives up needs an operator's plan (R24), and is no
// longer promised.
func (s *siteJudge) adopted(id meta.PartitionID, rec *meta.PartitionRecord) {
	lost := 0
	var example *grain
	for g := range s.promised[id] {
		if s.a.survives(g, rec.Timelines) {
			continue
		}
		if g.site == s.c.Number {
			if rec.Mirror != nil && len(rec.Mirror.Before) > 0 && g.next > rec.Mirror.EndBefore && s.a.survives(g, rec.Mirror.Before) {
				s.a.fail("Consent", "site %s partition %d: %s was taken after the start's last look, at log end %d, and is given up (R25)", s.c.ID, id.Number, g, rec.Mirror.EndBefore)
				return
			}
			lost++
			if example == nil || g.base < example.base {
				example = g
			}
		}
		delete(s.promised[id], g)
		s.givenUp[g] = rec.LeaderEpoch
	}
	if lost == 0 || rec.Mirror == nil {
		return
	}
	s.a.w.k.Probe("adoption gives up own records")
	plan, shown := s.a.plans[s.c.ID+s.consent[consentTo{id, rec.Mirror.StartID}]]
	switch {
	case len(rec.Mirror.Before) == 0 || !s.a.survives(example, rec.Mirror.Before):
		// Given up by an earlier start, or by a source that was followed.
	case s.consent[consentTo{id, rec.Mirror.StartID}] == "":
		s.a.fail("Consent", "site %s partition %d: %d batches that were written here are given up without a plan, %s among them (R24)", s.c.ID, id.Number, lost, example)
	case shown && plan.LogEnd != rec.Mirror.EndBefore:
		s.a.fail("Consent", "site %s partition %d: the plan was made at log end %d, the adoption at %d (R24, R25)", s.c.ID, id.Number, plan.LogEnd, rec.Mirror.EndBefore)
	}
}

// keptElsewhere reports whether another replica's vault has the batch.
func (s *siteJudge) keptElsewhere(m *cluster.Machine, h *cluster.Held, g *grain) bool {
	return slices.ContainsFunc(s.c.Machines, func(o *cluster.Machine) bool {
		other := o.Held(h.ID)
		return o != m && other != nil && s.keptBy(o, other)[keptKey(g.base, g.raw)]
	})
}

// vaulted demands that what a cut removed is in the vault, as a loss of power would leave it (VaultComplete).
func (s *siteJudge) vaulted(m *cluster.Machine, h *cluster.Held, cut []*grain) {
	kept := s.keptBy(m, h)
	if s.a.w.o.Compacted { // what compaction took meanwhile can't be told from the rest, but for the last
		cut = cut[len(cut)-1:]
	}
	for _, g := range cut {
		if kept[keptKey(g.base, g.raw)] || s.a.w.o.Compacted && kept[fmt.Sprint(g.base)] {
			continue
		}
		if s.mayDrop(g, func() bool { return h.Part.IsFollowing() && s.keptElsewhere(m, h, g) }) {
			continue
		}
		s.a.fail("VaultComplete", "%s %s: %s was cut and is in no vault entry that survives a loss of power", m.Name, h.Part.Name(), g)
		return
	}
}

func keptKey(base types.Offset, raw []byte) string { return fmt.Sprint(base, cluster.SumOf(raw)) }

// keptBy is everything that a machine's vault was ever seen to hold of a partition.
func (s *siteJudge) keptBy(m *cluster.Machine, h *cluster.Held) map[string]bool {
	key := logKey(m, h.ID)
	kept := s.kept[key]
	if kept == nil {
		kept = map[string]bool{}
		s.kept[key] = kept
	}
	v, err := vault.Open(vault.Options{FS: m.Mem.CrashClone(vfs.CrashConfig{}), Dir: kernel.LogDir + "/vault", MaxBytes: -1, MaxAge: -1, Now: m.Wall.Now, Logger: s.c.Logger, ReadOnly: true})
	if err != nil {
		s.a.w.k.Note("CHECK", "%s: its vault can't be opened: %v", m.Name, err)
		return kept
	}
	entries, err := v.List()
	if err != nil {
		return kept
	}
	for _, e := range entries {
		if e.TopicID != h.ID.Topic || e.Partition != h.ID.Number || kept[e.ID] {
			continue
		}
		kept[e.ID] = true
		_ = v.Batches(e.ID, func(hd *batch.Header, raw []byte) error { // what can't be read is missed
			kept[keptKey(hd.BaseOffset, raw)], kept[fmt.Sprint(hd.BaseOffset)] = true, true
			return nil
		})
	}
	return kept
}

// watchGroups is GroupNotAhead: while a mirrored or promoted partition answers
// clients, no committed offset of a group lies beyond its log end.
func (a *arbiter) watchGroups() {
	for _, c := range a.w.sites {
		for _, m := range c.Machines {
			if m.Serves() && m.Node.Groups() != nil {
				m.Task(func() { a.compareGroups(c, m) })
			}
		}
	}
	a.w.k.After(700*time.Millisecond, "groups are looked at", a.watchGroups)
}

// lateCommit is how long a consumer's commit may be under way; what it then does to
// a log that was cut meanwhile is its own.
const lateCommit = 8 * time.Second

func (a *arbiter) compareGroups(c *site, m *cluster.Machine) {
	for number := range a.w.sites {
		for _, name := range groupsAt(number) {
			if at, ok := a.committed[name]; ok && number == c.Number && a.w.k.Now-at < lateCommit {
				continue
			}
			a.compareGroup(c, m, name)
		}
	}
}

func (a *arbiter) compareGroup(c *site, m *cluster.Machine, name string) {
	topic := c.TopicID()
	ends := func() map[int32]types.Offset {
		out := map[int32]types.Offset{}
		for n := range int32(a.w.o.Partitions) {
			if end, ok := a.mirroredEnd(c, meta.PartitionID{Topic: topic, Number: n}); ok {
				out[n] = end
			}
		}
		return out
	}
	before, own := ends(), a.ownCommits[name]
	acknowledged := own != nil && own.acknowledged && own.site == c
	list, code := m.Node.Groups().Offsets(m.Node.Context(), name)
	if code != 0 {
		return
	}
	a.checkOffsetsKept(c, name, list)
	after := ends()
	for _, o := range list {
		from, ok := before[o.Partition]
		to, still := after[o.Partition]
		if acknowledged && own == a.ownCommits[name] && o.Topic == cluster.TopicName && o.Partition == own.partition {
			a.checkNotRewound(name, own, o.Offset)
		}
		if ok && still && o.Topic == cluster.TopicName && o.Offset > max(from, to) {
			a.fail("GroupNotAhead", "%s: group %s has committed %d of partition %d, whose log ends at %d", m.Name, name, o.Offset, o.Partition, to)
		}
	}
}

// mirroredEnd is the log end of a partition that mirrors, or was promoted, and answers clients.
func (a *arbiter) mirroredEnd(c *site, id meta.PartitionID) (types.Offset, bool) {
	r := c.record(id)
	if s := c.judge; r == nil || r.Mirror == nil || a.w.k.Exempts(kernel.PositionInvalidated, s.shrunk >= 0 && r.Writable || s.uncleanly[id]) {
		return 0, false
	}
	m := c.Machine(r.Leader)
	if m == nil || !m.Serves() {
		return 0, false
	}
	part, held := m.Node.Broker().Partition(id.Topic, id.Number)
	if !held {
		return 0, false
	}
	if e, err := part.ServingEpoch(); err != nil || e != r.LeaderEpoch {
		return 0, false
	}
	v, open := part.View()
	return v.LogEnd, open
}

// final reads everything once more, and compares a mirror with its source.
func (a *arbiter) final() {
	for _, c := range a.w.sites {
		s := c.judge
		for _, m := range c.Machines {
			for _, h := range m.Parts {
				if isOurs(h) {
					a.finalLog(s, m, h)
				}
			}
		}
	}
}

func (a *arbiter) finalLog(s *siteJudge, m *cluster.Machine, h *cluster.Held) {
	v, ok := h.Part.View()
	l := s.logs[h]
	if !ok || l == nil {
		return
	}
	got, err := workload.ReadFrom(h.Part.Log(), v.LogStart)
	if err != nil {
		a.fail("LogReadable", "%s %s at the end: %v", m.Name, h.Part.Name(), err)
		return
	}
	if len(got) != len(l.seq) && !a.w.o.Compacted {
		a.fail("LogReadable", "%s %s at the end: %d batches, %d when it was looked at last", m.Name, h.Part.Name(), len(got), len(l.seq))
		return
	}
	rec := s.records[h.ID]
	if rec == nil || rec.Writable || rec.Mirror == nil || rec.Mirror.State != meta.MirrorMirroring {
		return
	}
	far := a.w.farOf(rec.Mirror.SourceClusterID)
	if f, ok := far.(tideFar); ok {
		a.equal(m, h, l, f.c)
	}
	if a.w.o.Compacted {
		a.keysKept(m, h, l, got, far)
	}
	if f, ok := far.(kafkaFar); ok && a.w.relaxed {
		a.recordsKept(m, h, l, got, f)
	}
	a.w.k.Probe("end: mirror equals its source")
}

// equal demands equal batches of a mirror and its source wherever both hold an offset (Convergence).
func (a *arbiter) equal(m *cluster.Machine, h *cluster.Held, l *siteLog, c *site) {
	s := c.judge
	r := s.records[h.ID]
	if r == nil || a.w.o.Compacted {
		return
	}
	lead := c.Machine(r.Leader)
	if lead == nil || lead.Held(h.ID) == nil {
		return
	}
	theirs := s.logs[lead.Held(h.ID)]
	if theirs == nil {
		return
	}
	have := map[*grain]bool{}
	for _, g := range theirs.seq {
		have[g] = true
	}
	for _, g := range l.seq {
		if g.base >= theirs.start && g.next <= theirs.end && !have[g] {
			a.fail("Convergence", "%s %s at the end: %s is in its log and not in its source's, %s", m.Name, h.Part.Name(), g, lead.Name)
			return
		}
	}
}
