//go:build kafka

package kafka_test

import (
	"crypto/rand"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

const month = 30 * 24 * time.Hour

// runReturnCases gives each case a cluster of its own, and one Kafka that enforces retention promptly.
func runReturnCases(t *testing.T, cases ...safetyCase) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		kafka := cluster.Start(t, cluster.Options{Version: v, Authorizer: true, Users: map[string]string{"admin": "admin-pw", "mirror": "mirror-pw", "writer": "writer-pw", "slow": "slow-pw"},
			Props: map[string]string{"allow.everyone.if.no.acl.found": "true", "broker.session.timeout.ms": "60000", "log.cleaner.backoff.ms": "3600000",
				"log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "0", "group.initial.rebalance.delay.ms": "0",
				"transaction.abort.timed.out.transaction.cleanup.interval.ms": "500"}})
		for _, c := range cases {
			t.Run(c.name, func(t *testing.T) {
				r := returnCase{newRoundTrip(t, kafka.AdminBootstrap(), c.nodes), c.name, kafka.Bootstrap()}
				r.grant(kadm.NewACLs().Allow("User:mirror").Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe))
				r.grant(kadm.NewACLs().Allow("User:mirror").Topics(c.name+".").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead, kadm.OpDescribeConfigs))
				r.grant(kadm.NewACLs().Allow("User:writer", "User:slow").Topics(c.name + ".").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpAll))
				c.run(r)
			})
		}
	})
}

type safetyCase struct {
	name  string
	nodes int
	run   func(returnCase)
}

func TestReturnedRecordsStay(t *testing.T) {
	runReturnCases(t, safetyCase{"fillers", 1, returnCase.fillers}, safetyCase{"shapes", 1, returnCase.shapes},
		safetyCase{"keeping", 1, returnCase.keeping}, safetyCase{"quota", 1, returnCase.quota})
}

// produce writes n records to a topic's first partition.
func (r returnCase) produce(bootstrap, topic string, n int, record func(i int) kgo.Record, opts ...kgo.Opt) {
	r.t.Helper()
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = new(record(i))
		records[i].Topic = topic
	}
	must.NoError(r.t, kclient.Produce(r.ctx, bootstrap, records, opts...))
}

func monthOld(i int) kgo.Record {
	return kgo.Record{Key: fmt.Append(nil, "old", i), Value: []byte("old"), Timestamp: time.Now().Add(-month)}
}

// kilobyte returns a record with a new key that does not compress.
func kilobyte(int) kgo.Record {
	value := make([]byte, 1000)
	_, _ = rand.Read(value) // never fails
	return kgo.Record{Key: []byte(rand.Text()), Value: value}
}

func (r returnCase) create(bootstrap, suffix string, configs ...string) string {
	createTopic(r.ctx, r.t, client(r.t, bootstrap), r.name+suffix, 1, 1, configs...)
	return r.name + suffix
}

// awaitRetention returns once Kafka has made a whole retention pass.
func (r returnCase) awaitRetention() {
	r.t.Helper()
	canary, adm := "canary-"+rand.Text(), r.admin(r.kafka)
	createTopic(r.ctx, r.t, client(r.t, r.kafka), canary, 1, 1)
	for pass := range int64(2) {
		r.produce(r.kafka, canary, 1, monthOld)
		eventually(r.t, time.Minute, "Kafka's retention", func() error {
			starts, err := adm.ListStartOffsets(r.ctx, canary)
			if start, _ := starts.Lookup(canary, 0); start.Offset <= pass {
				return fmt.Errorf("the log starts at %d: %v", start.Offset, err)
			}
			return nil
		})
	}
}

// requireKept completes a return, and compares both clusters with this one's earlier contents after Kafka's retention has run.
func (r returnCase) requireKept(topics []string, args ...string) {
	r.t.Helper()
	r.goBack(0, "caught up", append(args, "--copy-only")...)
	want := r.read(r.here, topics...)
	r.goBack(0, "restart every consumer", args...)
	r.awaitRetention()
	r.requireEqual(want, r.read(r.kafka, topics...))
	r.awaitStandby(r.kafka, topics...)
}

// fillers returns compacted topics with a size limit.
func (r returnCase) fillers() {
	limited := []string{"cleanup.policy", "compact,delete", "retention.bytes", "300000", "min.cleanable.dirty.ratio", "0.01", "segment.ms", "100"}
	table, growing := r.create(r.kafka, ".table", limited...), r.create(r.kafka, ".growing", limited...)
	r.write(r.kafka, table, 0, 100, "stays")
	r.write(r.kafka, growing, 0, 100, "stays")
	r.failOver(table, growing)
	hot := func(int) kgo.Record { return kgo.Record{Key: []byte("hot"), Value: []byte("v")} }
	r.produce(r.here, table, 5000, hot)
	eventually(r.t, time.Minute, "compaction", func() error {
		r.produce(r.here, table, 1, hot)
		if n := len(r.read(r.here, table)[table+"-0 committed"]); n > 200 {
			return fmt.Errorf("%d records are left", n)
		}
		return nil
	})
	r.goBack(1, "fill compacted offsets, and retention.bytes is 300000. Raise retention.bytes", r.as("admin"))
	r.set(table, "retention.bytes", "4000000")
	r.requireKept([]string{table}, r.as("admin"), "--topic", table)

	r.goBack(0, "caught up", r.as("admin"), "--topic", growing, "--copy-only")
	r.produce(r.here, growing, 400, kilobyte)
	r.goBack(1, "outgrew retention.bytes while compaction was suspended")
	r.goBack(0, "restart every consumer", "--allow-expiry", growing)
}

