//go:build kafka

package kafka_test

import (
	"context"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

// linkedKafka has two brokers, 80 ms away from a mirror that reaches each through a link of its own.
type linkedKafka struct {
	*cluster.Cluster
	links []*relay.Link
}

func startLinkedKafka(t *testing.T) *linkedKafka {
	k := &linkedKafka{}
	k.Cluster = cluster.Start(t, cluster.Options{Brokers: 2, RoundTrip: 80 * time.Millisecond,
		Props: map[string]string{
			"offsets.topic.replication.factor": "1", "transaction.state.log.replication.factor": "1",
			"transaction.state.log.min.isr": "1", "min.insync.replicas": "1",
		},
		Gateway: func(listener string) string {
			k.links = append(k.links, relay.StartLink(t, listener))
			return k.links[len(k.links)-1].Addr().String()
		}})
	return k
}

func (k *linkedKafka) createOn(ctx context.Context, t *testing.T, topic string, broker int32,
	configs ...kmsg.CreateTopicsRequestTopicConfig) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		Configs: configs, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{broker}}}}}
	resp, err := req.RequestWith(ctx, client(t, k.Bootstrap()))
	must.NoError(t, err)
	must.NoError(t, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
}

// coordinatorOf returns the broker that a lookup finds for a name, and the other one.
func coordinatorOf(t *testing.T, name string, find func() kadm.FindCoordinatorResponses) (near, far int32) {
	eventually(t, time.Minute, name+" has a coordinator", func() error {
		found := find()[name]
		near = found.NodeID
		return found.Err
	})
	return near, 3 - near
}

const countsChangelog = "counter-counts-changelog"

// countWords is an at-least-once counter. It restores its total from the changelog, continues at its group's offset
// up to the end of the input, and commits after it has written.
func countWords(ctx context.Context, t *testing.T, bootstrap string) (total int) {
	cl := client(t, bootstrap)
	read := func(topic string, from int64, each func(*kgo.Record)) (end int64) {
		for _, end = range ends(ctx, t, cl, topic) {
			start := map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(from)}}
			reader := client(t, bootstrap, kgo.ConsumePartitions(start))
			for from < end {
				fetches := reader.PollFetches(ctx)
				must.NoError(t, fetches.Err())
				fetches.EachRecord(func(r *kgo.Record) {
					each(r)
					from = r.Offset + 1
				})
			}
			reader.Close()
		}
		return end
	}
	read(countsChangelog, 0, func(r *kgo.Record) { total, _ = strconv.Atoi(string(r.Value)) })
	var updates []*kgo.Record
	end := read("words", committedTotal(ctx, t, bootstrap, "counter"), func(*kgo.Record) {
		total++
		updates = append(updates, &kgo.Record{Topic: countsChangelog, Key: []byte("w"), Value: []byte(strconv.Itoa(total))})
	})
	var offsets kadm.Offsets
	offsets.AddOffset("words", 0, end, -1)
	must.NoError(t, cl.ProduceSync(ctx, updates...).FirstErr(), kadm.NewClient(cl).CommitAllOffsets(ctx, "counter", offsets))
	return total
}

