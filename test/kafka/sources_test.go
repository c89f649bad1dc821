//go:build kafka

package kafka_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
)

func TestVersionsFetchQuota(t *testing.T) {
	tier.Long(t)
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		s := startRealSource(t, cluster.Options{Version: v, Props: map[string]string{"quota.window.num": "2"}})
		s.SetFetchQuota("client-id", "tidemark-standby", 200_000)
		s.create("t")
		for range 12 { // more than one quota window, in batches that fit into one
			s.write("t", strings.Repeat("x", 50_000), 1)
		}
		n := startStandby(t, s.Bootstrap(), quickRetries...)
		s.mustMatch(n, "t", 0, 12)
		mustVerify(t, n)
		n.awaitHealthySyncs("acls", "scram") // without an authorizer, and on 2.1 without a user listing

		s.write("t", strings.Repeat("x", 900_000), 1) // never fits
		s.write("t", "small", 100)
		n.awaitPartition("t", "SOURCE_THROTTLED", 12)
		n.awaitDescription("101 records are missing", func(d status.Description) bool { return d.Loss.Records == 101 })
		n.awaitSyncNote("reads", "consumer_byte_rate")

		s.SetFetchQuota("client-id", "tidemark-standby", 100_000_000)
		s.mustMatch(n, "t", 0, 113)
	})
}

// TestVersionsLeastACLs grants the ACLs in docs/production.md one by one.
func TestVersionsLeastACLs(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		s := startRealSource(t, cluster.Options{Version: v, Authorizer: true, Users: map[string]string{"mirror": "pw"}})
		for _, topic := range []string{"open", "closed"} {
			s.create(topic)
			s.write(topic, "v", 5)
		}
		var offsets kadm.Offsets
		offsets.AddOffset("open", 0, 3, -1)
		eventually(t, time.Minute, "a commit", func() error { return kadm.NewClient(s.cl).CommitAllOffsets(s.ctx, "app", offsets) })
		grant := func(acl string) { createACLs(s.ctx, t, s.cl, "ALLOW User:mirror "+acl) }
		grant("DESCRIBE_CONFIGS TOPIC LITERAL *")
		grant("READ TOPIC LITERAL open")
		grant("DESCRIBE TOPIC LITERAL closed")
		config := writeFile(t, "client.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nrequest.timeout.ms=600000\n"+ // a stall fails the test
			`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="mirror" password="pw";`)
		n := startStandby(t, s.Bootstrap(), append([]string{"--source-config", config}, quickRetries...)...)
		s.mustMatch(n, "open", 0, 5)
		const fix = "--add --allow-principal User:mirror --operation Read --topic closed"
		if p := n.awaitPartition("closed", "SOURCE_AUTHENTICATION", 0); !strings.Contains(p.Reason, fix) {
			t.Errorf("reason: %s", p.Reason)
		}
		n.awaitSyncNote("reads", fix)
		n.awaitSyncNote("acls", "--operation Describe --cluster")
		if v >= cluster.V28 {
			n.awaitSyncNote("scram", "--operation Describe --cluster")
		}

		grant("READ TOPIC LITERAL *")
		grant("DESCRIBE GROUP LITERAL *")
		grant("DESCRIBE CLUSTER LITERAL kafka-cluster")
		s.mustMatch(n, "closed", 0, 5)
		n.awaitHealthySyncs("metadata", "topics", "configs", "groups", "acls", "scram")
		n.awaitSyncNote("acls", "6 ACLs copied from the source but not enforced")
		n.awaitDescription("the group is copied", func(d status.Description) bool { return len(d.Groups) == 1 && d.Groups[0].Standby == 3 })
		mustVerify(t, n)
	})
}

func TestVersionsStartPosition(t *testing.T) {
	tier.Long(t)
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		s := startRealSource(t, cluster.Options{Version: v})
		s.create("t")
		base := time.Now().Add(-time.Hour).Truncate(time.Second)
		for i := range 10 {
			s.produce(&kgo.Record{Topic: "t", Value: []byte("v"), Timestamp: base.Add(time.Duration(i) * time.Minute)})
		}
		at := func(d time.Duration) string { return base.Add(d).Format(time.RFC3339) }
		end := int64(10)
		for i, c := range []struct {
			position string
			start    int64
		}{{at(30 * time.Minute), 10}, {"latest", 11}, {at(4 * time.Minute), 4}, {"earliest-local", 0}} {
			n := startStandby(t, s.Bootstrap(), "--start-from", c.position)
			if p := n.awaitPartition("t", "", end); int64(p.Start) != c.start || int64(p.ChosenStart) != c.start {
				t.Errorf("%s: %+v, want start %d", c.position, p, c.start)
			}
			n.awaitHealthySyncs("topics")
			n.kill()
			later := fmt.Sprint("later", i)
			if _, out, errOut := n.tidemark("topic", "create", later, "-p", "2", "-r", "1", "--bootstrap", s.Bootstrap()); out != "created "+later+" with 2 partitions\n" {
				t.Fatalf("topic create: %s%s", out, errOut)
			}
			s.produce(&kgo.Record{Topic: later, Timestamp: base}, &kgo.Record{Topic: "t"})
			end++
			n.start()
			s.mustMatch(n, "t", c.start, end)
			s.mustMatch(n, later, 0, 1)
			mustVerify(t, n)
			n.kill()
		}
	})
}

// TestSCRAMPasswordIsNotNormalized uses a character that SASLprep would turn into "2".
func TestSCRAMPasswordIsNotNormalized(t *testing.T) {
	s := startRealSource(t, cluster.Options{Listener: "SASL_PLAINTEXT", Props: map[string]string{
		"sasl.enabled.mechanisms":                             "SCRAM-SHA-256",
		"listener.name.client.scram-sha-256.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
	}})
	user := kadm.UpsertSCRAM{User: "mirror", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "mc²"}
	if altered, err := kadm.NewClient(s.cl).AlterUserSCRAMs(s.ctx, nil, []kadm.UpsertSCRAM{user}); err != nil || altered.Error() != nil {
		t.Fatal(err, altered.Error())
	}
	config := writeFile(t, "client.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="mirror" password="mc\u00b2";`)
	startStandby(t, s.Bootstrap(), "--source-config", config).awaitSyncNote("scram", "no credential here for mirror")
}
