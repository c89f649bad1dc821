//go:build kafka

package kafka_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/must"
)

// TestALongLagAndAnExpiredTailLoseNothing takes a standby of three nodes through the loss of a distant Kafka. A counter's
// changelog is over a minute behind, the counter has already been started on the standby, and Kafka later deletes its tail.
func TestALongLagAndAnExpiredTailLoseNothing(t *testing.T) {
	kafka := startLinkedKafka(t)
	r, atKafka := newRoundTrip(t, kafka.Bootstrap(), 3), client(t, kafka.Bootstrap())
	near, far := coordinatorOf(t, "counter", func() kadm.FindCoordinatorResponses {
		return kadm.NewClient(atKafka).FindGroupCoordinators(r.ctx, "counter")
	})
	kafka.createOn(r.ctx, t, "words", near)
	kafka.createOn(r.ctx, t, countsChangelog, far)
	kafka.createOn(r.ctx, t, "orders", far)
	r.mirror("create", "--source", kafka.DistantBootstrap())
	total := 0
	count := func(words int) {
		total += words
		r.write(r.kafka, "words", 0, words, "w")
		countWords(r.ctx, t, r.kafka)
		r.awaitCommitted(r.here, "counter", "words", int64(total))
	}
	count(200)
	r.mirror("wait")
	_, err := r.admin(r.here).CreateTopic(r.ctx, 1, -1, nil, "invoices")
	if !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("the creation of a topic on the standby: %v", err)
	}
	<-time.After(4 * time.Second) // the healthy period, in which the history records the offset

	kafka.links[far-1].SetMuted(true)
	r.write(r.kafka, "orders", 0, 50, "tail")
	eventually(t, 3*time.Minute, "the changelog is more than a minute behind", func() error {
		count(10)
		_, out, said := r.nodes[0].tidemark("mirror", "failover", "standby", "--dry-run")
		if !strings.Contains(out+said, "--groups-ahead reread") {
			return errors.New(out + said)
		}
		return nil
	})
	kafka.KillAll()
	early := client(t, r.here, kgo.ConsumerGroup("counter"), kgo.ConsumeTopics("words"), kgo.DisableAutoCommit())
	eventually(t, time.Minute, "the counter has joined on the standby", func() error {
		if member, _ := early.GroupMetadata(); member == "" {
			return errors.New("it has no member id")
		}
		return nil
	})
	r.expect(1, "--groups-ahead reread", "mirror", "failover", "standby", "--yes")
	r.expect(0, "were set back", "mirror", "failover", "standby", "--yes", "--groups-ahead", "reread")
	early.Close()
	if got := countWords(r.ctx, t, r.here); got != total {
		t.Errorf("the total is %d of %d", got, total)
	}

	kafka.links[far-1].SetMuted(false)
	kafka.RestartAll()
	eventually(t, 2*time.Minute, "the tail is in the vault", func() error {
		if out := r.expect(0, "", "vault", "list"); !strings.Contains(out, "orders-0") {
			return errors.New(out)
		}
		return nil
	})
	deleted, err := r.admin(r.kafka).DeleteRecords(r.ctx, kadm.Offsets{"orders": {0: {Topic: "orders", At: 50}}})
	must.NoError(t, err, deleted.Error())
	r.goBack(0, "Kafka is the primary", "--rebuild", countsChangelog, "--rebuild", "orders", "--wait", "2m")
	r.expect(0, "", "vault", "replay", "--return", "standby", "--only", "orders", "--bootstrap", r.kafka, "--yes")
	if got := len(r.read(r.kafka, "orders")["orders-0 committed"]); got != 50 {
		t.Errorf("Kafka has %d of the tail's 50 records", got)
	}
}
