//go:build kafka

package kafka_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/copier"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/streams"
)

func TestReturnAdviceIsRight(t *testing.T) {
	runReturnCases(t, safetyCase{"exact", 1, returnCase.exact}, safetyCase{"hanging", 1, returnCase.hanging}, safetyCase{"hook", 1, returnCase.hook})
}

// printed returns the arguments of the last tidemark command in an output that begins with some words, or nil.
// It skips those that the operator has to complete, or to run at Kafka's site.
func printed(output, words string) []string {
	all := regexp.MustCompile(`(?m)tidemark (`+words+` [^`+"`"+`\n]*)$`).FindAllStringSubmatch(output, -1)
	all = slices.DeleteFunc(all, func(match []string) bool {
		return strings.Contains(match[1], "--only TOPIC") || strings.Contains(match[1], "--broker-config")
	})
	if len(all) == 0 {
		return nil
	}
	return strings.Fields(all[len(all)-1][1])
}

func (r returnCase) restartWith(settings ...string) {
	r.nodes[0].stop()
	r.nodes[0].Set(settings...)
	r.nodes[0].start()
	r.nodes[0].waitReady()
}

// exact follows the printed commands with two exactly-once applications in a row.
func (r returnCase) exact() {
	r.restartWith("mirror.route.listener=PLAINTEXT", "mirror.route.addresses="+r.kafka)
	orders, ledger, totals := r.seed(r.kafka, ".orders"), r.create(r.kafka, ".ledger"), r.create(r.kafka, ".totals")
	apps := []copier.Copier{{Group: "bookkeeper", Input: orders, Output: ledger, PerTransaction: 4}, {Group: "adder", Input: ledger, Output: totals, PerTransaction: 4}}
	process := func(bootstrap string) {
		for _, app := range apps {
			stop := app.Start(r.t, []string{bootstrap}, kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(time.Second))
			defer stop()
			streams.AwaitProcessed(r.ctx, r.t, bootstrap, app.Group, app.Input)
			r.awaitStable(bootstrap, app.Output)
		}
	}
	process(r.kafka)
	r.follow(orders, ledger, totals)
	eventually(r.t, time.Minute, "a consistent point with both applications", func() error {
		code, out, said := r.nodes[0].tidemark("mirror", "check", "standby")
		if !strings.Contains(strings.Join(strings.Fields(out+said), " "), "commit in transactions: adder, bookkeeper") {
			return fmt.Errorf("exit %d: %s%s", code, out, said)
		}
		return nil
	})
	r.mirror("failover", "--yes")
	r.write(r.kafka, orders, 0, 7, "unmirrored")
	r.write(r.kafka, totals, 0, 1, "correction")
	process(r.kafka)
	r.write(r.here, orders, 0, 5, "here")
	process(r.here)

	var start []string
	admin := r.as("admin")
	eventually(r.t, time.Minute, "a recommended plan", func() error {
		_, said, _ := r.nodes[0].tidemark("mirror", "return", "standby", "--dry-run", admin)
		requireOneScreen(r.t, said)
		if start = printed(said, "mirror return"); start == nil {
			return fmt.Errorf("%s", said)
		}
		return nil
	})
	// The advice must survive an abort, after which Kafka no longer has the tails.
	r.expect(0, "caught up", append(start, "--yes", "--copy-only")...)
	r.goBack(0, "aborted", "--abort")
	code, out, said := r.nodes[0].tidemark("mirror", "return", "standby", admin, "--yes")
	requireOneScreen(r.t, out)
	said += out
	if code != 0 || strings.Contains(said, "--return standby --bootstrap") { // the aborted return has delivered the tails
		r.t.Fatalf("the return: exit %d\n%s", code, said)
	}
	r.expect(0, "Records of "+ledger,
		"vault", "replay", "--return", "standby", "--bootstrap", r.kafka, "--any-order", "--yes")
	r.expect(0, "exactly-once output", "mirror", "return", "standby", "--status")
	if _, out, said := r.nodes[0].tidemark("mirror", "status", "standby"); strings.Contains(out+said, "vault replay") {
		r.t.Errorf("the status advises another replay:\n%s%s", out, said)
	}
	r.write(r.here, orders, 0, 1, "sent on") // also when no topic was kept for a failback
	process(r.kafka)
	requireCopiedOnce(r.ctx, r.t, r.kafka, apps[0])
	got := r.read(r.kafka, orders, ledger, totals)
	for topic, want := range map[string]int{orders: 23, ledger: 23, totals: 24} {
		if records := got[topic+"-0 committed"]; len(records) != want {
			r.t.Errorf("%s has %d records, want %d: %q", topic, len(records), want, records)
		}
	}
}

