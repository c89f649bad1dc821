//go:build kafka

package kafka_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"tidemark/internal/broker/clients"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/must"
)

// arrivals follows a group and a producer that move, that stop, and that stay at Kafka, and fences the last.
func (r returnCase) arrivals() {
	topic := r.name + ".orders"
	createTopic(r.ctx, r.t, client(r.t, r.kafka), topic, 2, 1)
	names := map[int64]string{}
	produce := func(name string, cl *kgo.Client) error {
		rec, err := cl.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Value: []byte(name)}).First()
		if err == nil {
			names[rec.ProducerID] = name
		}
		return err
	}
	stuck := client(r.t, r.secured, partitioned(), kgo.SASL(plain.Auth{User: "writer", Pass: "writer-pw"}.AsMechanism()))
	must.NoError(r.t, produce("stuck", stuck), produce("gone", client(r.t, r.kafka, partitioned())))
	for _, group := range []string{"moving", "stopped", "staying"} {
		r.commit(r.kafka, group, topic, 1)
	}
	expect := func(want map[string]string) (a status.Arrivals) {
		r.t.Helper()
		eventually(r.t, time.Minute, "the report", func() error {
			a = status.Arrivals{}
			must.NoError(r.t, json.Unmarshal([]byte(r.mirror("clients", "-o", "json")), &a))
			got := map[string]string{}
			for _, g := range a.Groups {
				got[g.Group] = g.State
			}
			for _, p := range a.Producers {
				got[names[int64(p.ProducerID)]] = p.State
			}
			if !maps.Equal(got, want) || len(a.Incomplete) > 0 {
				return fmt.Errorf("%v, want %v; %v", got, want, a.Incomplete)
			}
			return nil
		})
		return a
	}
	r.follow(topic)
	expect(map[string]string{"stuck": "at-source", "gone": "at-source", "moving": "at-source", "stopped": "at-source", "staying": "at-source"})
	r.expect(1, "no topic that has failed over", "mirror", "fence", "standby", "--yes", r.as("admin"))
	r.mirror("failover", "--yes")
	expect(map[string]string{"stuck": "missing", "gone": "missing", "moving": "missing", "stopped": "missing", "staying": "missing"})
	r.expect(0, "no writes from after the failover", "mirror", "clients", "standby")

	must.NoError(r.t, produce("new", client(r.t, r.here, partitioned(), kgo.ClientID("new\x1b[2J"))),
		produce("stuck", stuck), produce("stuck", stuck))
	r.commit(r.here, "moving", topic, 3)
	member := client(r.t, r.kafka, kgo.ConsumerGroup("staying"), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
	defer member.Close()
	a := expect(map[string]string{"stuck": "at-source", "gone": "missing", "new": "arrived", "moving": "arrived", "stopped": "missing", "staying": "at-source"})
	if len(a.SourceWrites) != 1 || a.SourceWrites[0].Offsets != 2 || !slices.ContainsFunc(a.Connected, func(c clients.Client) bool { return c.ClientID == "new\x1b[2J" }) {
		r.t.Errorf("%+v", a)
	}
	r.expect(0, "tidemark mirror fence standby", "mirror", "clients", "standby")
	r.t.Log(r.expect(0, `new\x1b[2J`, "mirror", "clients", "standby"))

	r.expect(1, "lacks Alter on the cluster", "mirror", "fence", "standby", "--yes")
	r.expect(0, "DENY Write", "mirror", "fence", "standby", "--dry-run", r.as("admin"))
	must.NoError(r.t, produce("stuck", stuck))
	for range 2 {
		r.expect(0, "rejects writes to "+topic, "mirror", "fence", "standby", "--yes", r.as("admin"))
	}
	if err := produce("stuck", stuck); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		r.t.Errorf("a write to the fenced Kafka: %v", err)
	}
	r.expect(0, "An ACL fence has been set", "mirror", "clients", "standby")
	r.loseFence(topic)
	r.mirror("unfence", "--yes", r.as("admin"))
	r.write(r.secured, topic, 0, 1, "again", kgo.SASL(plain.Auth{User: "writer", Pass: "writer-pw"}.AsMechanism()))
}
