//go:build kafka

package kafka_test

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// startDistantKafka starts a Kafka on which admin may do everything, and writer everything but operations on the cluster.
func startDistantKafka(t testing.TB, o cluster.Options) *cluster.Cluster {
	o.Authorizer, o.Users = true, map[string]string{"admin": "secret", "writer": "secret"}
	o.Props["broker.session.timeout.ms"] = "60000"
	kafka := cluster.Start(t, o)
	grant := kadm.NewACLs().Allow("User:writer").Topics("*").Groups("*").TransactionalIDs("*").
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll)
	if _, err := kadm.NewClient(client(t, kafka.AdminBootstrap())).CreateACLs(t.Context(), grant); err != nil {
		t.Fatal(err)
	}
	return kafka
}

// distantReturn has failed over one topic of one partition. Its request takes the long way to Kafka.
type distantReturn struct {
	*roundTrip
	topic   string
	request status.ReturnRequest
}

func newDistantReturn(t testing.TB, kafka *cluster.Cluster, replicas int16, user string, configs ...string) *distantReturn {
	login := map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
		"sasl.jaas.config": fmt.Sprintf(`org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password="secret";`, user)}
	r := &distantReturn{roundTrip: newRoundTrip(t, kafka.AdminBootstrap(), 1), topic: strings.ReplaceAll(t.Name(), "/", "-"),
		request: status.ReturnRequest{To: strings.Split(kafka.DistantBootstrap(), ","), SourceConfig: login}}
	createTopic(r.ctx, t, client(t, r.kafka), r.topic, 1, replicas, configs...)
	r.mirror("create", "--source", r.kafka, "--topics", r.topic)
	r.awaitStandby(r.kafka, r.topic)
	r.mirror("failover", "--yes")
	return r
}