// commitInTransaction adds a group's offset to a producer's transaction, without asking its coordinator.
func (r returnCase) commitInTransaction(cl *kgo.Client, id, group, topic string) {
	producer, epoch, err := cl.ProducerID(r.ctx)
	must.NoError(r.t, err)
	req := kmsg.TxnOffsetCommitRequest{TransactionalID: id, ProducerID: producer, ProducerEpoch: epoch, Group: group, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 3, LeaderEpoch: -1}}}}}
	resp, err := req.RequestWith(r.ctx, cl)
	must.NoError(r.t, err)
	must.NoError(r.t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

// verifyTransactions turns Kafka's protection against hanging transactions on or off.
func (r returnCase) verifyTransactions(on bool) {
	const key = "transaction.partition.verification.enable"
	adm, change := r.admin(r.kafka), kadm.AlterConfig{Name: key, Value: new("false")}
	if on {
		change = kadm.AlterConfig{Op: kadm.DeleteConfig, Name: key}
	}
	results, err := adm.AlterBrokerConfigs(r.ctx, []kadm.AlterConfig{change})
	must.NoError(r.t, err)
	must.NoError(r.t, results[0].Err)
	eventually(r.t, time.Minute, key, func() error {
		brokers, err := adm.DescribeBrokerConfigs(r.ctx, 1)
		if err == nil && !slices.ContainsFunc(brokers[0].Configs, func(c kadm.Config) bool { return c.Key == key && c.MaybeValue() == fmt.Sprint(on) }) {
			err = fmt.Errorf("it is not %t yet", on)
		}
		return err
	})
}

// hang leaves a transaction open in topics and in a group's offsets, which its coordinator has completed.
func (r returnCase) hang(id, group string, topics ...string) {
	r.verifyTransactions(false)
	defer r.verifyTransactions(true)
	cl := client(r.t, r.kafka, partitioned(), kgo.TransactionalID(id), kgo.MaxVersions(kversion.V3_7_0()))
	defer cl.Close()
	produce := func(value string) {
		for _, topic := range topics {
			must.NoError(r.t, cl.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
		}
	}
	must.NoError(r.t, cl.BeginTransaction())
	produce("committed")
	producer, epoch, err := cl.ProducerID(r.ctx)
	must.NoError(r.t, err)
	ended, err := (&kmsg.EndTxnRequest{TransactionalID: id, ProducerID: producer, ProducerEpoch: epoch, Commit: true}).RequestWith(r.ctx, cl)
	must.NoError(r.t, err)
	must.NoError(r.t, kerr.ErrorForCode(ended.ErrorCode))
	r.awaitStable(r.kafka, topics...)
	produce("late") // the client does not know that its transaction has ended
	r.commitInTransaction(cl, id, group, topics[0])
}

// hanging returns while transactions hang in both topics and in the offsets topic, next to one that is alive.
func (r returnCase) hanging() {
	appended, rebuilt := r.seed(r.kafka, ".appended"), r.seed(r.kafka, ".rebuilt")
	createTopic(r.ctx, r.t, client(r.t, r.kafka), "bystander", 1, 1)
	r.commit(r.kafka, "billing", appended, 2)
	r.failOver(appended, rebuilt)
	r.write(r.here, appended, 0, 5, "here")
	r.commit(r.here, "billing", appended, 8)
	r.hang("crashed", "billing", appended, rebuilt)
	alive := client(r.t, r.kafka, kgo.TransactionalID("alive"), kgo.TransactionTimeout(10*time.Minute), kgo.MaxVersions(kversion.V3_7_0()))
	must.NoError(r.t, alive.BeginTransaction(), alive.ProduceSync(r.ctx, &kgo.Record{Topic: "bystander"}).FirstErr())
	producer, epoch, err := alive.ProducerID(r.ctx)
	must.NoError(r.t, err)
	_, err = (&kmsg.AddOffsetsToTxnRequest{TransactionalID: "alive", ProducerID: producer, ProducerEpoch: epoch, Group: "bystander"}).RequestWith(r.ctx, alive)
	must.NoError(r.t, err)
	r.commitInTransaction(alive, "alive", "bystander", "bystander")

	modes := []string{"--append", appended, "--rebuild", rebuilt, "--no-deliver"}
	expectActions := func(user string, code int, text, want string) {
		r.t.Helper()
		eventually(r.t, time.Minute, want, func() error {
			exit, out, said := r.nodes[0].tidemark(append([]string{"mirror", "return", "standby", "--dry-run", "-o", "json", r.as(user)}, modes...)...)
			var plan status.ReturnPlan
			err := json.Unmarshal([]byte(out), &plan)
			var got []string
			for _, t := range plan.Hanging {
				got = append(got, t.Topic+" "+t.Action)
			}
			if exit != code || strings.Join(got, ", ") != want || !strings.Contains(strings.Join(strings.Fields(said), " "), text) {
				return fmt.Errorf("exit %d with %q, %v:\n%s", exit, got, err, said)
			}
			return err
		})
	}
	expectActions("writer", 1, "abort --topic=hanging.appended --partition 0 --start-offset 12", "hanging.appended manual, hanging.rebuilt delete, __consumer_offsets manual")
	r.grant(kadm.NewACLs().Allow("User:other").TransactionalIDs("crashed").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll))
	expectActions("writer", 1, "--operation Describe --transactional-id '*'", "hanging.appended unproven, hanging.rebuilt unproven, __consumer_offsets unproven")
	offsets := kadm.NewACLs().Allow("User:other").AllowHosts().Topics("__consumer_offsets").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)
	r.grant(offsets)
	expectActions("writer", 1, "--operation Read --topic __consumer_offsets", "hanging.appended unproven, hanging.rebuilt unproven")
	r.goBack(1, "open transactions with offsets of billing", append(modes, r.as("writer"), "--dry-run")...)
	_, err = r.admin(r.kafka).DeleteACLs(r.ctx, offsets)
	must.NoError(r.t, err)
	expectActions("admin", 0, "crashed CompleteCommit abort", "hanging.appended abort, hanging.rebuilt delete, __consumer_offsets abort")

	r.goBack(0, "restart every consumer", append(modes, r.as("admin"))...)
	got := r.read(r.kafka, appended, rebuilt)
	if a, b := got[appended+"-0 committed"], got[rebuilt+"-0 committed"]; len(a) != 16 || len(b) != 10 {
		r.t.Errorf("Kafka has %q and %q", a, b)
	}
	must.NoError(r.t, alive.EndTransaction(r.ctx, kgo.TryCommit))
	for group, want := range map[string]int64{"billing": 8, "bystander": 3} {
		eventually(r.t, time.Minute, "stable offsets of "+group, func() error {
			offsets, err := r.admin(r.kafka).FetchOffsets(kadm.RequireStable(r.ctx), group)
			if list := offsets.Sorted(); err == nil && (len(list) != 1 || list[0].Err != nil || list[0].At != want) {
				err = fmt.Errorf("%+v, want %d", list, want)
			}
			return err
		})
	}
}

