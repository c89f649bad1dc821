//go:build kafka

package kafka_test

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vault"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

func TestReturnReportsWhatItChanges(t *testing.T) {
	runReturnCases(t, safetyCase{"tails", 3, returnCase.tails}, safetyCase{"permissions", 1, returnCase.permissions},
		safetyCase{"skipped", 1, returnCase.skipped}, safetyCase{"moved", 1, returnCase.moved},
		safetyCase{"arrivals", 3, returnCase.arrivals})
}

// entries lists the vault entries of all nodes, as topic and cause by whether they are replayed.
func (r returnCase) entries() (ids map[string]string, replayed map[bool][]string) {
	var list []vault.Entry
	must.NoError(r.t, json.Unmarshal([]byte(r.expect(0, "", "vault", "list", "-o", "json")), &list))
	ids, replayed = map[string]string{}, map[bool][]string{}
	for _, e := range list {
		name, done := e.Topic+" "+string(e.Cause), len(e.Replays) > 0
		ids[name], replayed[done] = e.ID, append(replayed[done], name)
	}
	return ids, replayed
}

// tails appends to one topic and rebuilds another, while a group has read part of each tail.
func (r returnCase) tails() {
	appended, rebuilt := r.seed(r.kafka, ".appended"), r.seed(r.kafka, ".rebuilt")
	r.failOver(appended, rebuilt)
	consumer := client(r.t, r.kafka, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics(appended), kgo.DisableAutoCommit())
	must.NoError(r.t, consumer.PollFetches(r.ctx).Err())
	consumer.Close()
	for _, topic := range []string{appended, rebuilt} {
		r.write(r.kafka, topic, 0, 9, "unmirrored")
		r.write(r.here, topic, 0, 5, "here")
		r.commit(r.kafka, "billing", topic, 12)
		r.commit(r.here, "billing", topic, 15)
	}
	r.commit(r.kafka, "audit", appended, 14)
	r.commit(r.here, "audit", appended, 8)
	r.commit(r.kafka, "forgotten", rebuilt, 3)
	args := []string{r.as("admin"), "--append", appended, "--rebuild", rebuilt, "--no-deliver"}
	for _, text := range []string{`Group "billing" skips 7 records of tails.appended`,
		`Group "billing" skips 7 records of tails.rebuilt`,
		`Group "audit" will read 6 records of tails.appended again`, "start these groups at once: billing."} {
		r.goBack(0, text, append(args, "--dry-run")...)
	}
	r.mirror("save-tail")
	ids, unreplayed := r.entries()
	if len(unreplayed[false]) != 6 {
		r.t.Fatalf("want both tails on three nodes: %v", unreplayed)
	}
	replay := func(entry, text string) {
		r.t.Helper()
		r.expect(0, text, "vault", "replay", ids[entry+" SOURCE_TAIL"], "--bootstrap", r.kafka, "--any-order", "--yes")
	}
	replay(appended, "still has 9 of these records")
	replay(rebuilt, "still has 9 of these records") // must not count as replayed
	r.expect(0, "", "vault", "purge", "--topic", rebuilt, "--force", "--yes")

	st := r.goBack(0, "", args...)
	if len(st.Unrecovered) != 2 || !st.Unrecovered[0].Kept || st.Unrecovered[1].Kept || st.Unrecovered[1].Records != 9 {
		r.t.Errorf("the result does not name both tails: %+v", st.Unrecovered)
	}
	if want := (meta.GroupEffect{Group: "billing", Topic: appended, KafkaOffset: 12, Skips: 7}); !slices.Contains(st.GroupEffects, want) {
		r.t.Errorf("Kafka's old offsets are not kept: %+v", st.GroupEffects)
	}
	r.awaitCommitted(r.kafka, "forgotten", rebuilt, 3)
	r.expect(1, "may be the only copy", "vault", "purge", "--topic", rebuilt, "--yes")
	// Kafka has the appended tail, but billing has skipped it.
	isNeeded := func(unreplayed []string) bool {
		want := slices.Repeat([]string{appended + " SOURCE_TAIL", rebuilt + " SOURCE_TAIL"}, 3)
		return slices.Equal(slices.Sorted(slices.Values(unreplayed)), slices.Sorted(slices.Values(want)))
	}
	eventually(r.t, time.Minute, "the other entries are confirmed", func() error {
		if _, got := r.entries(); !isNeeded(got[false]) || len(got[true]) < 4 {
			return fmt.Errorf("%v", got)
		}
		return nil
	})
	r.expect(0, "", "vault", "purge", "--replayed", "--yes")
	if _, got := r.entries(); !isNeeded(got[false]) || len(got[true]) > 0 {
		r.t.Fatalf("after the purge: %v", got)
	}
	replay(rebuilt, "tails.rebuilt 0 9 0")
	replay(appended, "tails.appended 0 9 0")
	r.expect(0, "purged", "vault", "purge", "--topic", rebuilt, "--yes")
	want := map[bool]int{false: 24, true: 33} // an append keeps the tail in its place too
	for topic, records := range r.read(r.kafka, appended, rebuilt) {
		if len(records) != want[strings.HasPrefix(topic, appended)] {
			r.t.Errorf("%s has %d records at Kafka", topic, len(records))
		}
	}
}

