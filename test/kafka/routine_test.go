//go:build kafka

package kafka_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// TestRoutineEvents uses a Kafka with Amazon MSK's default authorization.
func TestRoutineEvents(t *testing.T) {
	kafka := startRealSource(t, cluster.Options{Authorizer: true, Users: map[string]string{"mirror": "pw", "app": "pw"},
		Props: map[string]string{
			"allow.everyone.if.no.acl.found": "true", "log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "0",
		}})
	for name, run := range map[string]func(*realSource){"grants": printedGrantsLockNobodyOut,
		"first copy": retentionOvertakesTheFirstCopy,
		"check":      checkFindsWhatOnlyKafkaAllows} {
		t.Run(name, func(t *testing.T) {
			s := *kafka
			s.t = t
			run(&s)
		})
	}
}

func printedGrantsLockNobodyOut(s *realSource) {
	topics := []string{"g.open", "g.closed1", "g.closed2"}
	for _, topic := range topics {
		s.create(topic)
		s.write(topic, "v", 5)
	}
	createACLs(s.ctx, s.t, s.cl, "ALLOW User:app WRITE TOPIC LITERAL g.closed1", "ALLOW User:app WRITE TOPIC LITERAL g.closed2")
	config := writeFile(s.t, "client.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="mirror" password="pw";`)
	n := startStandby(s.t, s.Bootstrap(), append([]string{"--source-config", config, "--topics", `g\..*`}, quickRetries...)...)
	var grant []string
	eventually(s.t, time.Minute, "the check prints a grant", func() error {
		var check verdict.Check
		_, out, _ := n.tidemark("mirror", "check", "standby", "-o", "json")
		err := json.Unmarshal([]byte(out), &check)
		for _, item := range check.Items {
			if _, options, found := strings.Cut(item.Fix, "admin.properties "); found {
				grant = strings.Fields(options)
				return nil
			}
		}
		return fmt.Errorf("%s (%v)", out, err)
	})
	tool(s.ctx, s.t, "org.apache.kafka.tools.AclCommand", append(grant, "--bootstrap-server", s.AdminBootstrap())...)

	app := client(s.t, s.Bootstrap(), kgo.SASL(plain.Auth{User: "app", Pass: "pw"}.AsMechanism()))
	for _, topic := range topics {
		if err := app.ProduceSync(s.ctx, &kgo.Record{Topic: topic}).FirstErr(); err != nil {
			s.t.Fatalf("after %q: %v", grant, err)
		}
		s.mustMatch(n, topic, 0, 6)
	}
}

func retentionOvertakesTheFirstCopy(s *realSource) {
	write := func(records int) {
		for range records {
			s.write("full", strings.Repeat("x", 100_000), 1)
		}
	}
	s.create("full", "segment.bytes", "1048576", "retention.bytes", "10000000")
	write(100)
	n := startStandby(s.t, s.AdminBootstrap(), "--topics", "full", "--set", "mirror.total.throttle.bytes.per.second=100000")
	await := func(what string, holds func(status.PartitionStatus) bool) {
		n.awaitDescription(what, func(d status.Description) bool { return slices.ContainsFunc(d.Partitions, holds) })
	}
	await("the copy has begun", func(p status.PartitionStatus) bool { return p.End > 0 })
	write(45)
	await("the copy has skipped ahead", func(p status.PartitionStatus) bool { return p.Start >= 40 })
	n.mustRun("mirror", "alter", "standby", "-c", "mirror.total.throttle.bytes.per.second=-1", "--yes")
	s.mustMatch(n, "full", 40, 145)
	if _, out, said := n.tidemark("mirror", "history", "standby"); !strings.Contains(out, "No destructive changes") {
		s.t.Errorf("retention raises an alarm: %s%s", out, said)
	}
}

// grows adds a partition while the group is stopped. Both clusters deliver its records.
func (r *shareCase) grows() {
	r.moveStart(r.kafka, r.group, 10)
	r.awaitStart(r.here, r.group, r.topic, 10)
	admin := kadm.NewClient(client(r.t, r.kafka))
	before, err := admin.ListTopics(r.ctx, r.topic)
	must.NoError(r.t, err)
	added, err := admin.CreatePartitions(r.ctx, 1, r.topic)
	must.NoError(r.t, err, added.Error())
	partition := int32(len(before[r.topic].Partitions))
	eventually(r.t, time.Minute, "the new partition takes a record", func() error {
		return client(r.t, r.kafka, partitioned()).ProduceSync(r.ctx, &kgo.Record{Topic: r.topic, Partition: partition}).
			FirstErr()
	})
	r.awaitStandby(r.kafka, r.topic)
	r.mirror("failover", "--yes")
	r.accept(r.here, r.group, r.topic, 0, 0)
	r.accept(r.kafka, r.group, r.topic, 0, 0)
}
