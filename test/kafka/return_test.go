//go:build kafka

package kafka_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/console"
	"tidemark/internal/protocol/source"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// returnCase has a node of its own, and the topics with its name as a prefix. The mirror's user
// may only read them; writer may do all but act on the cluster.
type returnCase struct {
	*roundTrip
	name, secured string
}

func TestReturn(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		kafka := cluster.Start(t, cluster.Options{Version: v, Authorizer: true, Users: map[string]string{"admin": "admin-pw", "mirror": "mirror-pw", "writer": "writer-pw"},
			Props: map[string]string{"allow.everyone.if.no.acl.found": "true", "broker.session.timeout.ms": "60000", "log.cleaner.backoff.ms": "3600000"}})
		for _, c := range []struct {
			name string
			run  func(returnCase)
		}{
			{"prefix", returnCase.prefix}, {"tail", returnCase.tail}, {"abort", returnCase.abort}, {"coordinated", returnCase.coordinated},
			{"replaced", returnCase.replaced}, {"live", returnCase.live}, {"fence", returnCase.fence}, {"kills", returnCase.kills},
			{"renumbered", returnCase.renumbered}, {"unequal", returnCase.unequalReplicas},
			{"expiredupdates", returnCase.expiredUpdates}, {"aborts", returnCase.repeatedAborts},
			{"firsttransaction", returnCase.firstTransaction},
		} {
			t.Run(c.name, func(t *testing.T) {
				nodes := 1
				if c.name == "live" || c.name == "unequal" {
					nodes = 3
				}
				cleaner := fmt.Sprint("log.cleaner.enable=", c.name != "unequal")
				r := returnCase{newRoundTrip(t, kafka.AdminBootstrap(), nodes, cleaner), c.name, kafka.Bootstrap()}
				r.grant(kadm.NewACLs().Allow("User:mirror").Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe))
				r.grant(kadm.NewACLs().Allow("User:mirror").Topics(c.name+".").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead, kadm.OpDescribeConfigs))
				r.grant(kadm.NewACLs().Allow("User:writer").Topics(c.name + ".").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpAll))
				c.run(r)
			})
		}
	})
}

func (r returnCase) grant(acls *kadm.ACLBuilder) {
	results, err := r.admin(r.kafka).CreateACLs(r.ctx, acls)
	must.NoError(r.t, err)
	must.NoError(r.t, results[0].Err)
}

func (r returnCase) properties(user string) string {
	file := filepath.Join(r.t.TempDir(), user+".properties")
	must.NoError(r.t, os.WriteFile(file, fmt.Appendf(nil, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
		"sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=\"%s-pw\";\n", user, user), 0o600))
	return file
}

func (r returnCase) as(user string) string { return "--admin-config=" + r.properties(user) }

// seed creates a topic with two partitions, and ten records in the first.
func (r returnCase) seed(bootstrap, suffix string, configs ...string) string {
	createTopic(r.ctx, r.t, client(r.t, bootstrap), r.name+suffix, 2, 1, configs...)
	r.write(bootstrap, r.name+suffix, 0, 10, "seed")
	return r.name + suffix
}

func (r returnCase) follow(topics ...string) {
	r.mirror("create", "--source", r.secured, "--source-config", r.properties("mirror"), "--topics", r.name+".*")
	r.awaitStandby(r.kafka, topics...)
}

func (r returnCase) failOver(topics ...string) {
	r.follow(topics...)
	r.mirror("failover", "--yes")
}

func (r returnCase) set(topic, key, value string) {
	results, err := r.admin(r.here).AlterTopicConfigs(r.ctx, []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	must.NoError(r.t, err)
	must.NoError(r.t, results[0].Err)
}

func (r returnCase) trim(topic string, before int64) error {
	results, err := r.admin(r.here).DeleteRecords(r.ctx, kadm.Offsets{topic: {0: {Topic: topic, At: before}}})
	return errors.Join(err, results.Error())
}

// allowCompaction lets the cleaner work on records that would otherwise stay for the return, until undo is called.
func (r returnCase) allowCompaction(topic string) (undo func()) {
	const maxLag = "max.compaction.lag.ms"
	r.set(topic, maxLag, "100")
	return func() {
		_, err := r.admin(r.here).AlterTopicConfigs(r.ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: maxLag}}, topic)
		must.NoError(r.t, err)
	}
}

