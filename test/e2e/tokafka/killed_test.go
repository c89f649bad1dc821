package tokafka

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/storage/vault"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/relay"
)

// delivering is the step between two batches of a delivery.
const delivering meta.ReturnPhase = "delivering"

// incident is a failover with tails, and a return in which a node of the standby loses its power.
type incident struct {
	*pair
	random *rand.Rand
	// acknowledged has each topic's values in the order in which they were written. A value begins with its key and "=".
	acknowledged map[string][]string
}

func TestNoRecordIsDoubledOrForgottenIfANodeIsKilledInAReturn(t *testing.T) {
	t.Parallel()
	steps, rounds := append([]meta.ReturnPhase{delivering}, returnPhases...), 1
	if tier.IsLong() {
		rounds = 10
	}
	for seed := range rounds * len(steps) {
		step := steps[seed%len(steps)]
		t.Run(fmt.Sprint(step, "-", seed), func(t *testing.T) {
			if step != delivering {
				tier.Slow(t)
			}
			inBubble(t, layout{threeNodes: true}, func(_ *testing.T, p *pair) {
				in := incident{pair: p, random: rand.New(rand.NewPCG(uint64(seed), 0)), acknowledged: map[string][]string{}}
				in.run(step)
			})
		})
	}
}

func (in incident) run(step meta.ReturnPhase) {
	topics := []string{"events", "left", "state"}
	in.kafka.createTopic("events", 1, week)
	in.kafka.createTopic("left", 1, week)
	in.kafka.createTopic("state", 1, compacted)
	in.writeAll(in.kafka, topics)
	in.startMirror(topics...)
	in.failOver()
	in.writeAll(in.kafka, topics)
	in.write(in.kafka, "events", 600, 1000) // about ten batches of a delivery
	time.Sleep(time.Second)
	in.writeAll(in.here, topics)

	request := status.ReturnRequest{Rebuild: topics, Deliver: []string{"events", "state"}, AnyOrder: true}
	victim := in.leaderOf("events")
	if step != delivering && in.random.IntN(2) == 0 {
		victim = in.nodeWithID(localstate.ControllerOf(in.here.Image()))
	}
	wait := in.interruptIn(step, victim)
	in.startReturn(request)
	wait()
	in.kill(victim)
	if in.random.IntN(3) == 0 && in.abortReturn(false) == nil { // it is rejected once Kafka is the primary
		in.awaitEnd(meta.ReturnAborted, "")
		in.writeAll(in.here, topics)
		in.awaitUnblocked(request)
		in.startReturn(request)
	}
	in.awaitEnd(meta.ReturnDone, "")
	for _, topic := range []string{"events", "left"} {
		in.wantEachOnce(topic)
	}
	in.wantLastValues("state")
}

func (in incident) writeAll(to *node, topics []string) {
	for _, topic := range topics {
		in.write(to, topic, 1+in.random.IntN(8), 0)
	}
}

func (in incident) write(to *node, topic string, count, padding int) {
	var records []*kgo.Record
	for range count {
		key := fmt.Sprint("k", in.random.IntN(10))
		value := fmt.Sprint(key, "=", len(in.acknowledged[topic]), ".", strings.Repeat("x", padding))
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)})
		in.acknowledged[topic] = append(in.acknowledged[topic], value)
	}
	check(in.t, to.client.ProduceSync(in.t.Context(), records...).FirstErr())
}

func (in incident) nodes() []*node { return append([]*node{in.here}, in.others...) }

func (in incident) nodeWithID(id types.BrokerID) *node {
	return in.nodes()[slices.IndexFunc(in.nodes(), func(n *node) bool { return n.NodeID() == id })]
}

func (in incident) leaderOf(topic string) *node {
	local, _ := in.here.Image().TopicByName(topic)
	rec, _ := in.here.Image().Partition(local.ID, 0)
	return in.nodeWithID(rec.Leader)
}

