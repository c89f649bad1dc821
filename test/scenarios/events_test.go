//go:build kafka

package scenarios

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"
)

// outageKind is a way in which a standby stops following, and resumes.
type outageKind struct {
	name       string
	begin, end func(*run)
}

var outageKinds = []outageKind{
	{"standby stopped", func(r *run) { r.node.End(syscall.SIGTERM) }, (*run).startNode},
	{"standby killed", func(r *run) { r.node.End(syscall.SIGKILL) }, (*run).startNode},
	{"source unreachable", (*run).disconnect, func(r *run) { r.connect(r.sourceRole) }},
	{"mirror paused", func(r *run) { r.must(r.mirror(nil, "pause").err()) }, func(r *run) { r.must(r.mirror(nil, "resume").err()) }},
}

func (g *generator) beginOutage(kind outageKind) {
	g.add(func(r *run) {
		r.awaitReady()
		kind.begin(r)
		r.following = false
		r.cover("event: " + kind.name)
	}, "outage: %s", kind.name)
}

func (r *run) endOutage(kind outageKind) {
	kind.end(r)
	r.following = true
	r.confirmStandby()
}

// outage changes the source while the standby is away, often including what the standby has already copied.
func (g *generator) outage() bool {
	kind, topic := oneOf(g, outageKinds...), g.anyTopic()
	if !g.topics[topic].compacted() {
		topic = g.anyTopic() // compacted topics have more to miss
	}
	doomed := load{topic: topic, count: 2, keys: "gone", distinct: 2}
	deletes := g.percent(70)
	if deletes {
		g.write(doomed)
	}
	id, idle := g.idleProducer()
	aborts := idle && g.percent(50)
	if aborts {
		g.begin(id, topic)
	}
	g.beginOutage(kind)
	cleans := g.percent(75)
	g.nested(func() {
		if doomed.tombstones = true; deletes {
			g.write(doomed)
		}
		if aborts {
			g.end(id, false)
		}
		g.some(0, 3, workload)
		if cleans {
			g.endAllTransactions()
			g.cleanUp()
		}
		if aborts && !g.open[id] && g.percent(60) {
			g.begin(id, topic)
			g.end(id, true)
		}
	})
	g.add(func(r *run) {
		expired := cleans && expiresTombstones(r.source.ledger[r.name(topic)])
		r.coverIf(expired && deletes, "combination: tombstone expired during an outage")
		r.coverIf(expired && aborts, "combination: abort marker expired during an outage")
		r.endOutage(kind)
	}, "the outage ends")
	return true
}

// lagKinds limit the mirror to a rate in bytes per second, or lift the limit if that is 0.
var lagKinds = []struct {
	name  string
	limit func(r *run, rate int)
}{
	{"a fetch quota", func(r *run, rate int) { r.setQuota(r.source, mirrorUser, "consumer_byte_rate", float64(rate)) }},
	{"the mirror's throttle", func(r *run, rate int) {
		if rate == 0 {
			rate = -1
		}
		r.must(r.mirror(nil, "alter", "-c", fmt.Sprint("mirror.throttle.bytes.per.second=", rate), "--yes").err())
	}},
}

const laggingRate = 20_000

// lag lets the source clean up while the standby copies slowly.
func (g *generator) lag() bool {
	kind := oneOf(g, lagKinds...)
	g.add(func(r *run) {
		kind.limit(r, laggingRate)
		r.following = false
		r.cover("event: lag")
	}, "lag under %s", kind.name)
	g.nested(func() {
		g.updates()
		g.some(2, 4, writes)
		g.cleanUp()
	})
	g.add(func(r *run) {
		kind.limit(r, 0)
		r.following = true
		r.confirmStandby()
	}, "the limit is lifted")
	return true
}

// deleteTopic leaves the standby with the only copy of a topic.
func (g *generator) deleteTopic() bool {
	if len(g.topics) < 2 {
		return false
	}
	g.endAllTransactions()
	name := g.anyTopic()
	g.kept[name] = g.topics[name]
	delete(g.topics, name)
	g.add(func(r *run) {
		r.awaitReady()
		topic := r.name(name)
		r.kept[topic] = r.source.ledger[topic]
		for _, p := range r.kept[topic].Partitions {
			p.ForgetOffsets() // Kafka deletes them with the topic
		}
		r.deleteTopic(r.source, topic)
		r.cover("event: topic deleted")
	}, "delete %s at Kafka", name)
	return true
}

// recreateTopic replaces a topic at the source, and copies the new one as the manual describes.
func (g *generator) recreateTopic() bool {
	g.endAllTransactions()
	name, spec := g.anyTopic(), g.topicSpec()
	g.topics[name] = spec
	g.add(func(r *run) {
		r.recreateTopic(name, spec)
		r.recopy(r.name(name))
		r.confirmStandby()
		r.cover("event: topic recreated")
	}, "recreate %s at Kafka with %d partitions: %s", name, spec.partitions, settingsText(spec.settings))
	return true
}

// recopy waits until the standby has replaced its copy of a recreated topic. If that was the last of the scenario's
// first topics, the standby holds the removal, and the operator accepts it.
func (r *run) recopy(topic string) {
	r.history[recreatedAtKafka] = true
	r.poll("the standby mirrors the recreated topic", func() error {
		var check checkResult
		r.must(r.get("/check", &check))
		if slices.ContainsFunc(check.Items, func(n note) bool { return strings.Contains(n.Fix, "accept-removals") }) {
			r.must(r.mirror(nil, "accept-removals", "--yes").err())
		}
		atSource, errSource := r.source.client.TopicID(r.ctx, topic)
		here, errHere := r.tidemark.client.TopicID(r.ctx, topic)
		return errors.Join(errSource, errHere, errorUnless(here == atSource, "%+v", check.Items))
	})
}

// comeBackEmpty puts a Kafka without the scenario's state at the source's address, and
// waits until the mirror has rejected it or each of its syncs has run.
func (r *run) comeBackEmpty(role kafkaRole) *site {
	empty := r.useKafka(role)
	r.connect(role)
	since := time.Now().Add(time.Second).UnixMilli() // a sync that ends by then may have begun earlier
	r.poll("the mirror syncs with the empty source", func() error {
		var status mirrorStatus
		if r.must(r.get("", &status)); status.Reason != "" && !strings.Contains(status.Reason, "SOURCE_UNREACHABLE") {
			return nil // the whole mirror has stopped
		}
		var described struct {
			Syncs []struct {
				Name, Error string
				LastSuccess int64
			}
		}
		err := r.get("/describe", &described)
		for _, sync := range described.Syncs {
			if name := strings.ToLower(sync.Name); err == nil && sync.Error == "" && sync.LastSuccess < since && !strings.Contains(name, "scram") && !strings.Contains(name, "user") {
				err = fmt.Errorf("%+v", sync)
			}
		}
		return err
	})
	r.cover("event: source came back empty")
	return empty
}
