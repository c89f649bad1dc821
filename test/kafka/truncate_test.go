//go:build kafka

package kafka_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/copier"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/streams"
)

// truncation is a round trip with two brokers, of which the first is the preferred leader of every topic.
type truncation struct {
	*roundTrip
	brokers *cluster.Cluster
}

func newTruncation(t *testing.T, v cluster.Version, nodes int) truncation {
	brokers := cluster.Start(t, cluster.Options{Version: v, Brokers: 2, Props: map[string]string{
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
		"offsets.topic.replication.factor": "2", "transaction.state.log.replication.factor": "2",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms": "500", "log.index.interval.bytes": "1",
	}})
	return truncation{roundTrip: newRoundTrip(t, brokers.Bootstrap(), nodes), brokers: brokers}
}

func (r truncation) create(topic string, configs ...string) {
	createTopic(r.ctx, r.t, client(r.t, r.kafka), topic, 1, 2, configs...)
}

func (r truncation) follow(topics ...string) {
	r.mirror("create", "--source", r.kafka)
	r.awaitStandby(r.kafka, topics...)
}

func (r truncation) truncate(code int, text string, broker int, args ...string) string {
	r.t.Helper()
	dirs := "--log-dirs=" + r.brokers.Node(broker).DataDir()
	return r.expect(code, text, append([]string{"kafka", "truncate", "standby", dirs, "--yes"}, args...)...)
}

// stopBoth kills the second broker, and then stops the first, which therefore leads after a restart.
func (r truncation) stopBoth() {
	r.brokers.Kill(2)
	r.awaitISR("orders", 1)
	r.brokers.Stop(1)
}

func (r truncation) startBoth(topics ...string) {
	var starting sync.WaitGroup
	starting.Go(func() { r.brokers.Restart(1) })
	r.brokers.Restart(2)
	starting.Wait()
	for _, topic := range topics {
		r.awaitISR(topic, 2)
	}
}

func (r truncation) awaitISR(topic string, size int) {
	r.t.Helper()
	adm := r.admin(r.kafka)
	defer adm.Close()
	eventually(r.t, time.Minute, "the ISR of "+topic, func() error {
		topics, err := adm.ListTopics(r.ctx, topic)
		if p := topics[topic].Partitions[0]; err == nil && (len(p.ISR) != size || p.Leader < 0) {
			err = fmt.Errorf("%+v", p)
		}
		return err
	})
}

func (r truncation) topicIDs(topics ...string) (ids []kadm.TopicID) {
	described, err := r.admin(r.kafka).ListTopics(r.ctx, topics...)
	must.NoError(r.t, cmp.Or(err, described.Error()))
	for _, topic := range described.Sorted() {
		ids = append(ids, topic.ID)
	}
	return ids
}

func (r truncation) send(producer *kgo.Client, topic, value string) {
	must.NoError(r.t, producer.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
}

func (r truncation) requireValues(topic, want string) {
	r.t.Helper()
	var records []*kgo.Record
	eventually(r.t, time.Minute, topic+" is read", func() (err error) {
		records, err = kclient.Read(r.ctx, r.kafka, kclient.Committed, []string{topic})
		return err
	})
	if got := strings.Join(kclient.Values(records), " "); got != want {
		r.t.Errorf("Kafka's %s has %q, want %q", topic, got, want)
	}
}

// returnAndReplay follows the manual. No topic may need a mode, or get other offsets.
func (r truncation) returnAndReplay(topics ...string) {
	r.t.Helper()
	want := r.read(r.here, topics...)
	r.goBack(0, "", "--dry-run", "--wait", "1m")
	for _, p := range r.goBack(0, "Replay those that need no review", "--no-deliver").Partitions {
		if p.Mode != "continue" || p.Renumber {
			r.t.Errorf("the return has not continued %+v", p)
		}
	}
	r.requireEqual(want, r.read(r.kafka, topics...))
	r.expect(0, "", "vault", "replay", "--return", "standby", "--bootstrap", r.kafka, "--any-order", "--yes")
	if st := r.goBack(0, "", "--status"); len(st.Unrecovered)+len(st.Withheld)+len(st.Owed) > 0 {
		r.t.Errorf("more than exactly-once output waits: %+v", st.Review)
	}
}

// TestTruncation truncates one broker after a clean stop, and the other after a crash.
func TestTruncation(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		r, topics := newTruncation(t, v, 1), []string{"ledger", "orders", "transfers"}
		r.create("orders", "segment.ms", "1") // a segment for each write
		r.create("ledger")
		r.create("transfers")
		app := copier.Copier{Group: "bookkeeper", Input: "orders", Output: "ledger", PerTransaction: 4}
		process := func(bootstrap string) {
			stop := app.Start(t, strings.Split(bootstrap, ","),
				kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(time.Second))
			defer stop()
			streams.AwaitProcessed(r.ctx, t, bootstrap, app.Group, app.Input)
			r.awaitStable(bootstrap, app.Output)
		}
		r.write(r.kafka, "orders", 0, 2, "mirrored")
		process(r.kafka)
		bank := client(t, r.kafka, kgo.TransactionalID("bank"), kgo.TransactionTimeout(5*time.Minute))
		must.NoError(t, bank.BeginTransaction())
		r.send(bank, "transfers", "debit")
		r.write(r.kafka, "transfers", 0, 1, "mirrored")
		r.follow(topics...)
		r.truncate(1, "stop the broker first", 1)
		eventually(t, time.Minute, "a consistent point", func() error {
			_, err := r.nodes[0].Try("mirror", "failover", "standby", "--consistent", "--yes")
			return err
		})

		r.send(bank, "transfers", "credit")
		must.NoError(t, bank.EndTransaction(r.ctx, kgo.TryCommit))
		r.write(r.kafka, "orders", 0, 2, "tail")
		r.write(r.kafka, "orders", 0, 1, "tail")
		process(r.kafka)
		r.commit(r.kafka, "only-at-kafka", "orders", 5)
		r.write(r.here, "orders", 0, 4, "new")
		r.write(r.here, "transfers", 0, 1, "new")
		process(r.here)
		ids := r.topicIDs(topics...)

		r.stopBoth()
		r.truncate(0, "Nothing was changed", 1, "--dry-run")
		r.truncate(0, "orders 0 2 5 3 save and truncate", 1)
		r.truncate(0, "orders 0 2 5 3 truncate", 2)
		r.truncate(0, "2 of 2 brokers", 2)
		r.startBoth(topics...)
		r.returnAndReplay(topics...)

		r.requireValues("orders", "mirrored mirrored new new new new tail tail tail")
		r.requireValues("transfers", "mirrored new debit credit")
		r.awaitCommitted(r.kafka, "only-at-kafka", "orders", 2)
		process(r.kafka)
		requireCopiedOnce(r.ctx, t, r.kafka, app)
		if !slices.Equal(r.topicIDs(topics...), ids) {
			t.Error("a topic has been recreated")
		}
		r.awaitStandby(r.kafka, topics...)
		r.mirror("verify")
		r.brokers.Stop(1) // the other replica must have the same records
		r.requireValues("transfers", "mirrored new debit credit")
		r.truncate(1, "has not failed over", 1)
	})
}