// compact overwrites some keys here until compaction has left gaps inside and between batches.
func (r returnCase) compact(topic string, keys int) {
	defer r.allowCompaction(topic)()
	r.write(r.here, topic, 1, keys, "first")
	r.write(r.here, topic, 1, keys/2, "second")
	eventually(r.t, time.Minute, "compaction", func() error {
		r.write(r.here, topic, 1, 1, "last")
		if first := r.read(r.here, topic)[topic+"-1 committed"][0]; !strings.HasPrefix(first, fmt.Sprint(keys/2, " ")) {
			return errors.New(first)
		}
		return nil
	})
}

var eagerCompaction = []string{"cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0.01", "segment.ms", "100"}

// requireReturned completes a return, and compares Kafka with what this cluster held before.
func (r returnCase) requireReturned(topics []string, args ...string) {
	r.t.Helper()
	r.goBack(0, "caught up", append(args, "--copy-only")...) // compaction is suspended from here on
	want := r.read(r.here, topics...)
	r.goBack(0, "restart every consumer", args...)
	r.goBack(0, "no new one would be started", args...)
	r.requireEqual(want, r.read(r.kafka, topics...))
	for _, topic := range topics {
		r.write(r.kafka, topic, 0, 1, "afterwards")
	}
	r.awaitStandby(r.kafka, topics...)
	r.mirror("verify")
}

func (r returnCase) prefix() {
	orders, table := r.seed(r.kafka, ".orders", "max.message.bytes", "5000", "flush.ms", "900000"), r.seed(r.kafka, ".table", eagerCompaction...)
	stamped, purged := r.seed(r.kafka, ".stamped", "message.timestamp.type", "LogAppendTime"), r.seed(r.kafka, ".purged")
	r.failOver(orders, table, stamped, purged)
	added := r.seed(r.here, ".added", "retention.ms", "123456789")
	_, err := r.admin(r.here).UpdatePartitions(r.ctx, 3, orders)
	must.NoError(r.t, err)
	r.set(orders, "max.message.bytes", "300000")
	for _, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression(), kgo.NoCompression()} {
		r.write(r.here, orders, 2, 100, strings.Repeat("x", 1000), kgo.ProducerBatchCompression(codec))
	}
	r.set(orders, "max.message.bytes", "8000")
	r.transact(r.here, orders, 12)
	r.write(r.here, stamped, 0, 20, "here", kgo.DisableIdempotentWrite())
	r.write(r.here, purged, 0, 100, "here")
	must.NoError(r.t, r.trim(purged, 75))
	r.compact(table, 2500)
	r.commit(r.here, "prefix", orders, 17)

	r.goBack(1, "User:mirror (see --admin-config) lacks WRITE on topics")
	r.goBack(1, "PLAN_STALE", r.as("admin"), "--plan", "0123456789ab")
	r.goBack(0, "can exceed Kafka's max.message.bytes", r.as("admin"), "--dry-run")
	r.requireSettings(orders, "flush.ms=900000", "max.message.bytes=5000")
	r.requireReturned([]string{orders, table, stamped, purged, added}, r.as("admin"))
	r.requireSettings(orders, "flush.ms=900000", "max.message.bytes=8000")
	r.requireSettings(stamped, "message.timestamp.type=LogAppendTime")
	r.requireSettings(table, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01", "segment.ms=100")
	r.requireSettings(added, "retention.ms=123456789")
	r.awaitCommitted(r.kafka, "prefix", orders, 17)
	r.awaitCommitted(r.here, "prefix", orders, 17)
	r.expect(0, "prefix.purged 0 SOURCE_ONLY 0 10 10", "vault", "list", "-o", "wide")
	eventually(r.t, time.Minute, "returned vault entries are marked", func() error {
		list, err := r.api.Vault(r.ctx)
		for _, e := range list.Entries {
			if (len(e.Replays) == 0) != (e.Cause == "SOURCE_ONLY") {
				err = fmt.Errorf("%+v", e)
			}
		}
		return err
	})
}

