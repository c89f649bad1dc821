//go:build kafka

package kafka_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

// startBehindRelay starts a Kafka whose client listener is behind a relay. Its internal listener is not.
func startBehindRelay(t testing.TB, o cluster.Options) (*cluster.Cluster, *relay.Delay) {
	port := ports.Free(t)
	delay := relay.StartDelay(t, fmt.Sprint("127.0.0.1:", port))
	o.Ports, o.Advertised = []int{port}, []int{delay.Addr().Port}
	o.Props = map[string]string{"broker.session.timeout.ms": "300000"}
	return cluster.Start(t, o), delay
}

// produceSized writes n records to a topic; size gives the length of each value.
func produceSized(t testing.TB, cl *kgo.Client, topic string, n int64, size func(i int64) int) {
	value := make([]byte, 1<<20)
	sent := kgo.AbortingFirstErrPromise(cl)
	for i := range n {
		cl.Produce(t.Context(), &kgo.Record{Topic: topic, Value: value[:size(i)]}, sent.Promise())
	}
	must.NoError(t, sent.Err())
}

// awaitOffset waits until partition 0 of a topic on a single broker has reached an offset, and returns its end.
func awaitOffset(t testing.TB, cl *kgo.Client, topic string, offset int64) (end int64) {
	t.Helper()
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp = -1
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	eventually(t, 3*time.Minute, topic+" is copied", func() error {
		resp, err := req.RequestWith(t.Context(), cl.SeedBrokers()[0])
		if err != nil {
			return err
		}
		if end = resp.Topics[0].Partitions[0].Offset; end < offset {
			return fmt.Errorf("at offset %d of %d", end, offset)
		}
		return nil
	})
	return end
}

func (n *node) mustRun(args ...string) {
	n.t.Helper()
	if code, out, errOut := n.tidemark(args...); code != 0 {
		n.t.Fatalf("%v: exit %d\n%s%s", args, code, out, errOut)
	}
}

// commitEach commits an offset of each topic for the group of the same name.
func commitEach(t testing.TB, cl *kgo.Client, topics []string, offset int64) {
	for _, topic := range topics {
		var offsets kadm.Offsets
		offsets.AddOffset(topic, 0, offset, -1)
		eventually(t, time.Minute, "the offset is committed", func() error { return kadm.NewClient(cl).CommitAllOffsets(t.Context(), topic, offsets) })
	}
}

// awaitCommits waits for the offsets of commitEach.
func awaitCommits(t testing.TB, cl *kgo.Client, topics []string, offset int64) {
	eventually(t, time.Minute, "group offsets are copied", func() error {
		fetched := kadm.NewClient(cl).FetchManyOffsets(t.Context(), topics...)
		for _, topic := range topics {
			if o, ok := fetched[topic].Fetched.Lookup(topic, 0); !ok || o.At != offset {
				return fmt.Errorf("group %s is at %d", topic, o.At)
			}
		}
		return nil
	})
}

// createSmallTopics creates topics of two records each.
func createSmallTopics(t testing.TB, cl *kgo.Client, n int) (topics []string) {
	var records []*kgo.Record
	for i := range n {
		topic := fmt.Sprint("small-", i)
		topics = append(topics, topic)
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(topic)}, &kgo.Record{Topic: topic})
	}
	created, err := kadm.NewClient(cl).CreateTopics(t.Context(), 1, 1, nil, topics...)
	must.NoError(t, err, created.Error(), cl.ProduceSync(t.Context(), records...).FirstErr())
	return topics
}

// Record sizes change abruptly, so estimated ranges both overlap and leave gaps.
func TestVersionsAtADistance(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		const records, connectionLimit, otherConnections = 20_000, 12, 8
		kafka, delay := startBehindRelay(t, cluster.Options{Version: v})
		delay.SetRoundTrip(20 * time.Millisecond)
		cl := client(t, kafka.AdminBootstrap(), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(64<<10))
		createTopic(t.Context(), t, cl, "backlog", 1, 1)
		random := rand.New(rand.NewPCG(1, 1))
		produceSized(t, cl, "backlog", records, func(i int64) int { return random.IntN(200 << (i / 1000 % 3 * 3)) })
		small := createSmallTopics(t, cl, 20)
		commitEach(t, cl, small, 1)
		start := func(t *testing.T) (*node, *kgo.Client) {
			n := startStandby(t, delay.Addr().String(), "--set", "mirror.inflight.max.bytes=8388608",
				"--set", fmt.Sprint("mirror.max.connections.per.source.broker=", connectionLimit))
			return n, client(t, n.kafka)
		}
		t.Run("unlimited", func(t *testing.T) {
			n, standby := start(t)
			peak := 0
			for end := int64(0); end < records; peak = max(peak, delay.Connections()) {
				end = awaitOffset(t, standby, "backlog", end+1)
			}
			if peak <= otherConnections+3 || peak > otherConnections+connectionLimit {
				t.Errorf("%d connections with a limit of %d for fetches", peak, connectionLimit)
			}
			awaitCommits(t, standby, small, 1)
			n.mustRun("mirror", "verify", "standby")
		})
		t.Run("quota", func(t *testing.T) {
			kafka.SetFetchQuota("client-id", "tidemark-standby", 1_000_000)
			n, standby := start(t)
			eventually(t, time.Minute, "the quota is reported", func() error {
				st, err := n.status()
				for _, p := range st.Partitions {
					if p.Topic == "backlog" && strings.Contains(p.Reason, "SOURCE_THROTTLED") {
						return nil
					}
				}
				return errors.Join(err, errors.New("not yet"))
			})
			kafka.SetFetchQuota("client-id", "tidemark-standby", 1_000_000_000)
			awaitOffset(t, standby, "backlog", records)
			awaitCommits(t, standby, small, 1)
			n.mustRun("mirror", "verify", "standby")
		})
	})
}
