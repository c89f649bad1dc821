package tokafka

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

// mirrorWithMinISR mirrors a topic with this min.insync.replicas, until its settings have been compared.
func (p *pair) mirrorWithMinISR(atKafka string) {
	p.kafka.createTopic("orders", 1, map[string]string{"min.insync.replicas": atKafka})
	p.startMirror()
	await(p.t, "the topic is copied", func() bool { return p.here.hasTopic("orders") })
	p.kafka.alterTopic("orders", kadm.AlterConfig{Name: "max.message.bytes", Value: new("5000")})
	await(p.t, "a later setting arrives", func() bool { return p.here.settingsOf("orders")["max.message.bytes"] != "" })
	p.kafka.alterTopic("orders", kadm.AlterConfig{Name: "max.message.bytes", Value: new("6000")})
	await(p.t, "another one arrives", func() bool { return p.here.settingsOf("orders")["max.message.bytes"] == "6000" })
}

func TestOneReplicaAcknowledgesNoWriteIfKafkaNeededMore(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.mirrorWithMinISR("3")
		p.failOver()
		_, err := p.here.admin.CreateTopic(t.Context(), 1, 3, nil, "later")
		check(t, err)
		p.others[0].stop()
		p.here.produce("orders", "on two replicas")
		p.others[1].stop()
		for _, topic := range []string{"orders", "later"} {
			await(t, "one replica is left", func() bool { return len(p.here.partition(topic).ISR) == 1 })
			client := p.here.connect(kgo.DisableIdempotentWrite(), kgo.RecordRetries(1))
			err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr()
			if !errors.Is(err, kerr.NotEnoughReplicas) {
				t.Errorf("a write to one replica of %s: %v", topic, err)
			}
		}
	})
}

func TestTheRaisedMinISRStaysAtTheStandby(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.mirrorWithMinISR("3")
		p.failOver()
		p.here.produce("orders", "a")
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		if got := p.kafka.settingsOf("orders")["min.insync.replicas"]; got != "3" {
			t.Errorf("Kafka has the value %q", got)
		}
		if got := p.here.partition("orders").MinISR; got != 2 {
			t.Errorf("the standby has the value %d", got)
		}
	})
}

func TestTheMinISRIsNotRaised(t *testing.T) {
	for name, c := range map[string]struct {
		layout
		atKafka string
	}{
		"if Kafka needs one replica": {layout{threeNodes: true}, "1"},
		"on one node":                {layout{}, "2"},
		"with two replicas":          {layout{threeNodes: true, here: map[string]string{"mirror.replication.factor": "2"}}, "2"},
		"if the operator has set it": {layout{threeNodes: true, here: map[string]string{"min.insync.replicas": "1"}}, "2"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, c.layout, func(t *testing.T, p *pair) {
				p.mirrorWithMinISR(c.atKafka)
				if got := p.here.partition("orders").MinISR; got != 1 {
					t.Errorf("the value is %d", got)
				}
			})
		})
	}
}
