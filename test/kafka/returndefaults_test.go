//go:build kafka

package kafka_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// TestReturnDefaults gives the commands no safety flag. The standby has three nodes.
func TestReturnDefaults(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		kafka := cluster.Start(t, cluster.Options{Version: v, Authorizer: true, Users: map[string]string{"writer": "writer-pw"}})
		for name, run := range map[string]func(returnCase){"revoked": returnCase.revoked, "grown": returnCase.grown} {
			t.Run(name, func(t *testing.T) {
				trip := newRoundTrip(t, kafka.AdminBootstrap(), 3, "super.users=User:ANONYMOUS",
					"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
				run(returnCase{trip, name, kafka.Bootstrap()})
			})
		}
	})
}

func (r returnCase) mirrorOpenly(topics ...string) {
	r.mirror("create", "--source", r.kafka, "--topics", r.name+".*")
	r.awaitStandby(r.kafka, topics...)
}

// revoked takes a user's right away during the stay.
func (r returnCase) revoked() {
	topic := r.seed(r.kafka, ".orders")
	right := kadm.NewACLs().Allow("User:writer").AllowHosts("*").Topics(topic).
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpWrite)
	r.grant(right)
	write := func() error {
		producer := client(r.t, r.secured, plainUser("writer"), kgo.DisableIdempotentWrite())
		defer producer.Close()
		return producer.ProduceSync(r.ctx, &kgo.Record{Topic: topic}).FirstErr()
	}
	eventually(r.t, time.Minute, "the user may write", write)
	r.mirrorOpenly(topic)
	eventually(r.t, time.Minute, "the ACL is mirrored", func() error {
		found, err := r.admin(r.here).DescribeACLs(r.ctx, right)
		if err == nil && len(found[0].Described) == 0 {
			return fmt.Errorf("%+v", found)
		}
		return err
	})
	r.mirror("failover", "--yes")
	deleted, err := r.admin(r.here).DeleteACLs(r.ctx, right)
	if err != nil || len(deleted[0].Deleted) != 1 {
		r.t.Fatalf("deleted %+v: %v", deleted, err)
	}
	r.goBack(0, "REMOVES at Kafka these ACLs")
	if err := write(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		r.t.Errorf("the revoked user's write at Kafka ends with %v", err)
	}
}

// grown changes 25 rows in Kafka's tail. During the stay the topics go from one partition to four, and 20 rows change again.
func (r returnCase) grown() {
	const rows, changed = 25, 20
	topics := []string{r.name + ".delete", r.name + ".compact"}
	createTopic(r.ctx, r.t, client(r.t, r.kafka), topics[0], 1, 1)
	createTopic(r.ctx, r.t, client(r.t, r.kafka), topics[1], 1, 1, "cleanup.policy", "compact")
	update := func(bootstrap, value string, count int) {
		producer := client(r.t, bootstrap, kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)))
		for i := range count * len(topics) {
			record := &kgo.Record{Topic: topics[i/count], Key: fmt.Append(nil, i%count), Value: []byte(value)}
			must.NoError(r.t, producer.ProduceSync(r.ctx, record).FirstErr())
		}
	}
	update(r.kafka, "mirrored", rows)
	r.mirrorOpenly(topics...)
	r.mirror("failover", "--yes")
	update(r.kafka, "tail", rows)
	added, err := r.admin(r.here).UpdatePartitions(r.ctx, 4, topics...)
	must.NoError(r.t, err, added.Error())
	eventually(r.t, time.Minute, "the partitions have leaders", func() error {
		if ends := r.ends(r.here, topics...); len(ends[topics[0]])+len(ends[topics[1]]) != 8 {
			return fmt.Errorf("%v", ends)
		}
		return nil
	})
	update(r.here, "new", changed)

	r.goBack(0, "vault replay --return standby", "--rebuild", topics[0], "--rebuild", topics[1])
	r.expect(0, "whose keys may have changed since", "vault", "replay", "--return", "standby", "--bootstrap", r.kafka, "--yes")
	records, err := kclient.Read(r.ctx, r.kafka, kclient.Committed, topics)
	must.NoError(r.t, err)
	replayed := map[string]bool{}
	for _, record := range records {
		if string(record.Value) == "tail" {
			replayed[record.Topic+" "+string(record.Key)] = true
		}
	}
	for _, topic := range topics {
		for key := range rows {
			if got := replayed[fmt.Sprint(topic, " ", key)]; got != (key >= changed) {
				r.t.Errorf("row %d of %s has the tail's value: %t", key, topic, got)
			}
		}
	}
}
