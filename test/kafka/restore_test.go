//go:build kafka

package kafka_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// restoreCase undoes mistakes at Kafka. Its standby mirrors the topics that contain its name.
type restoreCase struct {
	returnCase
	at string // the chosen moment
	// kills has the driving node killed in each phase of a restore at Kafka.
	kills bool
}

func TestRestore(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		kafka := cluster.Start(t, cluster.Options{Version: v, Authorizer: true, Users: map[string]string{"admin": "admin-pw", "mirror": "mirror-pw", "writer": "writer-pw"},
			Props: map[string]string{"allow.everyone.if.no.acl.found": "true", "auto.create.topics.enable": "true", "broker.session.timeout.ms": "60000",
				"log.cleaner.backoff.ms": "200", "log.cleaner.dedupe.buffer.size": "2097152"}})
		for _, c := range []struct {
			name  string
			nodes int
			run   func(*restoreCase)
		}{
			{"clients", 1, (*restoreCase).clients}, {"stray", 1, (*restoreCase).stray},
			{"freeze", 1, (*restoreCase).freeze},
			{"badwrites", 1, (*restoreCase).badWrites}, {"crashes", 3, (*restoreCase).mistakes},
		} {
			t.Run(c.name, func(t *testing.T) {
				r := &restoreCase{returnCase: returnCase{newRoundTrip(t, kafka.AdminBootstrap(), c.nodes), c.name, kafka.Bootstrap()}, kills: c.nodes > 1}
				r.progress = r.api.SourceRestoreStatus
				r.grant(kadm.NewACLs().Allow("User:mirror").Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe))
				r.mirror("create", "--source", r.secured, "--source-config", r.properties("mirror"), "--topics", ".*"+c.name+".*", "--groups", ".*"+c.name+".*")
				c.run(r)
			})
		}
	})
}

// chooseMoment picks a time at which the history must have what the standby has now.
func (r *restoreCase) chooseMoment(topics ...string) {
	r.awaitStandby(r.kafka, topics...)
	since := time.Now().UnixMilli()
	eventually(r.t, time.Minute, "the history's precision has passed", func() error {
		h, err := r.api.MirrorHistory(r.ctx, "standby")
		if r.at = time.UnixMilli(int64(h.To)).Format(time.RFC3339Nano); err == nil && int64(h.To-h.PrecisionMs) <= since {
			err = fmt.Errorf("%+v", h)
		}
		return err
	})
}

func (r *restoreCase) restore(code int, text string, args ...string) string {
	r.t.Helper()
	defer time.AfterFunc(leastPatience, r.nodes[0].kill).Stop()
	return r.expect(code, text, append([]string{"mirror", "restore", "standby", "--at", r.at, "--yes"}, args...)...)
}

func (r *restoreCase) adminProperties() map[string]string {
	return map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
		"sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="admin-pw";`}
}

// begin starts a restore at Kafka as its super user.
func (r *restoreCase) begin(q status.SourceRestoreRequest) {
	r.t.Helper()
	q.At, q.AdminConfig = r.at, r.adminProperties()
	eventually(r.t, time.Minute, "the restore starts", func() error { // a killed node may still be rejoining
		plan, err := r.api.PreviewSourceRestore(r.ctx, "standby", q)
		if err != nil || len(plan.Blockers) > 0 {
			return fmt.Errorf("%v %v", err, plan.Blockers)
		}
		confirmed := q
		confirmed.Plan = plan.Plan
		_, err = r.api.StartSourceRestore(r.ctx, "standby", confirmed)
		return err
	})
}

// toSource runs a restore at Kafka to its end.
func (r *restoreCase) toSource(q status.SourceRestoreRequest) status.ReturnStatus {
	r.t.Helper()
	var killed map[meta.ReturnPhase]bool
	if r.kills {
		killed = map[meta.ReturnPhase]bool{}
	}
	r.begin(q)
	st := r.watch(killed, isDone)
	if r.kills && len(st.Partitions) > 0 && (!killed[meta.ReturnPreparing] || !killed[meta.ReturnCopying]) {
		r.t.Errorf("nodes were killed only in %v", killed)
	}
	if r.kills {
		r.t.Logf("killed in %v", slices.Sorted(maps.Keys(killed)))
	}
	return st
}

