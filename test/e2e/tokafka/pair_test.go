// Package tokafka tests returns and restores at the source in virtual time. Both clusters are whole nodes in the
// test's process. The one that stands in for Kafka is behind a relay, which hides what it is and injects faults.
package tokafka

import (
	"context"
	"maps"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

// These are addresses of the network in memory.
const (
	kafkaAddress   = "127.0.0.1:9092"
	behindRelay    = "127.0.0.1:9093"
	standbyAddress = "127.0.0.1:9094"
)

const mirror = "standby"

// pair is a standby and its source.
type pair struct {
	t           *testing.T
	network     *network
	kafka, here *node
	// others are the other nodes of a standby of three.
	others []*node
	front  *relay.Relay
}

// layout has a pair's special properties.
type layout struct {
	// delay is the time from the standby to Kafka.
	delay       time.Duration
	kafka, here map[string]string
	threeNodes  bool
}

// inBubble runs a test with a new pair, in parallel with others.
func inBubble(t *testing.T, l layout, test func(*testing.T, *pair)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Second) }) // for the data in flight
		p := &pair{t: t, network: &network{listeners: map[string]*listener{}}}
		p.startKafka(kafkaAddress, behindRelay, l.kafka)
		if l.threeNodes {
			nodes := startThreeNodes(t, p.network, l.here)
			p.here, p.others = nodes[0], nodes[1:]
		} else {
			p.here = startNode(t, p.network, standbyAddress, l.delay, l.here)
		}
		test(t, p)
	})
}

// startKafka starts a node on a hidden address, and its relay on the one that it advertises.
func (p *pair) startKafka(advertised, hidden string, more map[string]string) {
	settings := map[string]string{"advertised.listeners": "PLAINTEXT://" + advertised}
	maps.Copy(settings, more)
	p.kafka = startNode(p.t, p.network, hidden, 0, settings)
	door, err := p.network.listen(advertised)
	check(p.t, err)
	p.front = relay.StartOn(p.t, door, func(to string) (net.Conn, error) { return p.network.dial(context.Background(), to, 0) })
	p.front.RenameClients()
	p.front.Point(hidden)
}

// startMirror mirrors Kafka, and waits for the topics.
func (p *pair) startMirror(topics ...string) {
	p.t.Helper()
	spec := mirrorconfig.Spec{Name: mirror, Bootstrap: []string{kafkaAddress}}
	check(p.t, p.here.Mirrors().Create(p.t.Context(), spec))
	check(p.t, p.here.Mirrors().Start(p.t.Context(), mirror))
	p.awaitMirrored(topics...)
}

// awaitMirrored waits until the standby follows the present topics, and has their records and the offsets of readers.
func (p *pair) awaitMirrored(topics ...string) {
	p.t.Helper()
	for _, topic := range topics {
		await(p.t, topic+" is mirrored", func() bool {
			_, here := p.here.bounds(topic)
			_, there := p.kafka.bounds(topic)
			return here == there && p.here.topicID(topic) == p.kafka.topicID(topic) && !p.here.isWritable(topic) &&
				p.here.committed("readers", topic) == p.kafka.committed("readers", topic)
		})
	}
}

func (p *pair) failOver() {
	p.t.Helper()
	_, err := p.here.Mirrors().Failover(p.t.Context(), mirror, nil)
	check(p.t, err)
}

func (p *pair) record() *meta.MirrorRecord {
	e, _ := p.here.Image().Mirror(mirror)
	return e.Record
}

func (p *pair) preview(r status.ReturnRequest) status.ReturnPlan {
	p.t.Helper()
	plan, err := p.here.Mirrors().Returns().Preview(p.t.Context(), mirror, r)
	check(p.t, err)
	return plan
}

// startReturn confirms a plan, or resumes the one in progress.
func (p *pair) startReturn(r status.ReturnRequest) {
	p.t.Helper()
	plan := p.preview(r)
	if len(plan.Blockers) > 0 {
		p.t.Fatalf("the return is blocked: %q", plan.Blockers)
	}
	r.Plan = plan.Plan
	_, err := p.here.Mirrors().Returns().Start(p.t.Context(), mirror, r)
	check(p.t, err)
}

func (p *pair) abortReturn(force bool) error {
	_, err := p.here.Mirrors().Returns().Abort(p.t.Context(), mirror, status.ReturnAbort{Force: force})
	return err
}

// startRestore confirms a plan, or resumes the one in progress.
func (p *pair) startRestore(r status.SourceRestoreRequest) {
	p.t.Helper()
	restorer := p.here.Mirrors().Returns().ToSource()
	plan, err := restorer.Preview(p.t.Context(), mirror, r)
	check(p.t, err)
	if len(plan.Blockers) > 0 {
		p.t.Fatalf("the restore is blocked: %q", plan.Blockers)
	}
	r.Plan = plan.Plan
	_, err = restorer.Start(p.t.Context(), mirror, r)
	check(p.t, err)
}

func (p *pair) abortRestore(force bool) {
	p.t.Helper()
	_, err := p.here.Mirrors().Returns().ToSource().Abort(p.t.Context(), mirror, status.ReturnAbort{Force: force})
	check(p.t, err)
}

// operation returns the test's restore or return, or an empty one.
func (p *pair) operation() *meta.Return {
	rec := p.record()
	if rec.SourceRestore != nil {
		return rec.SourceRestore
	}
	if rec.Return != nil {
		return rec.Return
	}
	return &meta.Return{}
}

// awaitEnd waits until the operation ends or halts, and requires that phase and halt code.
func (p *pair) awaitEnd(phase meta.ReturnPhase, haltCode string) *meta.Return {
	p.t.Helper()
	await(p.t, "the operation ends", func() bool { return p.operation().Phase.HasEnded() || p.operation().Halted != "" })
	ret := p.operation()
	if ret.Phase != phase || ret.HaltCode != haltCode {
		p.t.Fatalf("the operation is in the phase %s (%s %s), want %s (%s)", ret.Phase, ret.HaltCode, ret.Halted, phase, haltCode)
	}
	return ret
}

func wantText(t *testing.T, lines []string, phrase string) {
	t.Helper()
	if !strings.Contains(strings.Join(lines, "\n"), phrase) {
		t.Errorf("%q is not in %q", phrase, lines)
	}
}

func (p *pair) wantSettings(topic string, want map[string]string) {
	p.t.Helper()
	if got := p.kafka.settingsOf(topic); !maps.Equal(got, want) {
		p.t.Errorf("%s has the settings %v at Kafka, want %v", topic, got, want)
	}
}