func (r returnCase) tail() {
	appended, rebuilt := r.seed(r.kafka, ".appended"), r.seed(r.kafka, ".rebuilt", "flush.ms", "900000")
	r.failOver(appended, rebuilt)
	for _, topic := range []string{appended, rebuilt} {
		r.write(r.kafka, topic, 0, 5, "unmirrored")
		r.write(r.here, topic, 0, 5, "here") // equal ends prove nothing
		r.commit(r.here, "tail.ahead", topic, 12)
		r.commit(r.here, "tail.behind", topic, 10)
	}
	must.NoError(r.t, r.trim(rebuilt, 4))
	var saved status.SavedTails
	must.NoError(r.t, json.Unmarshal([]byte(r.mirror("save-tail", "-o", "json")), &saved))
	if len(saved.Tails) != 2 || saved.Tails[1].From != 10 || saved.Tails[1].Records != 5 {
		r.t.Fatalf("saved %+v", saved)
	}
	r.expect(0, "tail.rebuilt 0 5", "vault", "replay", saved.Tails[1].Entry, "--any-order", "--yes")
	r.goBack(1, "Choose --append or --rebuild", r.as("writer"))
	r.goBack(1, "is not a selected topic", r.as("writer"), "--rebuild", "*")

	r.goBack(0, "", r.as("writer"), "--topic", appended, "--append", "*", "--any-order", "--copy-only")
	r.goBack(0, "aborted", "--abort")
	r.requireReturned([]string{rebuilt}, r.as("writer"), "--rebuild", rebuilt) // continues the append
	st := r.goBack(0, "waiting for your review", "--status")
	if len(st.Unrecovered) > 0 {
		r.t.Errorf("the tail was replayed above, and the status lists %+v", st.Unrecovered)
	}
	if got := st.Partitions[0]; !got.Renumber || got.RenumberedFrom != 10 || got.Begin != 15 {
		r.t.Errorf("the appended partition is %+v", got)
	}
	got := r.read(r.kafka, appended)[appended+"-0 committed"]
	if len(got) != 25 || !strings.Contains(got[14], "unmirrored") || !strings.Contains(got[15], `"0"="here"`) ||
		!strings.Contains(got[20], "unmirrored") {
		r.t.Errorf("Kafka has %q", got)
	}
	r.awaitStandby(r.kafka, appended)
	r.requireEqual(r.read(r.kafka, appended), r.read(r.here, appended))
	for _, side := range []string{r.kafka, r.here} {
		r.awaitCommitted(side, "tail.ahead", appended, 17)
		r.awaitCommitted(side, "tail.behind", appended, 15)
		r.awaitCommitted(side, "tail.ahead", rebuilt, 12)
	}
	r.requireSettings(rebuilt, "flush.ms=900000")
	r.expect(0, "tail.rebuilt 0 SOURCE_ONLY 0 10", "vault", "list", "-o", "wide")
}

