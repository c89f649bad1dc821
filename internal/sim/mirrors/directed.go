package mirrors

import (
	"fmt"
	"slices"
	"time"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/timeline"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kernel"
)

// Directed actions order several things that must meet: left to chance, a mixture
// needs thousands of runs for them. What they order is what operators and faults may do.

// overslept is how long an oversleep may take.
const overslept = 25 * time.Second

// oversleep has the image of an in-sync follower stand still while its partition fails back
// to another cluster and is failed over again. Then the leader stops, in order, and the
// follower is elected: the next record that it sees has it lead another history than
// the one that it followed (R19).
func (w *world) oversleep(d kernel.Dice) string {
	c, id, ok := w.anyPart(d)
	if !ok {
		return ""
	}
	sleeper, far := c.inSyncFollower(c.record(id)), w.writtenBeside(c, id)
	if sleeper == nil || far == nil {
		return ""
	}
	asleep := kernel.Direction{From: c.WatchName(), To: sleeper.Name}
	if w.net.IsCut(asleep.From, asleep.To) {
		return ""
	}
	w.net.Cut[asleep]++
	over, tries := w.k.Now+overslept, 0
	promoting, stopping := false, false
	var next func()
	next = func() {
		r := c.record(id)
		switch {
		case w.healed: // nothing is cut any more
			return
		case r == nil || w.k.Now > over || stopping && r.Leader == sleeper.ID:
			c.Store.Compact(1 << 40) // its watch can't go on: it reads anew, and sees nothing of what was in between
			w.net.Cut[asleep]--
			c.PokeAll()
			return
		case !promoting && r.Writable:
			if tries++; tries%10 == 1 { // a plan may have been out of date
				w.failBackTo(d, c, far)
			}
		case !promoting && r.IsMirror() && r.Mirror.State != meta.MirrorStarting:
			promoting = w.ask(c, "failover", r.Mirror.Name)
		case promoting && !stopping && r.Writable:
			if m := c.Machine(r.Leader); m != nil {
				stopping = m.ShutDown(10 * time.Second)
			}
		}
		w.k.After(200*time.Millisecond, "oversleep", next)
	}
	next()
	return fmt.Sprintf("%s's image stands still, and its cluster fails back to %s and over", sleeper.Name, far.clusterID())
}

// oversleepOffice has a group commit at a partition's end. A while later the coordinator of
// the cluster's groups stops, in order, while the image of the replica that is elected in its
// place stands still, and the partition fails back to another cluster: its cut meets a
// coordinator that has yet to hear of its office (I-250).
func (w *world) oversleepOffice(d kernel.Dice) string {
	c, id, ok := w.anyPart(d)
	if !ok || w.writtenBeside(c, id) == nil {
		return ""
	}
	m := c.Machine(c.record(id).Leader)
	if m == nil || !m.Serves() {
		return ""
	}
	what := w.commitAs(d, m, kernel.Pick(d, groupsAt(c.Number)...), id.Number, 0)
	if what != "" {
		w.k.After(lateCommit+time.Second, "oversleep", func() { w.moveOffice(c, id) })
	}
	return what
}

// moveOffice is the rest of oversleepOffice.
func (w *world) moveOffice(c *site, id meta.PartitionID) {
	office, r := c.offsetsRecord(), c.record(id)
	if office == nil || r == nil || w.healed {
		return
	}
	far, sleeper, held, lead := w.writtenBeside(c, id), c.inSyncFollower(office), c.Machine(office.Leader), c.Machine(r.Leader)
	switch {
	case far == nil, sleeper == nil, held == nil, lead == nil, lead == sleeper, lead == held:
		return
	}
	asleep := kernel.Direction{From: c.WatchName(), To: sleeper.Name}
	if w.net.IsCut(asleep.From, asleep.To) || !held.ShutDown(time.Second) {
		return
	}
	w.k.Note(c.Prefix+"store", "%s's image stands still", sleeper.Name)
	w.net.Cut[asleep]++
	over, tries, cut := w.k.Now+overslept, 0, time.Duration(0)
	var next func()
	next = func() {
		r, o := c.record(id), c.offsetsRecord()
		switch {
		case w.healed: // nothing is cut any more
			return
		case r == nil || o == nil || w.k.Now > over || cut > 0 && w.k.Now > cut+time.Second:
			w.net.Cut[asleep]--
			c.PokeAll()
			return
		case o.Leader != sleeper.ID:
		case r.Writable:
			if tries++; tries%10 == 1 { // a plan may have been out of date
				w.order(lead, "failback "+mirrorOf(far), w.failingBack(c, far, 0, true, true))
			}
		case cut == 0 && r.IsMirror() && r.Mirror.State != meta.MirrorStarting:
			w.k.Probe("directed: a cut beside a coordinator that has yet to hear of its office")
			cut = w.k.Now
		}
		w.k.After(200*time.Millisecond, "oversleep", next)
	}
	next()
}

// offsetsRecord is the record of the groups' one partition at a site, nil if there is none.
func (c *site) offsetsRecord() *meta.PartitionRecord {
	return c.record(meta.PartitionID{Topic: c.TopicNamed(coordinator.OffsetsTopic)})
}

// writtenBeside finds another cluster at which clients may write a partition, and
// a failback to which takes records of c; nil if there is none.
func (w *world) writtenBeside(c *site, id meta.PartitionID) farCluster {
	ours := c.record(id)
	if ours == nil || !ours.Writable {
		return nil
	}
	for _, f := range w.fars {
		t, ok := f.(tideFar)
		if !ok || t.c == c {
			continue
		}
		theirs := t.c.record(id)
		if theirs == nil || !theirs.Writable {
			continue
		}
		n := timeline.Compare(ours.Timelines, theirs.Timelines).Shared
		for _, l := range []timeline.List{ours.Timelines, theirs.Timelines} {
			if n > 0 && n < len(l) && l[n].FirstOffset < w.leaderEnd(c, id) {
				return f
			}
		}
	}
	return nil
}

// inSyncFollower finds a replica that is in sync and doesn't lead; nil if there is none.
func (c *site) inSyncFollower(r *meta.PartitionRecord) *cluster.Machine {
	for _, m := range c.Machines {
		if m.Serves() && m.ID != r.Leader && r.InISR(m.ID) && slices.Contains(r.Replicas, m.ID) {
			return m
		}
	}
	return nil
}