// keepWriting produces to this cluster's own address until stop is called, which returns the outcomes.
func (r returnCase) keepWriting(topic string) (acknowledged *atomic.Int64, stop func() (failed int64)) {
	cl := client(r.t, r.here, partitioned(), kgo.ClientID("orders-app"))
	var failures atomic.Int64
	var writing sync.WaitGroup
	acknowledged = new(atomic.Int64)
	ctx, cancel := context.WithCancel(r.ctx)
	writing.Go(func() {
		pace := time.NewTicker(50 * time.Millisecond)
		defer pace.Stop()
		for ; ctx.Err() == nil; <-pace.C {
			if cl.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Value: []byte("running")}).FirstErr() == nil {
				acknowledged.Add(1)
			} else {
				failures.Add(1)
			}
		}
	})
	stop = func() int64 { cancel(); writing.Wait(); return failures.Load() }
	r.t.Cleanup(func() { cl.Close(); stop() })
	return acknowledged, stop
}

// hook has the manual's two route settings. As after a failover, the clients use this cluster's own address.
func (r returnCase) hook() {
	hook, err := exec.LookPath("true") // Kafka's address leads to Kafka anyway
	must.NoError(r.t, err)
	topic := r.seed(r.kafka, ".orders")
	r.failOver(topic)
	r.restartWith("mirror.route.hook="+hook, "mirror.route.addresses="+r.kafka)
	acknowledged, stop := r.keepWriting(topic)
	last := r.keepReading(topic, kgo.ConsumerGroup("shipping"), kgo.AutoCommitInterval(100*time.Millisecond), kgo.HeartbeatInterval(500*time.Millisecond))
	awaitTraffic := func(where string, beyond int64) {
		eventually(r.t, time.Minute, "the clients work "+where, func() error {
			if rec := last.Load(); rec == nil || rec.Offset <= beyond {
				return fmt.Errorf("%d sends are acknowledged, and the consumer is at %+v", acknowledged.Load(), rec)
			}
			return nil
		})
	}
	awaitTraffic("here", 20)
	r.goBack(0, "Running clients continue there", r.as("admin"))
	end, _ := r.ends(r.kafka, topic).Lookup(topic, 0)
	awaitTraffic("at Kafka", end.Offset+5)
	failed := stop()
	if got := len(r.read(r.kafka, topic)[topic+"-0 committed"]); failed > 0 || int64(got) != 10+acknowledged.Load() {
		r.t.Errorf("%d sends failed and %d were acknowledged; Kafka has %d records", failed, acknowledged.Load(), got)
	}
}