func (r *restoreCase) alter(topic string, configs ...string) {
	var changes []kadm.AlterConfig
	for i := 0; i < len(configs); i += 2 {
		changes = append(changes, kadm.AlterConfig{Name: configs[i], Value: &configs[i+1]})
	}
	results, err := r.admin(r.kafka).AlterTopicConfigs(r.ctx, changes, topic)
	must.NoError(r.t, err)
	must.NoError(r.t, results[0].Err)
}

// awaitLoss waits until neither cluster has a topic's record at offset 0. Only a write rolls a segment
// for the cleaner, but writes keep retention from a segment that does not roll.
func (r *restoreCase) awaitLoss(topic string, keepWriting bool) {
	r.write(r.kafka, topic, 0, 1, "later")
	eventually(r.t, time.Minute, "the damage to "+topic, func() error {
		if keepWriting {
			r.write(r.kafka, topic, 0, 1, "later")
		}
		for _, cluster := range []string{r.kafka, r.here} {
			cl := client(r.t, cluster, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
			ctx, cancel := context.WithTimeout(r.ctx, time.Second)
			first := cl.PollRecords(ctx, 1).Records()
			cancel()
			if cl.Close(); len(first) > 0 && first[0].Offset == 0 {
				return errors.New(cluster + " still has it")
			}
		}
		return nil
	})
}

// produce writes numbered records as an ordinary user until stop is called, which returns the acknowledged values.
func (r *restoreCase) produce(topic string, opts ...kgo.Opt) (stop func() []string) {
	ctx, cancel := context.WithCancel(r.ctx)
	var acknowledged []string
	var running sync.WaitGroup
	connect := func() *kgo.Client {
		return client(r.t, r.secured, append(opts, partitioned(), kgo.SASL(plain.Auth{User: "writer", Pass: "writer-pw"}.AsMechanism()), kgo.ProducerLinger(0))...)
	}
	running.Go(func() {
		cl, tick := connect(), time.NewTicker(20*time.Millisecond)
		defer tick.Stop()
		for n := 0; ctx.Err() == nil; n++ {
			<-tick.C
			value := fmt.Sprint("traffic-", n, ".")
			if cl.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Key: fmt.Append(nil, n%10), Value: []byte(value)}).FirstErr() == nil {
				acknowledged = append(acknowledged, value)
			} else { // an application would restart
				cl.Close()
				cl = connect()
			}
		}
	})
	stop = func() []string { cancel(); running.Wait(); return acknowledged }
	r.t.Cleanup(func() { stop() })
	return stop
}

// requireKept checks that each value is in a topic at Kafka or in the vault.
func (r *restoreCase) requireKept(topic string, values ...string) {
	r.t.Helper()
	var kept strings.Builder
	fmt.Fprint(&kept, r.read(r.kafka, topic))
	var entries []struct{ ID string }
	must.NoError(r.t, json.Unmarshal([]byte(r.expect(0, "", "vault", "list", "--topic", topic, "-o", "json")), &entries))
	for _, e := range entries {
		kept.WriteString(r.expect(0, "", "vault", "export", e.ID))
	}
	if len(values) == 0 {
		r.t.Fatal("nothing was acknowledged")
	}
	for _, value := range values {
		if !strings.Contains(kept.String(), value) {
			r.t.Fatalf("%q was acknowledged, and is neither in %s nor in the %d vault entries", value, topic, len(entries))
		}
	}
}

// state is what a reader finds in topics below their ends at the chosen moment. Of a compacted
// topic it has each key's last record, because every broker compacts at its own pace.
func (r *restoreCase) state(bootstrap, prefix string, topics []string) contents {
	var names []string
	for _, topic := range topics {
		names = append(names, prefix+topic)
	}
	found := contents{}
	for key, records := range r.read(bootstrap, names...) {
		if key = strings.TrimPrefix(key, prefix); strings.Contains(key, "table") {
			last := map[string]string{}
			for _, record := range records {
				name, _, _ := strings.Cut(strings.Fields(record)[2], "=")
				last[name] = record
			}
			records = slices.Sorted(maps.Values(last))
		}
		found[key] = records
	}
	return found
}

