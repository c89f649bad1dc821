//go:build kafka

package scenarios

import (
	"slices"
	"syscall"
	"time"
)

// These steps restore times that the standby, or one of its nodes, did not see.

// gapBeginsWithin is how long after an outage has begun the history may still count as current.
const gapBeginsWithin = 3 * time.Second

// nodeAway stops a node of three, and returns the function that generates its return.
func (g *generator) nodeAway() (comeBack func()) {
	peer, signal := oneOf(g, 0, 0, 1), oneOf(g, syscall.SIGTERM, syscall.SIGTERM, syscall.SIGKILL)
	g.add(func(r *run) {
		r.awaitReady()
		r.peers[peer].End(signal)
		r.cover("event: node away")
	}, "node %d is %v", peer+1, signal)
	return func() { g.add(func(r *run) { r.peers[peer].StartReady() }, "node %d starts again", peer+1) }
}

// restoreInsideOutage asks for a time at which the standby did not see Kafka.
func (g *generator) restoreInsideOutage() {
	g.using(g.extras, func() {
		if !g.percent(15) || g.special() {
			return
		}
		m, kind, name := &restoring{}, oneOf(g, outageKinds...), g.anyTopic()
		g.beginOutage(kind)
		g.nested(func() {
			g.write(load{topic: name, count: 4, keys: "a", distinct: 4})
			g.add(func(r *run) { m.beginUnseen(r, name) }, "choose a moment for %s", name)
			g.write(load{topic: name, count: 2, keys: "a", distinct: 2})
		})
		g.add(func(r *run) { r.endOutage(kind); m.copyUnseen() }, "the outage ends; restore a copy on the standby")
	})
}

// beginUnseen chooses a moment during an outage, later than the last write by more than the history's precision.
func (m *restoring) beginUnseen(r *run, name string) {
	m.run, m.topic = r, r.name(name)
	m.moment = time.Now().Add(gapBeginsWithin)
	r.await("the moment has passed", func() error { return errorUnless(time.Now().After(m.moment), "it has not") })
	m.before = r.source.ledger[m.topic].Clone()
}

// copyUnseen requires a rejection for a gap that the history lists, or else the right records.
func (m *restoring) copyUnseen() {
	prefix := m.name("here.")
	out := m.tryRestore(nil, "--topic", m.topic, "--prefix", prefix)
	if out.code == 0 {
		m.checkRestored(m.tidemark, prefix)
		m.must(m.mirror(nil, "restore", "--discard", "--prefix", prefix, "--yes").err())
		return
	}
	type gap struct{ From, To int64 }
	var history struct{ Gaps []gap }
	m.must(m.get("/restores", &history))
	if at := m.moment.UnixMilli(); !slices.ContainsFunc(history.Gaps, func(g gap) bool { return g.From < at && (at < g.To || g.To == 0) }) {
		m.t.Fatalf("the restore fails, and %d is in none of the gaps %v: %v", at, history.Gaps, out.err())
	}
	m.cover("restore: time inside an outage")
}