func (r returnCase) abort() {
	topic := r.seed(r.kafka, ".orders", "retention.ms", "99999999")
	r.failOver(topic)
	r.transact(r.here, topic, 6)
	r.goBack(0, "caught up", r.as("admin"), "--copy-only")
	r.write(r.here, topic, 0, 3, "still the primary")
	r.expect(1, "is returning to Kafka", "mirror", "failback", "standby", "--rollback", "--yes")
	r.expect(1, "is returning to Kafka", "mirror", "delete", "standby", "--yes")
	if dump, err := r.api.Meta(r.ctx, ""); err != nil || strings.Contains(string(dump), "admin-pw") {
		r.t.Errorf("the metadata shows the password, or: %v", err)
	}
	must.NoError(r.t, r.trim(topic, 5))
	r.write(r.kafka, topic, 1, 1, "stray")
	r.goBack(1, "abort.orders-1: RETURN_INTERFERENCE: another writer", "--timeout", "1m")
	r.nodes[0].kill()
	r.nodes[0].start()
	r.nodes[0].waitReady()
	r.goBack(0, "settings are restored", "--abort")
	r.requireSettings(topic, "retention.ms=99999999")
	r.goBack(1, `"tailRecords": 1,`, r.as("admin"))
	r.goBack(0, "", r.as("writer"), "--append", topic, "--copy-only")
	r.goBack(0, "topic abort.orders: retention.ms to 99999999", "--abort", "--force")
	r.write(r.here, topic, 0, 1, "still the primary")
}

// coordinated returns without permissions on the cluster, and restarts while a stand-in transaction is open.
func (r returnCase) coordinated() {
	orders, table := r.seed(r.kafka, ".orders"), r.seed(r.kafka, ".table", eagerCompaction...)
	r.failOver(orders, table)
	r.transact(r.here, orders, 8)
	r.compact(table, 10)
	var open [2]*kgo.Client
	for i := range open {
		open[i] = client(r.t, r.here, partitioned(), kgo.TransactionalID(fmt.Sprint("open", i)), kgo.TransactionTimeout(10*time.Minute))
		must.NoError(r.t, open[i].BeginTransaction(),
			open[i].ProduceSync(r.ctx, &kgo.Record{Topic: orders, Value: []byte("open")}).FirstErr())
	}
	must.NoError(r.t, open[0].EndTransaction(r.ctx, kgo.TryCommit))
	r.goBack(0, "replayed through Kafka's coordinators", r.as("writer"), "--copy-only")
	r.awaitReturn("an open stand-in", func(st status.ReturnStatus) bool { return st.Partitions[0].Copied == st.Partitions[0].Verified+1 })
	r.nodes[0].kill()
	r.nodes[0].start()
	r.nodes[0].waitReady()
	must.NoError(r.t, open[1].EndTransaction(r.ctx, kgo.TryAbort))
	r.awaitStable(r.here, orders)
	r.requireReturned([]string{orders, table})
}

// replaced loses its first source permanently, and returns to a Kafka that never had the topics.
func (r returnCase) replaced() {
	lost := startNode(r.t, "serve")
	topic := r.seed(lost.kafka, ".orders")
	r.mirror("create", "--source", lost.kafka, "--topics", "replaced.*")
	r.awaitStandby(lost.kafka, topic)
	r.previewEarly(topic)
	r.mirror("failover", "--yes")
	r.goBack(1, "the other cluster runs Tidemark")
	lost.kill()
	r.write(r.here, topic, 0, 70_000, "")
	must.NoError(r.t, r.trim(topic, 69_990))
	r.set(topic, "cleanup.policy", "compact")
	r.commit(r.here, "replaced", topic, 70_001)
	r.goBack(1, "name it with --to")
	r.requireReturned([]string{topic}, "--to", r.secured, r.as("admin"), "--source-config", r.properties("mirror"))
	r.requireSettings(topic, "cleanup.policy=compact")
	r.awaitCommitted(r.here, "replaced", topic, 70_001)
}

// previewEarly previews the move to another Kafka while a topic is still mirrored.
func (r returnCase) previewEarly(topic string) {
	to := []string{"--to", r.secured, "--source-config", r.properties("mirror")}
	r.goBack(1, "lacks", append(to, "--dry-run")...)
	var plan status.ReturnPlan
	must.NoError(r.t, json.Unmarshal([]byte(r.expect(0, "still mirrored",
		append([]string{"mirror", "return", "standby", "--dry-run", "-o", "json", r.as("admin")}, to...)...)), &plan))
	if plan.Plan != "" || len(plan.Topics) != 1 || plan.Topics[0].Mode != meta.ModeCreate || plan.Topics[0].Records != 10 || plan.Difference.Cost.DiskBytes == 0 {
		r.t.Errorf("the early preview is %+v", plan)
	}
	r.goBack(1, "mirror switchover standby", append(to, r.as("admin"))...)
	r.goBack(1, "mirror switchover standby", append(to, r.as("admin"), "--plan", "0123")...)
	if topics, err := r.admin(r.kafka).ListTopics(r.ctx); err != nil || topics.Has(topic) {
		r.t.Errorf("the early preview has created the topic: %v", err)
	}
}