// mistakes makes each kind of mistake while another topic has traffic, and undoes them in each way.
func (r *restoreCase) mistakes() {
	busy, group := r.seed(r.kafka, ".busy"), r.name+".group"
	stopTraffic := r.produce(busy)
	typo, trimmed := r.seed(r.kafka, ".typo", "retention.ms", "604800000", "min.insync.replicas", "1"), r.seed(r.kafka, ".trimmed")
	events, recreated := r.seed(r.kafka, ".events", "segment.ms", "100", "min.cleanable.dirty.ratio", "0.01"), r.seed(r.kafka, ".recreated", "max.message.bytes", "50000")
	table, poisoned := r.seed(r.kafka, ".table", eagerCompaction...), r.seed(r.kafka, ".poisonedtable", eagerCompaction...)
	topics := []string{events, poisoned, recreated, table, trimmed, typo}
	trim := func(partition int32, before int64) {
		results, err := r.admin(r.kafka).DeleteRecords(r.ctx, kadm.Offsets{trimmed: {partition: {Topic: trimmed, Partition: partition, At: before}}})
		must.NoError(r.t, err, results.Error())
	}
	r.write(r.kafka, trimmed, 1, 20, "ordinary")
	r.awaitStandby(r.kafka, trimmed)
	trim(1, 7)
	r.transact(r.kafka, typo, 12)
	r.transact(r.kafka, recreated, 200) // long enough to be killed in
	r.write(r.kafka, poisoned, 0, 5, "good")
	r.awaitLoss(poisoned, true) // the restored log has gaps
	for _, topic := range topics {
		r.commit(r.kafka, group, topic, 4)
		r.awaitOffset(r.here, group, topic, 4)
	}
	r.commit(r.kafka, group, busy, 4)
	r.awaitOffset(r.here, group, busy, 4)
	reader := kadm.NewACLs().Allow("User:" + r.name).AllowHosts().Topics(r.name + "-acl").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead)
	r.grant(reader)
	r.expect(0, "", "mirror", "wait", "standby")
	r.awaitSync("acls")
	r.chooseMoment(topics...)
	want, wantACLs := r.state(r.kafka, "", topics), r.acls()

	r.alter(typo, "retention.ms", "604")
	trim(0, 10)
	r.alter(events, "cleanup.policy", "compact")
	r.alter(table, "cleanup.policy", "delete", "retention.ms", "1000")
	r.write(r.kafka, poisoned, 0, 10, "poison")
	r.write(r.kafka, recreated, 1, 1, "only-in-the-old-topic")
	r.awaitStandby(r.kafka, recreated)
	_, err := r.admin(r.kafka).DeleteTopic(r.ctx, recreated)
	must.NoError(r.t, err)
	createTopic(r.ctx, r.t, client(r.t, r.kafka), recreated, 3, 1)
	r.write(r.kafka, recreated, 2, 1, "in-a-new-partition")
	r.write(r.kafka, recreated, 0, 1, "at-an-old-offset")
	r.commit(r.kafka, group, busy, 0)
	r.commit(r.kafka, r.name+".later", trimmed, 10)
	_, err = r.admin(r.kafka).DeleteACLs(r.ctx, reader)
	must.NoError(r.t, err)
	r.grant(kadm.NewACLs().Deny("User:" + r.name).DenyHosts().Topics(r.name + "-acl").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpWrite))
	for _, topic := range []string{typo, trimmed, events, table} {
		r.awaitLoss(topic, topic != typo)
	}

	r.restore(0, "", "--topic", strings.Join(topics, ","), "--prefix", "here.")
	r.requireEqual(want, r.state(r.here, "here.", topics))
	r.awaitOffset(r.here, "here."+group, "here."+typo, 4)

	r.toSource(status.SourceRestoreRequest{Topics: topics, Prefix: "old."})
	r.requireEqual(want, r.state(r.kafka, "old.", topics))
	r.awaitCommitted(r.kafka, "old."+group, "old."+typo, 4)

	r.restore(1, "recreated or truncated", "--to-source", r.as("admin"), "--group", group)
	r.toSource(status.SourceRestoreRequest{Groups: []string{group}, Topics: []string{busy}})
	r.awaitCommitted(r.kafka, group, busy, 4)
	r.restore(1, "lacks permissions at Kafka: Alter.", "--to-source", "--acls")
	r.toSource(status.SourceRestoreRequest{ACLs: true})
	if got := r.acls(); !slices.Equal(got, wantACLs) {
		r.t.Errorf("Kafka has the ACLs %v, want %v", got, wantACLs)
	}

	st := r.toSource(status.SourceRestoreRequest{Topics: topics, Replace: topics})
	r.requireEqual(want, r.state(r.kafka, "", topics))
	r.requireKept(recreated, "only-in-the-old-topic", "in-a-new-partition", "at-an-old-offset")
	r.requireKept(poisoned, "poison")
	r.requireSettings(typo, "min.insync.replicas=1", "retention.ms=-1")
	if !slices.Contains(st.Unfinished, typo) {
		r.t.Errorf("the result does not say that %s is unfinished: %q", typo, st.Unfinished)
	}
	r.awaitCommitted(r.kafka, r.name+".later", trimmed, 0)
	for _, topic := range topics {
		r.awaitCommitted(r.kafka, group, topic, 4)
		r.awaitOffset(r.here, group, topic, 4)
	}
	r.awaitStandby(r.kafka, append(topics, "old."+trimmed)...)
	r.requireEqual(want, r.state(r.here, "", topics))
	r.requireKept(busy, stopTraffic()...)
	r.awaitStandby(r.kafka, busy)
	r.requireEqual(r.read(r.kafka, busy), r.read(r.here, busy))
	r.mirror("verify")
	if left := r.expect(0, "", "topic", "list"); strings.Contains(left, "drill.") {
		r.t.Errorf("staged topics are left:\n%s", left)
	}
}

