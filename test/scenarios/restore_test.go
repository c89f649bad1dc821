//go:build kafka

package scenarios

import (
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/types"
	"tidemark/test/scenarios/judge"
)

const historyInterval = 250 * time.Millisecond

// restoring is a mistake on one topic, and the restores that undo it.
type restoring struct {
	*run
	topic string
	// before is the topic at the chosen moment.
	before *judge.Topic
	moment time.Time
	// original is the topic's entry in Kafka's ledger until a mistake deletes it.
	original *judge.Topic
	// erased holds Kafka's log starts before the moment, and lacking those of a standby that trims its logs after it.
	erased, lacking []int64
	// archived is a time at which the archive had the same state as the history at the moment.
	archived types.Millis
}

// mistakeAndRestore damages a topic at Kafka and restores it. The generator's state stays as it was.
func (g *generator) mistakeAndRestore() {
	if g.special() {
		g.endAllTransactions()
	}
	g.using(g.mistakes, func() {
		if g.percent(60) || g.special() {
			g.using(g.extras, func() {
				if g.percent(30) {
					g.mistakeInACLs()
				}
			})
			g.mistake(g.anyTopic())
		}
	})
}

func (g *generator) mistake(name string) {
	m, replaces := &restoring{}, len(g.openProducers()) == 0
	add := func(do func(), format string, args ...any) { g.add(func(*run) { do() }, format, args...) }
	g.archives = true
	unseen, comeBack := load{topic: name, count: 20, keys: "n", distinct: 20}, func() {}
	if g.threeNodes {
		comeBack = g.nodeAway()
		g.write(unseen)
	}
	if g.retentionMs == "-1" {
		g.deleteRecordsOf(name) // the standby keeps them
	}
	g.add(func(r *run) { m.begin(r, name) }, "choose a moment for %s", name)
	g.nested(func() {
		if g.percent(40) {
			add(m.resetOffsets, "reset an offset, and restore it")
		}
		if g.threeNodes {
			g.write(unseen)
			g.cleanUp()
		}
		g.write(load{topic: name, count: 4, keys: "a", distinct: 4})
		g.acceptRecords()
		if replaces {
			g.damage(name)
		}
		comeBack()
		if g.percent(25) {
			add(func() { m.node.End(syscall.SIGKILL); m.startNode() }, "kill the standby")
		}
		add(m.copyHere, "restore a copy on the standby, and rebuild one from the archive")
		if g.percent(50) {
			add(m.copyToKafka, "restore a new topic at Kafka")
		}
		if replaces {
			add(m.replace, "replace %s at Kafka", name)
		}
	})
}

func (g *generator) damage(name string) {
	alter := func(key, value string) {
		g.add(func(r *run) { r.alterTopic(r.name(name), key, &value) }, "alter %s: %s=%s", name, key, value)
	}
	switch oneOf(g, "records", "retention", "policy", "delete", "recreate") {
	case "retention":
		alter("cleanup.policy", "delete")
		alter("retention.ms", tightRetentionMs)
		g.cleanUp()
	case "policy":
		alter("cleanup.policy", "compact")
		g.cleanUp()
	case "delete":
		g.add(func(r *run) { r.awaitReady(); r.deleteTopic(r.source, r.name(name)) }, "delete %s at Kafka", name)
	case "recreate":
		spec := topicSpec{partitions: g.between(1, maxPartitions), settings: map[string]string{}}
		g.add(func(r *run) { r.recreateTopic(name, spec) }, "recreate %s at Kafka with %d partitions", name, spec.partitions)
	}
}

// begin chooses a moment, and notes the topic's state then.
func (m *restoring) begin(r *run, name string) {
	m.run, m.topic = r, r.name(name)
	m.erased = r.starts(r.source, m.topic)
	m.chooseMoment()
	m.original = r.source.ledger[m.topic]
	m.before = m.original.Clone()
	if r.trims() {
		m.lacking = r.starts(r.tidemark, m.topic)
		r.check(r.tidemark, r.standbyLedger(), "at the chosen moment")
	}
}

// chooseMoment chooses one at which the history must have the whole ledger.
func (m *restoring) chooseMoment() {
	m.confirmStandby()
	since := time.Now()
	if m.topic != "" {
		m.awaitArchive()
	}
	m.moment = m.awaitHistory(since)
}

// awaitHistory returns a moment at which the history has everything that was mirrored by a time.
func (r *run) awaitHistory(since time.Time) (moment time.Time) {
	r.await("the history's precision has passed", func() error {
		var history struct{ To, PrecisionMs int64 }
		err := r.get("/restores", &history)
		if err != nil {
			return err
		}
		moment = time.UnixMilli(history.To)
		return errorUnless(history.To > since.UnixMilli()+2*history.PrecisionMs, "%+v", history)
	})
	return moment
}