// TestTruncationWithAnOpenTransaction needs a second pass, because only Kafka's coordinator can end it.
// The standby has three nodes, of which one is down.
func TestTruncationWithAnOpenTransaction(t *testing.T) {
	tier.Long(t)
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		r, topics := newTruncation(t, v, 3), []string{"orders", "transfers"}
		r.create("orders")
		r.create("transfers")
		r.write(r.kafka, "orders", 0, 1, "mirrored")
		r.follow(topics...)
		r.mirror("failover", "--yes")
		r.write(r.kafka, "orders", 0, 1, "tail")
		bank := client(t, r.kafka, kgo.TransactionalID("bank"), kgo.TransactionTimeout(10*time.Second))
		must.NoError(t, bank.BeginTransaction())
		r.send(bank, "transfers", "committed")
		must.NoError(t, bank.EndTransaction(r.ctx, kgo.TryCommit), bank.BeginTransaction())
		r.send(bank, "transfers", "open")
		r.brokers.KillAll()
		r.write(r.here, "orders", 0, 1, "new")
		r.write(r.here, "transfers", 0, 1, "new")

		r.truncate(3, "Left alone: transfers-0. An unmirrored transaction is open", 1)
		r.truncate(3, "leave: open-transaction", 2)
		r.expect(0, "2 partial 2 1: transfers-0", "kafka", "truncate", "standby", "--status")
		r.brokers.RestartAll()
		r.awaitISR("transfers", 2)
		r.awaitStable(r.kafka, topics...)
		r.stopBoth()
		r.nodes[2].stop()
		r.truncate(0, "2 save and truncate", 1) // its end varies, because a coordinator can repeat a marker after a crash
		r.truncate(0, "2 of 2 brokers", 2)
		r.nodes[2].start()
		r.nodes[2].waitReady()
		r.startBoth(topics...)
		r.returnAndReplay(topics...)
		r.requireValues("orders", "mirrored new tail")
		r.requireValues("transfers", "new committed")
	})
}

// TestTruncationThatMissesABroker returns only once that broker has dropped its tail, and then lets it lead.
func TestTruncationThatMissesABroker(t *testing.T) {
	tier.Long(t)
	r := newTruncation(t, cluster.Latest, 1)
	r.create("orders", "unclean.leader.election.enable", "true")
	r.write(r.kafka, "orders", 0, 1, "mirrored")
	r.follow("orders")
	r.mirror("failover", "--yes")
	r.write(r.kafka, "orders", 0, 1, "tail")
	r.write(r.here, "orders", 0, 2, "new")
	r.stopBoth()
	r.truncate(0, "1 of 2 brokers", 1)
	r.brokers.Restart(1)
	r.awaitISR("orders", 1)
	r.goBack(1, "Truncate these brokers too", "--dry-run")
	r.goBack(1, "Truncate these brokers too", "--no-deliver")

	r.brokers.Restart(2)
	r.awaitISR("orders", 2)
	r.returnAndReplay("orders")
	r.brokers.Stop(1)
	r.requireValues("orders", "mirrored new new tail")
}