// skipped delivers all of an appended tail that a group has passed, whatever it had committed at Kafka.
func (r returnCase) skipped() {
	topic := r.seed(r.kafka, ".orders")
	r.failOver(topic)
	r.write(r.kafka, topic, 0, 9, "unmirrored")
	r.write(r.here, topic, 0, 5, "here")
	r.commit(r.kafka, "shipping", topic, 12)
	r.commit(r.here, "shipping", topic, 15)
	st := r.goBack(0, "Delivered Kafka's unmirrored records", r.as("admin"), "--append", topic, "--any-order")
	got := r.read(r.kafka, topic)[topic+"-0 committed"]
	if len(got) != 33 || !strings.Contains(got[24], "unmirrored") || len(st.Unrecovered) > 0 {
		r.t.Errorf("Kafka has %q, and %+v are left", got, st.Unrecovered)
	}
	r.awaitCommitted(r.kafka, "shipping", topic, 24)
}

// permissions grants the cluster permissions one at a time, and never Describe.
func (r returnCase) permissions() {
	topic := r.seed(r.kafka, ".orders")
	r.failOver(topic)
	r.transact(r.here, topic, 4)
	for _, step := range []struct {
		grant kadm.ACLOperation
		text  string
	}{
		{kadm.OpIdempotentWrite, "lacks ClusterAction, DescribeConfigs, AlterConfigs on the cluster"},
		{kadm.OpClusterAction, "lacks DescribeConfigs, AlterConfigs on the cluster"},
		{kadm.OpDescribeConfigs, "lacks AlterConfigs on the cluster"},
		{kadm.OpAlterConfigs, "is turned off on ALL Kafka brokers"},
	} {
		r.grant(kadm.NewACLs().Allow("User:writer").Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Operations(step.grant))
		eventually(r.t, time.Minute, step.text, func() error {
			if _, _, said := r.nodes[0].tidemark("mirror", "return", "standby", r.as("writer"), "--dry-run", "-o",
				"wide", "--accept", "unverified-transactions"); !strings.Contains(strings.Join(strings.Fields(said), " "), step.text) {
				return fmt.Errorf("%s", said)
			}
			return nil
		})
	}
	r.requireKept([]string{topic}, r.as("writer"))
}

func TestReturnWaitsForWhatACrashLeft(t *testing.T) {
	tier.Long(t)
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		kafka := cluster.Start(t, cluster.Options{Version: v, Props: map[string]string{"group.initial.rebalance.delay.ms": "0",
			"transaction.abort.timed.out.transaction.cleanup.interval.ms": "500"}})
		r := returnCase{roundTrip: newRoundTrip(t, kafka.Bootstrap(), 1), name: "crash"}
		topic := r.seed(r.kafka, ".orders")
		r.mirror("create", "--source", r.kafka)
		r.awaitStandby(r.kafka, topic)
		r.mirror("failover", "--yes")
		r.write(r.here, topic, 0, 5, "here")
		r.commit(r.here, "billing", topic, 12)
		// A static member does not leave its group when it is closed.
		consumer := client(t, r.kafka, kgo.ConsumerGroup("billing"), kgo.InstanceID("one"), kgo.SessionTimeout(20*time.Second), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
		must.NoError(r.t, consumer.PollFetches(r.ctx).Err())
		producer := client(t, r.kafka, partitioned(), kgo.TransactionalID("ledger"), kgo.TransactionTimeout(30*time.Second))
		must.NoError(r.t, producer.BeginTransaction(),
			producer.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Value: []byte("open")}).FirstErr())
		r.goBack(1, "Stop the producers ledger. Kafka aborts their transactions within", "--append", topic, "--wait", "0s")
		consumer.Close()
		producer.Close()
		kafka.Kill(1)
		kafka.Restart(1)
		r.ends(r.kafka, topic)

		r.goBack(0, "the members of billing", "--append", topic)
		if got := r.read(r.kafka, topic)[topic+"-0 committed"]; len(got) != 15 {
			t.Errorf("Kafka has %q", got)
		}
		r.awaitCommitted(r.kafka, "billing", topic, 14)
	})
}

