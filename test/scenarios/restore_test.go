//go:build kafka

package scenarios

import (
	"maps"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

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
}

// mistakeAndRestore damages a topic at Kafka and restores it. The generator's state stays as it was.
func (g *generator) mistakeAndRestore() {
	g.rand, g.mistakes = g.mistakes, g.rand
	defer func() { g.rand, g.mistakes = g.mistakes, g.rand }()
	if !g.percent(60) {
		return
	}
	name, m := g.anyTopic(), &restoring{}
	replaces := len(g.openProducers()) == 0
	add := func(do func(), format string, args ...any) { g.add(func(*run) { do() }, format, args...) }
	g.add(func(r *run) { m.begin(r, name) }, "choose a moment for %s", name)
	g.nested(func() {
		if g.percent(40) {
			add(m.resetOffsets, "reset an offset, and restore it")
		}
		g.write(load{topic: name, count: 4, keys: "a", distinct: 4})
		if replaces {
			g.damage(name)
		}
		if g.percent(25) {
			add(func() { m.node.End(syscall.SIGKILL); m.startNode() }, "kill the standby")
		}
		add(m.copyHere, "restore a copy on the standby")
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
		g.add(func(r *run) {
			r.awaitReady()
			r.deleteTopic(r.source, r.name(name))
			r.createTopic(r.source, name, spec)
			r.write(r.source, producerID{library: franzGo}, load{topic: name, count: 3, keys: "a", distinct: 3})
		}, "recreate %s at Kafka with %d partitions", name, spec.partitions)
	}
}

// begin chooses a moment at which the history must have the whole ledger.
func (m *restoring) begin(r *run, name string) {
	m.run, m.topic = r, r.name(name)
	r.confirmStandby()
	since := time.Now()
	r.await("the history's precision has passed", func() error {
		var history struct{ To, PrecisionMs int64 }
		err := r.get("/restores", &history)
		if m.moment = time.UnixMilli(history.To); err != nil {
			return err
		}
		return errorUnless(history.To > since.UnixMilli()+2*history.PrecisionMs, "%+v", history)
	})
	m.before = r.source.ledger.Clone()[m.topic]
}

func (m *restoring) restore(result any, args ...string) {
	m.t.Helper()
	if slices.Contains(args, "--to-source") {
		if lock := m.kafka[m.sourceRole].verifying; lock != nil {
			lock.Lock()
			defer lock.Unlock()
		}
		args = append(args, "--admin-config", m.properties(m.name(operatorUser)), "--yes")
	}
	m.must(m.mirror(result, "restore", append(args, "--at", m.moment.Format(time.RFC3339Nano))...).err())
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
	m.must(m.mirror(nil, "restore", "--discard", "--prefix", prefix, "--yes").err())
	m.cover("restore: copy on the standby")
}

func (m *restoring) copyToKafka() {
	prefix := m.name("old.")
	m.restore(nil, "--topic", m.topic, "--prefix", prefix, "--to-source")
	m.checkRestored(m.source, prefix)
	_, err := m.source.client.Admin().DeleteTopic(m.ctx, prefix+m.topic)
	m.must(err)
	m.cover("restore: new topic at Kafka")
}

// checkRestored compares a restored topic with the chosen moment.
func (m *restoring) checkRestored(s *site, prefix string) *judge.Topic {
	want := m.before.Restored(prefix, m.moment)
	m.awaitLeaders(s, prefix+m.topic, len(want.Partitions))
	for n, p := range want.Partitions {
		if start, err := s.client.Start(m.ctx, prefix+m.topic, int32(n)); s == m.source {
			m.must(err)
			p.RaiseOffsets(start)
		}
	}
	m.check(s, judge.Ledger{prefix + m.topic: want}, "after a restore")
	return want
}

func (m *restoring) replace() {
	damaged := m.source.ledger[m.topic]
	m.source.closeProducers()
	var result struct{ Unfinished []string }
	m.restore(&result, "--topic", m.topic, "--to-source", "--replace", m.topic)
	restored := m.checkRestored(m.source, "")
	m.source.ledger[m.topic] = restored
	if damaged != nil {
		successor := judge.Ledger{"": restored}.Clone()[""]
		successor.Grow(maxPartitions)
		m.checkSaved(m.topic, damaged, successor)
	}
	m.awaitReady() // before the earlier settings can remove anything
	if slices.Contains(result.Unfinished, m.topic) {
		m.finish()
	}
	m.awaitSettings(m.source, m.topic, (&judge.Topic{Settings: maps.Clone(m.before.Settings)}).CheckSettings)
	m.confirmStandby()
	m.cover("restore: replace")
}

// finish puts retention and compaction back. That may delete unread records only if the earlier settings could.
func (m *restoring) finish() {
	args := []string{"--to-source", "--finish", "--yes", "--admin-config", m.properties(m.name(operatorUser))}
	later := judge.Ledger{"": m.before}.Clone()[""]
	for n := range later.Partitions {
		if later.MayHaveTrimmed(int32(n), time.Now().Add(waitLimit)) {
			args = append(args, "--accept", "unread-records:"+m.topic)
			break
		}
	}
	m.must(m.mirror(nil, "restore", args...).err())
}