// live loses the driving node permanently, and cuts over under a running producer and an open transaction.
func (r returnCase) live() {
	topic := r.seed(r.kafka, ".orders")
	r.failOver(topic)
	r.transact(r.here, topic, 6)
	r.commit(r.here, "live", topic, 4)
	consumer := client(r.t, r.here, kgo.ConsumerGroup("live"), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
	consumer.PollFetches(r.ctx)
	producer, fenced, acked := client(r.t, r.here, partitioned()), make(chan error, 1), []*kgo.Record(nil)
	go func() {
		for {
			record, err := producer.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Value: fmt.Append(nil, len(acked))}).First()
			if err != nil {
				fenced <- err
				return
			}
			acked = append(acked, record)
		}
	}()
	r.start(status.ReturnRequest{AdminConfig: source.ReadClientFile(r.properties("admin")).Props})
	waits := func(st status.ReturnStatus) bool { return strings.HasSuffix(st.Waiting, "groups on Tidemark: live") }
	r.awaitReturn("the cutover waits for the consumer", waits)
	r.goBack(0, "caught up", "--copy-only")
	consumer.Close()
	c, err := r.api.Cluster(r.ctx)
	must.NoError(r.t, err)
	r.nodes[c.Controller-1].kill()
	r.nodes = slices.Delete(r.nodes, int(c.Controller-1), int(c.Controller))
	r.api, err = console.NewClient("http://"+r.nodes[0].http, console.Credentials{})
	must.NoError(r.t, err)
	r.awaitReturn("another node has taken over", isCaughtUp)
	open := client(r.t, r.nodes[0].kafka, partitioned(), kgo.TransactionalID("unfinished"), kgo.TransactionTimeout(10*time.Minute))
	must.NoError(r.t, open.BeginTransaction(),
		open.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Partition: 1, Value: []byte("unfinished")}).FirstErr())

	r.goBack(0, "were aborted: unfinished")
	if err := <-fenced; !errors.Is(err, kerr.PolicyViolation) || len(acked) == 0 {
		r.t.Fatalf("the producer got %v after %d records", err, len(acked))
	}
	got := r.read(r.kafka, topic)
	for _, rec := range acked {
		if want := fmt.Sprintf(`%d %d ""=%q false []`, rec.Offset, rec.Timestamp.UnixMilli(), rec.Value); !slices.Contains(got[topic+"-0 committed"], want) {
			r.t.Fatalf("Kafka lacks the acknowledged record %s", want)
		}
	}
	if committed, all := fmt.Sprint(got[topic+"-1 committed"]), fmt.Sprint(got[topic+"-1 uncommitted"]); strings.Contains(committed, "unfinished") || !strings.Contains(all, "unfinished") {
		r.t.Errorf("committed: %s; all: %s", committed, all)
	}
	r.awaitCommitted(r.kafka, "live", topic, 4)
	r.awaitStandby(r.kafka, topic)
}

func (r returnCase) awaitWritable(want bool, topics ...string) {
	r.t.Helper()
	for _, topic := range topics {
		eventually(r.t, time.Minute, fmt.Sprint(topic, " is writable: ", want), func() error {
			cl := client(r.t, r.secured, kgo.SASL(plain.Auth{User: "writer", Pass: "writer-pw"}.AsMechanism()), kgo.DisableIdempotentWrite())
			defer cl.Close()
			if err := cl.ProduceSync(r.ctx, &kgo.Record{Topic: topic}).FirstErr(); want && err != nil || !want && !errors.Is(err, kerr.TopicAuthorizationFailed) {
				return fmt.Errorf("produce: %v", err)
			}
			return nil
		})
	}
}