func (r *restoreCase) awaitOffset(bootstrap, group, topic string, want int64) {
	r.t.Helper()
	adm := r.admin(bootstrap)
	eventually(r.t, time.Minute, "offset of "+group+" on "+topic, func() error {
		offsets, err := adm.FetchOffsets(r.ctx, group)
		if o, _ := offsets.Lookup(topic, 0); err == nil && o.At != want {
			err = fmt.Errorf("offset %d, want %d", o.At, want)
		}
		return err
	})
}

// awaitSync waits for a sync that began after the call.
func (r *restoreCase) awaitSync(name string) {
	since := time.Now().Add(time.Second).UnixMilli()
	eventually(r.t, time.Minute, "the sync of "+name, func() error {
		var described struct {
			Syncs []struct {
				Name        string
				LastSuccess int64
			}
		}
		must.NoError(r.t, json.Unmarshal([]byte(r.mirror("describe", "-o", "json")), &described))
		for _, s := range described.Syncs {
			if strings.EqualFold(s.Name, name) && s.LastSuccess > since {
				return nil
			}
		}
		return fmt.Errorf("%+v", described)
	})
}

func (r *restoreCase) acls() (list []string) {
	results, err := r.admin(r.kafka).DescribeACLs(r.ctx, kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Allow().AllowHosts().Deny().DenyHosts().Operations())
	must.NoError(r.t, err)
	for _, result := range results {
		for _, a := range result.Described {
			list = append(list, fmt.Sprint(a))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(list)))
}