// interruptIn returns the function that waits for a moment in a step. From then on, Kafka is unreachable.
func (in incident) interruptIn(step meta.ReturnPhase, victim *node) (wait func()) {
	reached := make(chan struct{})
	reach := sync.OnceFunc(func() { close(reached) })
	var left atomic.Int32
	left.Store(1 + in.random.Int32N(8))
	if step == delivering {
		partition, _ := victim.PartitionByName("events", 0)
		_, before := victim.bounds("events")
		due := types.Offset(before) + types.Offset(left.Load())*50
		in.t.Cleanup(partition.OnProgress(func() {
			if view, _ := partition.View(); view.LogEnd > due {
				reach()
			}
		}))
	}
	observer, from := in.here.Broker, slices.Index(returnPhases, step)
	in.front.Intercept(func(kmsg.Key, func() (kmsg.Request, error)) relay.Treatment {
		e, _ := observer.Image().Mirror(mirror)
		ret := e.Record.Return
		if from >= 0 && ret != nil && (!ret.Active() || slices.Index(returnPhases, ret.Phase) >= from) && left.Add(-1) <= 0 {
			reach()
		}
		select {
		case <-reached:
			return relay.Treatment{Drop: true}
		default:
			return relay.Treatment{}
		}
	})
	return func() {
		select {
		case <-reached:
		case <-time.After(3 * time.Minute):
			in.t.Fatalf("the return does not reach the step %s", step)
		}
	}
}

// kill restarts a node without what it had not synced, at once or after the others have taken over.
func (in incident) kill(victim *node) {
	left := victim.disk.CrashClone(vfs.CrashConfig{})
	victim.stop()
	_, end := in.nodes()[(slices.Index(in.nodes(), victim)+1)%3].bounds("events")
	in.t.Logf("node %d is killed with %d of %d events here", victim.NodeID(), end, len(in.acknowledged["events"]))
	in.endFaults()
	time.Sleep(time.Duration(in.random.IntN(2)) * 20 * time.Second)
	victim.disk = left
	victim.options.FS = left
	victim.start()
}

func (in incident) awaitUnblocked(r status.ReturnRequest) {
	await(in.t, "nothing blocks the return", func() bool {
		time.Sleep(time.Second)
		plan, err := in.here.Mirrors().Returns().Preview(in.t.Context(), mirror, r)
		return err == nil && len(plan.Blockers) == 0
	})
}

// named returns the contents of a topic's open entries that the status names.
func (in incident) named(topic string) []byte {
	var all bytes.Buffer
	for _, tail := range in.returnStatus().Unrecovered {
		for _, n := range in.nodes() {
			if tail.Topic == topic && n.Vault().Export(tail.Entry, vault.Segments, &all) == nil {
				break
			}
		}
	}
	return all.Bytes()
}

func (in incident) wantEachOnce(topic string) {
	copies, named := map[string]int{}, in.named(topic)
	for _, value := range in.kafka.records(topic) {
		copies[value]++
	}
	for _, value := range in.acknowledged[topic] {
		if copies[value] > 1 || copies[value] == 0 && !bytes.Contains(named, []byte(value)) {
			in.t.Fatalf("%s has %.20q %d times, and the status says %q", topic, value, copies[value], in.returnStatus().Message)
		}
	}
	if isLeft := topic == "left"; isLeft != (len(named) > 0) {
		in.t.Errorf("the status names %d bytes of %s, and says %q", len(named), topic, in.returnStatus().Message)
	}
}

func (in incident) wantLastValues(topic string) {
	lastOf := func(values []string) map[string]string {
		last := map[string]string{}
		for _, value := range values {
			key, _, _ := strings.Cut(value, "=")
			last[key] = value
		}
		return last
	}
	values := in.kafka.records(topic)
	got, want := fmt.Sprint(lastOf(values)), fmt.Sprint(lastOf(in.acknowledged[topic]))
	if got != want || len(slices.Compact(slices.Sorted(slices.Values(values)))) < len(values) {
		in.t.Errorf("%s has %q, and must end with %s", topic, values, want)
	}
}