// TestReturnAcrossUpgrade begins returns with TIDEMARK_OLD_BIN, and ends them with this build.
func TestReturnAcrossUpgrade(t *testing.T) {
	old := os.Getenv("TIDEMARK_OLD_BIN")
	if old == "" {
		t.Fatal("TIDEMARK_OLD_BIN names no release: run make kafka")
	}
	kafka := cluster.Start(t, cluster.Options{})
	for _, c := range []struct{ name, begin, end string }{{"direct", "--timeout=1m", "--timeout=1m"}, {"coordinated", "--keep-broker-settings", "--timeout=1m"}, {"aborted", "--timeout=1m", "--abort"}} {
		t.Run(c.name, func(t *testing.T) {
			r := returnCase{roundTrip: newRoundTripOf(t, old, kafka.Bootstrap(), 1, acceptsOthers), name: c.name}
			topic, forever := r.seed(r.kafka, ".orders"), r.seed(r.kafka, ".forever", "cleanup.policy", "")
			r.mirror("create", "--source", r.kafka, "--topics", c.name+".*")
			r.awaitStandby(r.kafka, topic, forever)
			r.mirror("failover", "--yes")
			r.write(r.kafka, forever, 0, 1, "unmirrored")
			r.transact(r.here, topic, 4)
			var open [2]*kgo.Client
			for i := range open {
				open[i] = client(t, r.here, partitioned(), kgo.TransactionalID(fmt.Sprint("open", i)), kgo.TransactionTimeout(10*time.Minute))
				must.NoError(r.t, open[i].BeginTransaction(),
					open[i].ProduceSync(r.ctx, &kgo.Record{Topic: topic, Value: []byte("open")}).FirstErr())
			}
			must.NoError(r.t, open[0].EndTransaction(r.ctx, kgo.TryCommit))
			r.goBack(0, "caught up", c.begin, "--rebuild", forever, "--copy-only")
			r.awaitReturn("an open stand-in", func(st status.ReturnStatus) bool { return st.Partitions[2].Copied == st.Partitions[2].Verified+1 })
			r.nodes[0].stop()
			r.nodes[0].Bin = binary(t)
			r.nodes[0].start()
			r.nodes[0].waitReady()
			must.NoError(r.t, open[1].EndTransaction(r.ctx, kgo.TryAbort))
			r.transact(r.here, topic, 4)
			want := r.read(r.here, topic, forever)
			if r.goBack(0, "", c.end); c.end == "--abort" {
				r.awaitStable(r.kafka, topic)
				r.requireSettings(topic)
				r.goBack(0, "restart every consumer", "--no-deliver") // a new return, still at the old feature level
			}
			r.requireEqual(want, r.read(r.kafka, topic, forever))
			r.requireSettings(forever, "cleanup.policy=")
			r.expect(1, "may be the only copy", "vault", "purge", "--topic", forever, "--yes")
			ids, _ := r.entries()
			r.expect(0, forever+" 0 1 0", "vault", "replay", ids[forever+" SOURCE_TAIL"], "--bootstrap", r.kafka, "--yes")
		})
	}
}

// TestAppendAcrossUpgrade lets TIDEMARK_OLD_BIN begin or finish an append that moves a group past Kafka's tail.
func TestAppendAcrossUpgrade(t *testing.T) {
	old := os.Getenv("TIDEMARK_OLD_BIN")
	if old == "" {
		t.Fatal("TIDEMARK_OLD_BIN names no release: run make kafka")
	}
	for name, flag := range map[string]string{"running": "--copy-only", "finished": "--timeout=1m"} {
		t.Run(name, func(t *testing.T) {
			kafka := cluster.Start(t, cluster.Options{})
			r := returnCase{roundTrip: newRoundTripOf(t, old, kafka.Bootstrap(), 1, acceptsOthers), name: name}
			topic := r.seed(r.kafka, ".orders")
			r.mirror("create", "--source", r.kafka, "--topics", name+".*")
			r.awaitStandby(r.kafka, topic)
			r.mirror("failover", "--yes")
			r.write(r.kafka, topic, 0, 3, "unmirrored")
			r.write(r.here, topic, 0, 5, "here")
			r.commit(r.here, name, topic, 15)
			r.goBack(0, "", "--append", topic, flag)
			r.nodes[0].stop()
			r.nodes[0].Bin = binary(t)
			r.nodes[0].start()
			r.nodes[0].waitReady()
			if flag == "--copy-only" {
				r.goBack(0, "is the primary")
			}
			r.awaitCommitted(r.kafka, name, topic, 18)
			r.awaitStandby(r.kafka, topic)
			r.expect(0, topic+" 0 3 0", "vault", "replay", "--return", "standby", "--waiting", "--any-order", "--yes",
				"--bootstrap", r.kafka)
			got := r.read(r.kafka, topic)[topic+"-0 committed"]
			if len(got) != 21 || !strings.Contains(got[18], "unmirrored") {
				t.Errorf("Kafka has %q", got)
			}
			r.goBack(0, "No unmirrored record is left", "--status")
		})
	}
}