// clients replaces a topic whose producer keeps running, and whose consumer must stop.
func (r *restoreCase) clients() {
	topic, group := r.seed(r.kafka, ".orders"), r.name+".group"
	r.commit(r.kafka, group, topic, 4)
	r.awaitOffset(r.here, group, topic, 4)
	open := client(r.t, r.kafka, partitioned(), kgo.TransactionalID(r.name))
	must.NoError(r.t, open.BeginTransaction(),
		open.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Partition: 1, Value: []byte("committed-later")}).FirstErr())
	r.chooseMoment(topic)
	must.NoError(r.t, open.EndTransaction(r.ctx, kgo.TryCommit))
	want, acls := r.read(r.kafka, topic)[topic+"-0 committed"], r.acls()
	stop := r.produce(topic, kgo.AllowAutoTopicCreation())
	consumer := client(r.t, r.kafka, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic))
	must.NoError(r.t, consumer.PollFetches(r.ctx).Err(), consumer.CommitUncommittedOffsets(r.ctx))

	replace := []string{"--topic", topic, "--to-source", "--replace", topic}
	r.restore(1, "Stop the consumers of these groups", append(replace, r.as("admin"))...)
	r.restore(1, "Stop the consumers of these groups", "--to-source", "--group", group)
	consumer.Close()
	r.restore(1, "Stop the producers of "+topic, append(replace, r.as("admin"))...)
	r.restore(1, "lacks Alter on the cluster", append(replace, "--fence-acl", r.as("writer"))...)
	r.restore(1, "is out of date", append(replace, "--fence-acl", r.as("admin"), "--plan", "0123")...)
	r.abortFenced(topic)
	if got := r.acls(); !slices.Equal(got, acls) {
		r.t.Errorf("after an abort Kafka has the ACLs %v, want %v", got, acls)
	}
	r.restore(0, "Start the clients", append(replace, "--fence-acl", r.as("admin"))...)
	eventually(r.t, time.Minute, "the producer continues", func() error {
		if end, _ := r.ends(r.kafka, topic).Lookup(topic, 0); end.Offset <= int64(len(want)) {
			return errors.New("no new record")
		}
		return nil
	})
	r.requireKept(topic, stop()...)
	got := r.read(r.kafka, topic)
	r.requireEqual(contents{topic: want}, contents{topic: got[topic+"-0 committed"][:len(want)]})
	if len(got[topic+"-1 committed"]) > 0 {
		r.t.Errorf("a transaction that was open at the chosen moment is visible: %v", got)
	}
	r.expect(0, "", "vault", "replay", r.entryOf(topic, 1, "SOURCE_ONLY"), "--bootstrap", r.kafka, "--yes")
	if got := r.read(r.kafka, topic)[topic+"-1 committed"]; len(got) != 1 {
		r.t.Errorf("the replay of that transaction gave %v", got)
	}
	r.awaitCommitted(r.kafka, group, topic, 4)
	if got := r.acls(); !slices.Equal(got, acls) {
		r.t.Errorf("Kafka has the ACLs %v, want %v", got, acls)
	}

	// Without cluster permissions, the transaction goes through Kafka's coordinator.
	r.restore(0, "through Kafka's coordinators", "--topic", topic, "--to-source", "--prefix", "old.", r.as("writer"))
	r.restore(0, "no new one would be started", "--topic", topic, "--to-source", "--prefix", "old.", r.as("writer"))
	r.requireEqual(contents{topic: want}, contents{topic: r.read(r.kafka, "old."+topic)["old."+topic+"-0 committed"]})
}

// abortFenced ends a restore by force while its fence stands and a transaction holds it up.
func (r *restoreCase) abortFenced(topic string) {
	open := client(r.t, r.kafka, partitioned(), kgo.TransactionalID(r.name+"-holding"))
	must.NoError(r.t, open.BeginTransaction(),
		open.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Value: []byte("aborted")}).FirstErr())
	r.begin(status.SourceRestoreRequest{Replace: []string{topic}, FenceACL: true})
	r.watch(nil, func(st status.ReturnStatus) bool { return strings.Contains(st.Waiting, "let their transactions end") })
	abort := []string{"mirror", "restore", "standby", "--to-source", "--abort", "--yes", r.as("admin")}
	r.expect(0, "may still deny writes", append(abort, "--force")...)
	r.expect(1, "unfinished restore", "mirror", "switchover", "standby", "--yes")
	r.restore(1, "unfinished restore", "--to-source", "--acls", r.as("admin"))
	r.expect(0, "No topic was changed", abort...)
	must.NoError(r.t, open.EndTransaction(r.ctx, kgo.TryAbort))
}

