package tokafka

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

func (p *pair) loseQuorum(lost bool) {
	for _, n := range p.nodes() {
		n.store.Cut(lost)
	}
}

func (p *pair) statusOf(topic string) status.PartitionStatus {
	p.t.Helper()
	all, err := p.here.Mirrors().Status(p.t.Context(), mirror)
	check(p.t, err)
	for _, part := range all.Partitions {
		if part.Topic == topic {
			return part
		}
	}
	p.t.Fatalf("the status lacks %s", topic)
	return status.PartitionStatus{}
}

// The longest timer on these paths is the ten minutes after which a connection counts as idle. The compacted topic
// stores the source's offsets after a quarter of its delete.retention.ms.
func TestAMirrorKeepsCopyingWithoutAQuorum(t *testing.T) {
	for name, l := range map[string]layout{"one node": {}, "three nodes": {threeNodes: true}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, l, func(t *testing.T, p *pair) {
				p.kafka.createTopic("busy", 1, nil)
				p.kafka.createTopic("quiet", 1, map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "600000"})
				p.kafka.produce("busy", "first")
				p.kafka.produce("quiet", "first")
				p.kafka.commit("readers", "busy", 1)
				p.startMirror("busy", "quiet")
				time.Sleep(10 * time.Second)
				p.loseQuorum(true)
				for i := range int64(24) {
					if i == 10 { // a new connection, and a higher leader epoch within the headroom
						p.kafka.stop()
						p.kafka.start()
					}
					p.kafka.produce("busy", fmt.Sprint(i))
					p.kafka.commit("readers", "busy", i+2)
					time.Sleep(30 * time.Second)
					if _, end := p.here.bounds("busy"); end != i+2 {
						t.Fatalf("after %d s without a quorum the copy ends at %d, want %d", 30*(i+1), end, i+2)
					}
				}
				p.kafka.produce("quiet", "second")
				p.awaitMirrored("busy", "quiet")
				p.here.wantRecords("quiet", "first", "second")
				p.loseQuorum(false)
				await(t, "the source's offsets are stored", func() bool {
					topic, _ := p.here.Image().TopicByName("busy")
					return p.here.Image().SourceOffsets(meta.PartitionID{Topic: topic.ID}, p.here.partition("busy").Mirror).End == 25
				})
			})
		})
	}
}

// A batch of a higher leader epoch needs a metadata write first.
func TestAPartitionThatWaitsForTheQuorumSaysSo(t *testing.T) {
	inBubble(t, layout{here: map[string]string{"mirror.epoch.headroom": "0"}}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.kafka.produce("orders", "a")
		p.startMirror("orders")
		p.loseQuorum(true)
		for range 3 {
			p.kafka.stop()
			p.kafka.start()
		}
		p.kafka.produce("orders", "b")
		await(t, "the status gives the reason", func() bool {
			part := p.statusOf("orders")
			return part.State == meta.MirrorFailed && strings.Contains(part.Reason, "metadata store")
		})
		p.loseQuorum(false)
		p.awaitMirrored("orders")
		if part := p.statusOf("orders"); part.State != meta.MirrorMirroring {
			t.Errorf("the partition stays %s: %s", part.State, part.Reason)
		}
	})
}

func TestANewProducerGetsItsIDWithoutAQuorum(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		time.Sleep(10 * time.Second)
		p.loseQuorum(true)
		time.Sleep(time.Minute)
		response, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(t.Context(), p.here.client)
		check(t, err)
		if response.ErrorCode != 0 {
			t.Errorf("InitProducerId fails with error code %d", response.ErrorCode)
		}
		p.loseQuorum(false)
	})
}