func TestACounterKeepsItsTotalAfterTheLinkToItsChangelogHasFailed(t *testing.T) {
	ctx, kafka := testContext(t, 5*time.Minute), startLinkedKafka(t)
	cl := client(t, kafka.Bootstrap())
	near, far := coordinatorOf(t, "counter", func() kadm.FindCoordinatorResponses {
		return kadm.NewClient(cl).FindGroupCoordinators(ctx, "counter")
	})
	kafka.createOn(ctx, t, "words", near)
	kafka.createOn(ctx, t, countsChangelog, far,
		kmsg.CreateTopicsRequestTopicConfig{Name: "cleanup.policy", Value: kmsg.StringPtr("compact")})
	standby := startStandby(t, kafka.DistantBootstrap())
	count := func(words, total int) {
		records := make([]*kgo.Record, words)
		for i := range records {
			records[i] = &kgo.Record{Topic: "words", Value: []byte("w")}
		}
		must.NoError(t, cl.ProduceSync(ctx, records...).FirstErr())
		countWords(ctx, t, kafka.Bootstrap())
		standby.awaitGroup(ctx, t, "counter", int64(total))
	}
	count(200, 200)
	standby.waitCaughtUp(time.Minute, ends(ctx, t, cl, "words", countsChangelog))
	<-time.After(4 * time.Second) // the healthy period, in which the history records the offset

	kafka.links[far-1].SetMuted(true)
	<-time.After(3 * time.Second) // the link has been down for that long when the next words arrive
	count(300, 500)
	kafka.KillAll()
	<-time.After(5 * time.Second) // the operator's reaction
	standby.kill()
	standby.start()
	standby.waitReady()

	for _, flag := range []string{"--dry-run", "--yes"} {
		code, out, said := standby.tidemark("mirror", "failover", "standby", flag)
		t.Log(said, out)
		if text := strings.Join(strings.Fields(said+out), " "); code != 0 || !strings.Contains(text, "set back by up to 300 records") {
			t.Errorf("%s exits %d", flag, code)
		}
	}
	if total := countWords(ctx, t, standby.kafka); total != 500 {
		t.Errorf("the total is %d of 500", total)
	}

	kafka.links[far-1].SetMuted(false)
	kafka.RestartAll()
	_, out, said := standby.tidemark("mirror", "return", "standby", "--dry-run", "--wait", "2m")
	plan := regexp.MustCompile(`--plan (\w+)`).FindStringSubmatch(said + out)
	if plan == nil {
		t.Fatalf("the preview recommends no plan: %s %s", said, out)
	}
	code, out, said := standby.tidemark("mirror", "return", "standby", "--plan", plan[1], "--yes")
	t.Log(said, out)
	if code != 0 {
		t.Fatalf("the return exits %d", code)
	}
	if total := countWords(ctx, t, kafka.Bootstrap()); total != 500 {
		t.Errorf("after the return, the total is %d of 500", total)
	}
}

func TestASilentBrokerDropsNoTransactionsOfAnother(t *testing.T) {
	ctx, kafka := testContext(t, 5*time.Minute), startLinkedKafka(t)
	producer := client(t, kafka.Bootstrap(), kgo.TransactionalID("writer"))
	near, far := coordinatorOf(t, "writer", func() kadm.FindCoordinatorResponses {
		return kadm.NewClient(producer).FindTxnCoordinators(ctx, "writer")
	})
	kafka.createOn(ctx, t, "near", near)
	kafka.createOn(ctx, t, "far", far)
	commitFor := func(period time.Duration, topics ...string) {
		for began := time.Now(); time.Since(began) < period; <-time.After(100 * time.Millisecond) {
			must.NoError(t, producer.BeginTransaction())
			for _, topic := range topics {
				must.NoError(t, producer.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("v")}).FirstErr())
			}
			must.NoError(t, producer.EndTransaction(ctx, kgo.TryCommit))
		}
	}
	commitFor(time.Second, "near", "far")
	standby := startStandby(t, kafka.DistantBootstrap())
	standby.awaitDescribed("running producers can continue")
	commitFor(3*time.Second, "near")

	kafka.links[far-1].SetMuted(true)
	commitFor(2*time.Second, "near")
	kept := ends(ctx, t, producer, "near")
	commitFor(1500*time.Millisecond, "near") // the source's last transactions may lack their evidence
	kafka.KillAll()

	code, out, said := standby.tidemark("mirror", "failover", "standby", "--yes")
	t.Log(said, out)
	for tp, end := range ends(ctx, t, client(t, standby.kafka), "near") {
		if code != 0 || end < kept[tp] {
			t.Errorf("the failover exits %d, and %s ends at %d, before %d", code, tp, end, kept[tp])
		}
	}
}