func (r returnCase) fence() {
	topics := []string{r.seed(r.kafka, ".orders"), r.seed(r.kafka, "-without-acl")}
	r.follow(topics...)
	switchover := []string{"mirror", "switchover", "standby", "--yes", "--fence-acl", r.as("admin"), "--settle"}
	r.expect(1, "lacks Alter on the cluster", switchover[:5]...)
	r.expect(1, "the fence was removed", append(switchover, "1h", "--timeout", "1s")...)
	r.awaitWritable(true, topics...)

	ended := make(chan struct{})
	go func() { defer close(ended); r.nodes[0].tidemark(append(switchover, "1h", "--timeout", "1h")...) }()
	r.awaitWritable(false, topics...)
	r.nodes[0].kill()
	<-ended
	r.nodes[0].start()
	r.awaitWritable(true, topics...)
	eventually(r.t, time.Minute, "the fence is forgotten", func() error {
		if code, _, said := r.nodes[0].tidemark(append(switchover, "1s", "--dry-run")...); code != 0 {
			return errors.New(said)
		}
		return nil
	})

	r.expect(0, "The fence stays", append(switchover, "1500ms")...)
	r.awaitWritable(false, topics...)
	if dump, err := r.api.Meta(r.ctx, "acls"); err != nil || strings.Contains(string(dump), "User:*") || !strings.Contains(string(dump), "User:writer") {
		r.t.Errorf("want Kafka's ACLs without the fence: %v\n%s", err, dump)
	}
	r.write(r.here, topics[0], 0, 5, "here")
	r.grant(kadm.NewACLs().Allow("User:writer").Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAlter))
	r.goBack(0, "removed BEFORE the copy", r.as("writer"), "--copy-only")
	r.goBack(0, "", "--abort")
	r.awaitWritable(false, topics...)
	r.goBack(0, "still writable here: fence-without-acl", r.as("admin"), "--topic", topics[0])
	r.awaitWritable(true, topics[0])
	r.awaitWritable(false, topics[1])
	r.mirror("unfence", "--yes", r.as("admin"))
	left, err := r.admin(r.kafka).DescribeACLs(r.ctx, kadm.NewACLs().Topics().ResourcePatternType(kadm.ACLPatternLiteral).Operations().Allow().AllowHosts().Deny().DenyHosts())
	if err != nil || slices.ContainsFunc(left, func(d kadm.DescribeACLsResult) bool { return d.Err != nil || len(d.Described) > 0 }) {
		r.t.Errorf("ACLs remain: %+v, %v", left, err)
	}
}

// kills is the short form of TestReturnMatrix.
func (r returnCase) kills() {
	orders, rebuilt := r.seed(r.kafka, ".orders"), r.seed(r.kafka, ".rebuilt")
	r.mirror("create", "--source", r.kafka, "--topics", "kills.*")
	r.awaitStandby(r.kafka, orders, rebuilt)
	r.mirror("failover", "--yes")
	r.write(r.kafka, rebuilt, 0, 5, "unmirrored")
	r.transact(r.here, orders, 60)
	r.transact(r.here, rebuilt, 10)
	r.commit(r.here, "kills", orders, 50)
	want, killed := r.read(r.here, orders, rebuilt), map[meta.ReturnPhase]bool{}
	r.start(status.ReturnRequest{Rebuild: []string{rebuilt}, NoDeliver: true})
	r.watch(killed, isDone)
	r.t.Log("killed in", killed)
	r.awaitCommitted(r.kafka, "kills", orders, 50)
	r.requireEqual(want, r.read(r.kafka, orders, rebuilt))
	r.requireSettings(orders)
	r.awaitStandby(r.kafka, orders, rebuilt)
	r.awaitReadable(orders, rebuilt)
	r.requireEqual(want, r.read(r.here, orders, rebuilt))
}