func (m *restoring) restore(result any, args ...string) {
	m.t.Helper()
	m.must(m.tryRestore(result, args...).err())
}

func (m *restoring) tryRestore(result any, args ...string) output {
	m.t.Helper()
	args = slices.Clone(args)
	if slices.Contains(args, "--to-source") {
		if lock := m.kafka[m.sourceRole].verifying; lock != nil {
			lock.Lock()
			defer lock.Unlock()
		}
		args = append(args, "--admin-config", m.properties(m.name(operatorUser)), "--yes")
	}
	return m.mirror(result, "restore", append(args, "--at", m.moment.Format(time.RFC3339Nano))...)
}

// resetOffsets moves a group to the log end, and has the restore move it back.
func (m *restoring) resetOffsets() {
	group := m.name(plainGroup)
	for n, p := range m.source.ledger[m.topic].Partitions {
		was := p.Offset(group)
		if was == judge.NoOffset || m.before.MayHaveTrimmed(int32(n), time.Now().Add(waitLimit)) {
			continue
		}
		m.must(m.source.client.Admin().CommitAllOffsets(m.ctx, group, kadm.Offsets{m.topic: {int32(n): {Topic: m.topic, Partition: int32(n), At: p.End, LeaderEpoch: -1}}}))
		m.restore(nil, "--group", group, "--topic", m.topic, "--to-source")
		m.check(m.source, m.source.ledger, "after the restore of offsets")
		m.cover("restore: offsets")
		return
	}
}

func (m *restoring) copyHere() {
	prefix := m.name("here.")
	m.restore(nil, "--topic", m.topic, "--prefix", prefix)
	m.checkRestored(m.tidemark, prefix)
	m.compareWithArchive(prefix)
	m.must(m.mirror(nil, "restore", "--discard", "--prefix", prefix, "--yes").err())
	m.cover("restore: copy on the standby")
}

func (m *restoring) copyToKafka() {
	prefix := m.name("old.")
	args := append(m.renumberFlags("copy", m.topic), "--topic", m.topic, "--prefix", prefix, "--to-source")
	if m.policy != "" && m.tryRestore(nil, append(args, "--dry-run")...).code != 0 {
		m.cover("announced: a policy blocks a copy")
		return
	}
	if slices.ContainsFunc(m.access.rules, func(acl rule) bool { return acl.deny && !acl.group && m.name(acl.resource) == m.topic }) {
		var plan struct{ Difference difference }
		m.tryRestore(&plan, append(args, "--dry-run")...)
		args = append(args, m.acceptHarms(plan.Difference, func(harm, _ string) bool { return harm == newReaders })...)
	}
	m.restore(nil, args...)
	m.checkRestored(m.source, prefix)
	_, err := m.source.client.Admin().DeleteTopic(m.ctx, prefix+m.topic)
	m.must(err)
	m.cover("restore: new topic at Kafka")
}

// checkRestored compares a restored topic with the chosen moment. It returns the topic, also at its old offsets.
func (m *restoring) checkRestored(s *site, prefix string) (restored, unrenumbered *judge.Topic) {
	past := m.before
	if s != m.source && m.diverges() {
		past = judge.Ledger{m.topic: past}.AtStandby(m.divergence, m.moment)[m.topic]
	}
	want := past.Restored(prefix, m.moment)
	m.awaitLeaders(s, prefix+m.topic, len(want.Partitions))
	var status returnStatus
	if s == m.source {
		m.must(m.mirror(&status, "restore", "--to-source", "--status").err())
	}
	for n, start := range m.starts(s, prefix+m.topic)[:len(want.Partitions)] {
		if s == m.source {
			start += status.Partitions[n].RenumberedFrom
		}
		if m.trims() {
			want.Partitions[n].LacksBefore(min(start, m.lacking[n]))
		}
		if s != m.source {
			continue
		}
		want.Partitions[n].RaiseOffsets(start)
		if start < m.erased[n] {
			m.t.Fatalf("WRONG at Kafka after a restore: %s-%d starts at %d, but Kafka had deleted the records below %d", prefix+m.topic, n, start, m.erased[n])
		}
	}
	unrenumbered = want.Clone()
	m.coverIf(m.renumber(status, prefix+m.topic, want, nil, false), renumberedRestore)
	m.check(s, judge.Ledger{prefix + m.topic: want}, "after a restore")
	m.coverShareGroup(judge.Ledger{m.topic: want}, prefix, shareRestore)
	return want, unrenumbered
}