func (r *distantReturn) transactor() *kgo.Client {
	return client(r.t, r.here, kgo.TransactionalID(r.topic), kgo.DefaultProduceTopic(r.topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
}

// commitSmall commits n transactions of two records.
func (r *distantReturn) commitSmall(n int) {
	cl := r.transactor()
	defer cl.Close()
	for range n {
		must.NoError(r.t, r.commitTwo(cl, 100))
	}
	r.awaitStable(r.here, r.topic)
}

func (r *distantReturn) commitTwo(cl *kgo.Client, size int) error {
	record := func() *kgo.Record { return kgo.KeySliceRecord([]byte(rand.Text()), bytes.Repeat([]byte("v"), size)) }
	return cmp.Or(cl.BeginTransaction(), cl.ProduceSync(r.ctx, record(), record()).FirstErr(),
		cl.EndTransaction(r.ctx, kgo.TryCommit))
}

var quickCompaction = []string{"cleanup.policy", "compact", "segment.ms", "600000", "min.cleanable.dirty.ratio", "0"}

// writeChangelog leaves one live key in every `spacing` offsets, each from its own transaction, and has the topic rebuilt.
func (r *distantReturn) writeChangelog(keys, spacing int) {
	cl := r.transactor()
	defer cl.Close()
	for key := range keys {
		records := make([]*kgo.Record, spacing-1)
		for i := range records {
			records[i] = kgo.KeyStringRecord(fmt.Sprint("key", key), fmt.Sprint(i))
		}
		must.NoError(r.t, cl.BeginTransaction(), cl.ProduceSync(r.ctx, records...).FirstErr(),
			cl.EndTransaction(r.ctx, kgo.TryCommit))
	}
	r.awaitStable(r.here, r.topic)
	setSegmentMs := func(ms string) { r.setConfig(r.here, "segment.ms", &ms) }
	setSegmentMs("1")
	r.setConfig(r.here, "max.compaction.lag.ms", new("1")) // without it, the records stay for the return
	eventually(r.t, 5*time.Minute, "the changelog is compacted", func() error {
		r.write(r.here, r.topic, 0, 1, "rolls the segment")
		plan, err := r.api.PreviewReturn(r.ctx, "standby", status.ReturnRequest{})
		if err == nil && plan.Topics[0].Records > int64(keys+100) {
			err = fmt.Errorf("%d records are left", plan.Topics[0].Records)
		}
		return err
	})
	setSegmentMs("600000")
	r.setConfig(r.here, "max.compaction.lag.ms", nil)
	r.request.Rebuild = []string{r.topic}
}

func (r *distantReturn) setConfig(bootstrap, key string, value *string) {
	change := kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: value}
	if value == nil {
		change.Op = kadm.DeleteConfig
	}
	results, err := r.admin(bootstrap).AlterTopicConfigs(r.ctx, []kadm.AlterConfig{change}, r.topic)
	must.NoError(r.t, err)
	must.NoError(r.t, results[0].Err)
}

func TestReturnOverADistance(t *testing.T) {
	tier.Long(t)
	kafka := startDistantKafka(t, cluster.Options{RoundTrip: 20 * time.Millisecond, Props: map[string]string{}})
	for _, user := range []string{"admin", "writer"} {
		t.Run("changelog-"+user, func(t *testing.T) {
			r := newDistantReturn(t, kafka, 1, user, quickCompaction...)
			r.writeChangelog(30, 10_000)
			r.request.CopyOnly = true
			r.start(r.request)
			r.watch(nil, func(st status.ReturnStatus) bool { return st.Copied > 0 })
			r.nodes[0].kill()
			r.nodes[0].start()
			r.watch(nil, isCaughtUp)
			r.requireEqual(r.read(r.here, r.topic), r.read(r.kafka, r.topic))
			r.goBack(0, "")
			r.requireSettings(r.topic, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.0", "segment.ms=600000")
			if !strings.Contains(r.nodes[0].LogEnd(1<<20), "placeholder records are removed") {
				t.Error("the return used no placeholder records")
			}
		})
	}
	// Kafka rejects one batch in the middle of a run. Nothing that is in flight may take its offsets.
	t.Run("rejected-batch", func(t *testing.T) {
		r := newDistantReturn(t, kafka, 1, "admin")
		r.commitSmall(1)
		r.request.CopyOnly = true
		r.start(r.request)
		r.watch(nil, isCaughtUp)
		r.setConfig(r.kafka, "max.message.bytes", new("1000"))
		holder := client(t, r.here, kgo.TransactionalID("holder")) // keeps the copy back until the run is complete
		must.NoError(r.t, holder.BeginTransaction(), holder.ProduceSync(r.ctx, &kgo.Record{Topic: r.topic}).FirstErr())
		cl := r.transactor()
		for i := range 60 {
			must.NoError(r.t, r.commitTwo(cl, 100+map[int]int{30: 1000}[i]))
		}
		must.NoError(r.t, holder.EndTransaction(r.ctx, kgo.TryAbort))
		r.awaitStable(r.here, r.topic)
		want := r.read(r.here, r.topic)
		r.awaitReturn("Kafka rejects a batch", func(st status.ReturnStatus) bool {
			return strings.Contains(st.Halted+st.Waiting, "MESSAGE_TOO_LARGE")
		})
		if end := r.ends(r.kafka, r.topic)[r.topic][0].Offset; end != 3+1+30*3 {
			t.Fatalf("Kafka's log ends at %d, and not before the rejected batch", end)
		}
		r.setConfig(r.kafka, "max.message.bytes", nil)
		eventually(t, time.Minute, "the return ends", func() error {
			if code, _, said := r.nodes[0].tidemark("mirror", "return", "standby", "--yes"); code != 0 {
				return fmt.Errorf("%s", said)
			}
			return nil
		})
		r.requireEqual(want, r.read(r.kafka, r.topic))
	})
}

// Each gap takes a round trip, so that all of them together take longer than Kafka allows for one transaction.
func TestReturnOfManyGapsOutlastsTheTransactionTimeout(t *testing.T) {
	tier.Long(t)
	kafka := startDistantKafka(t, cluster.Options{RoundTrip: 80 * time.Millisecond, Props: map[string]string{
		"transaction.max.timeout.ms":                                  "60000",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
	}})
	r := newDistantReturn(t, kafka, 1, "admin", quickCompaction...)
	r.writeChangelog(900, 3)
	r.request.Rebuild = nil
	r.request.CopyOnly = true
	r.request.KeepBrokerSettings = true
	r.start(r.request)
	r.watch(nil, isCaughtUp)
	r.requireEqual(r.read(r.here, r.topic), r.read(r.kafka, r.topic))
	r.goBack(0, "")
}