// shapes returns records that Kafka would reject or delete under other settings than the right ones.
func (r returnCase) shapes() {
	forever, keyless, plain := r.create(r.kafka, ".forever", "cleanup.policy", ""), r.create(r.kafka, ".keyless"), r.create(r.kafka, ".plain")
	busy, aging := r.create(r.kafka, ".busy", "retention.bytes", "100000"), r.create(r.kafka, ".aging")
	r.produce(r.kafka, forever, 100, monthOld)
	r.produce(r.kafka, busy, 150, kilobyte, kgo.ProducerBatchMaxBytes(5000))
	r.failOver(forever, keyless, plain, busy, aging)
	r.produce(r.kafka, forever, 1, monthOld)
	r.produce(r.here, forever, 10, monthOld)
	added := r.create(r.here, ".added", "cleanup.policy", "")
	r.produce(r.here, added, 10, monthOld)
	r.produce(r.here, keyless, 10, func(int) kgo.Record { return kgo.Record{Value: []byte("no key")} })
	r.set(keyless, "min.compaction.lag.ms", "3600000")
	r.set(keyless, "cleanup.policy", "compact")
	r.produce(r.here, plain, 1, func(int) kgo.Record { return kgo.Record{Value: make([]byte, 3<<20)} }, kgo.ProducerBatchMaxBytes(4<<20), kgo.ProducerBatchCompression(kgo.GzipCompression()))
	r.set(plain, "compression.type", "uncompressed")
	r.produce(r.here, busy, 150, kilobyte, kgo.ProducerBatchMaxBytes(5000))
	r.produce(r.here, aging, 10, monthOld)
	r.produce(r.here, aging, 10, kilobyte)

	args := []string{r.as("admin"), "--rebuild", forever}
	r.goBack(0, "10 records have no key", append(args, "--dry-run")...)
	r.goBack(0, "retention deletes up to 10 records", append(args, "--dry-run")...)
	r.requireKept([]string{forever, added, keyless}, args...)
	r.requireSettings(forever, "cleanup.policy=")
	r.requireSettings(added, "cleanup.policy=")
	r.requireSettings(keyless, "cleanup.policy=compact", "min.compaction.lag.ms=3600000")
	r.requireSettings(plain, "compression.type=uncompressed")
}

// keeping restores deleted topics from a standby that has its own retention.
func (r returnCase) keeping() {
	archive, weekly := r.create(r.kafka, ".archive", "retention.ms", "-1"), r.create(r.kafka, ".weekly")
	r.produce(r.kafka, archive, 100, monthOld)
	r.produce(r.kafka, weekly, 10, kilobyte)
	r.mirror("create", "--source", r.secured, "--source-config", r.properties("mirror"), "--topics", r.name+".*", "--config", "mirror.retention.ms=31536000000")
	r.awaitStandby(r.kafka, archive, weekly)
	adm := r.admin(r.kafka)
	deleted, err := adm.DeleteTopics(r.ctx, archive, weekly)
	must.NoError(r.t, err, deleted.Error())
	eventually(r.t, time.Minute, "the topic is recreated", func() error {
		_, err := adm.CreateTopic(r.ctx, 1, 1, nil, archive)
		return err
	})
	eventually(r.t, time.Minute, "the standby has noticed", func() error {
		st, err := r.api.Status(r.ctx, "standby")
		for _, p := range st.Partitions {
			if p.State == "MIRRORING" {
				err = fmt.Errorf("%s is still mirrored", p.Topic)
			}
		}
		return err
	})
	r.mirror("failover", "--topic", archive, "--topic", weekly, "--yes")
	r.requireKept([]string{archive}, r.as("admin"), "--topic", archive)
	r.requireSettings(archive, "retention.ms=-1")

	r.produce(r.here, weekly, 5, monthOld)
	must.NoError(r.t, r.trim(weekly, 10))
	r.goBack(1, "5 records are older than its retention.ms of 604800000", r.as("admin"), "--topic", weekly)
	r.goBack(0, "You accepted this", r.as("admin"), "--topic", weekly, "--allow-expiry", weekly)
	r.requireSettings(weekly)
	r.expect(1, "may be the only copy", "vault", "purge", "--topic", weekly, "--yes")
}

// quota returns transactions while Kafka throttles for longer than the request timeout.
func (r returnCase) quota() {
	topic := r.create(r.kafka, ".orders")
	r.failOver(topic)
	producer := client(r.t, r.here, partitioned(), kgo.TransactionalID("quota"))
	for i, n := range []int{140, 20, 1} {
		must.NoError(r.t, producer.BeginTransaction())
		for range n {
			record := kilobyte(0)
			record.Topic = topic
			producer.Produce(r.ctx, &record, nil)
		}
		must.NoError(r.t, producer.Flush(r.ctx), producer.EndTransaction(r.ctx, i != 1))
	}
	r.awaitStable(r.here, topic)
	r.grant(kadm.NewACLs().Allow("User:slow").Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll))
	set, err := r.admin(r.kafka).AlterClientQuotas(r.ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("slow")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 10_000}},
	}})
	must.NoError(r.t, err)
	must.NoError(r.t, set[0].Err)
	file := r.properties("slow")
	props, err := os.ReadFile(file)
	must.NoError(r.t, err, os.WriteFile(file, append(props, "request.timeout.ms=3000\n"...), 0o600))
	r.requireKept([]string{topic}, "--admin-config", file)
	if log := string(r.nodes[0].LogEnd(1 << 20)); strings.Contains(log, "WriteTxnMarkers") {
		r.t.Errorf("a marker was sent to a throttled connection:\n%s", log)
	}
}