// freeze checks that the settings of a frozen topic reject the smallest batches, and let a transaction end.
func (r *restoreCase) freeze() {
	topic := r.seed(r.kafka, ".orders")
	open := client(r.t, r.kafka, partitioned(), kgo.TransactionalID(r.name))
	must.NoError(r.t, open.BeginTransaction(),
		open.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Value: []byte("committed-while-frozen")}).FirstErr())
	altered, err := r.admin(r.kafka).AlterTopicConfigs(r.ctx, []kadm.AlterConfig{
		{Name: writeback.MaxBytes, Value: new(writeback.FrozenBytes)},
		{Name: writeback.Compression, Value: new(writeback.FrozenCompression)},
	}, topic)
	must.NoError(r.t, err, altered[0].Err)
	for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.SnappyCompression(), kgo.GzipCompression()} {
		eventually(r.t, time.Minute, "an empty record is rejected", func() error {
			producer := client(r.t, r.kafka, partitioned(), kgo.ProducerBatchCompression(codec))
			defer producer.Close()
			if err := producer.ProduceSync(r.ctx, &kgo.Record{Topic: topic}).FirstErr(); !errors.Is(err, kerr.MessageTooLarge) {
				return fmt.Errorf("the outcome is %v", err)
			}
			return nil
		})
	}
	must.NoError(r.t, open.EndTransaction(r.ctx, kgo.TryCommit))
	eventually(r.t, time.Minute, "the marker is written", func() error {
		stable, err := r.admin(r.kafka).ListCommittedOffsets(r.ctx, topic)
		at, _ := stable.Lookup(topic, 0)
		if end, _ := r.ends(r.kafka, topic).Lookup(topic, 0); err == nil && at.Offset != end.Offset {
			err = fmt.Errorf("the last stable offset is %d of %d", at.Offset, end.Offset)
		}
		return err
	})
}

// lateWrite writes to a topic after it has been saved. The record must be rejected or kept.
func (r *restoreCase) lateWrite(topic string, q status.SourceRestoreRequest) {
	producer, admin := client(r.t, r.kafka, partitioned(), kgo.ProducerLinger(0), kgo.UnknownTopicRetries(1)), r.admin(r.kafka)
	defer producer.Close()
	must.NoError(r.t, producer.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Value: []byte("before-the-save")}).FirstErr())
	r.begin(q)
	r.watch(nil, func(st status.ReturnStatus) bool {
		described, _ := admin.DescribeTopicConfigs(r.ctx, topic)
		frozen := len(described) == 1 && slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool { return c.Key == "max.message.bytes" && c.MaybeValue() == "78" })
		return frozen || st.Copied > 0 || isDone(st)
	})
	kept := []string{"before-the-save"}
	err := producer.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Value: []byte("after-the-save, and too large")}).FirstErr()
	if r.t.Logf("the late write: %v", err); err == nil {
		kept = append(kept, "after-the-save")
	}
	r.watch(nil, isDone)
	r.requireKept(topic, kept...)
}

func (r *restoreCase) entryOf(topic string, partition int, cause string) string {
	var entries []struct {
		ID, Cause string
		Partition int
	}
	must.NoError(r.t, json.Unmarshal([]byte(r.expect(0, "", "vault", "list", "--topic", topic, "-o", "json")), &entries))
	for _, e := range entries {
		if e.Partition == partition && e.Cause == cause {
			return e.ID
		}
	}
	r.t.Fatalf("no %s entry of %s-%d in %+v", cause, topic, partition, entries)
	return ""
}

// stray has a producer start during the copy. The restore halts, and starts over without losing its records.
func (r *restoreCase) stray() {
	topic := r.seed(r.kafka, ".orders")
	r.transact(r.kafka, topic, 80)
	r.chooseMoment(topic)
	want := r.read(r.kafka, topic)
	q := status.SourceRestoreRequest{Replace: []string{topic}, KeepBrokerSettings: true}
	replace := []string{"--to-source", "--replace", topic, "--keep-broker-settings", r.as("admin")}
	interfere := func(value string) {
		r.begin(q)
		r.watch(nil, func(st status.ReturnStatus) bool { return st.Phase == meta.ReturnCopying })
		r.write(r.kafka, topic, 0, 1, value)
		r.restore(1, "RETURN_INTERFERENCE", replace...)
	}
	interfere("first-stray")
	r.restore(1, "with other options", "--to-source", "--acls")
	r.expect(0, "back as they were", "mirror", "restore", "standby", "--to-source", "--abort", "--yes")
	r.requireEqual(want, r.read(r.kafka, topic))
	r.requireSettings(topic)
	r.awaitStandby(r.kafka, topic)
	interfere("second-stray")
	r.restore(0, "starts the copy over", replace...)
	r.requireEqual(want, r.read(r.kafka, topic))
	r.requireKept(topic, "first-stray", "second-stray")
	r.lateWrite(topic, status.SourceRestoreRequest{Replace: []string{topic}})
	r.requireSettings(topic, "retention.ms=-1")
	r.awaitStandby(r.kafka, topic)
	r.mirror("verify")
}
