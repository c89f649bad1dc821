package e2e

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/server"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// appListener adds a listener for applications beside the harness's own.
func appListener(protocol, address string) []harness.Option {
	return []harness.Option{harness.WithSetting("listeners", "PLAINTEXT://127.0.0.1:0,APP://"+address),
		harness.WithSetting("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,APP:"+protocol), harness.WithSetting("inter.broker.listener.name", "PLAINTEXT"),
		harness.WithSetting("transaction.state.log.num.partitions", "3")}
}

func sendsClientsTo(addresses []string) []harness.Option {
	return append(appListener("PLAINTEXT", "127.0.0.1:0"), harness.WithSetting("mirror.route.listener", "app"), harness.WithSetting("mirror.route.addresses", strings.Join(addresses, ",")))
}

func (s *side) appAddresses() (list []string) {
	for b := range s.any().Image().Brokers() {
		for _, e := range b.Record.Endpoints {
			if e.Listener == "APP" {
				list = append(list, net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))))
			}
		}
	}
	return list
}

// applications are clients that keep running, and count their successes.
type applications struct {
	t     *testing.T
	ctx   context.Context
	work  sync.WaitGroup
	stop  func()
	steps map[string]*atomic.Int64
}

func newApplications(t *testing.T) *applications {
	ctx, cancel := context.WithCancel(context.Background())
	a := &applications{t: t, ctx: ctx, steps: map[string]*atomic.Int64{}}
	a.stop = func() { cancel(); harness.Join(t, "the applications end", &a.work) }
	return a
}

// run repeats step until it fails, which fails the test.
func (a *applications) run(name string, step func(n int64) error) {
	count := new(atomic.Int64)
	a.steps[name] = count
	a.work.Go(func() {
		pace := time.NewTicker(20 * time.Millisecond)
		defer pace.Stop()
		for ; a.ctx.Err() == nil; <-pace.C {
			if err := step(count.Load()); err != nil && a.ctx.Err() == nil {
				a.t.Errorf("%s: %v", name, err)
				return
			}
			count.Add(1)
		}
	})
}

func (a *applications) awaitProgress() {
	a.t.Helper()
	for name, count := range a.steps {
		goal := count.Load() + 5
		harness.Eventually(a.t, name+" makes progress", func() bool { return count.Load() >= goal || a.t.Failed() })
	}
}

// runFranz starts a producer, a transactional producer and a group that skips nothing.
func (a *applications) runFranz(opts ...kgo.Opt) {
	connect := func(more ...kgo.Opt) *kgo.Client {
		return harness.Connect(a.t, append(append(more, opts...), kgo.DefaultProduceTopic(backTopic), kgo.MetadataMinAge(100*time.Millisecond))...)
	}
	plain := connect()
	a.run("franz-go producer", func(n int64) error {
		return plain.ProduceSync(a.ctx, kgo.StringRecord(fmt.Sprint("plain ", n))).FirstErr()
	})
	txn := connect(kgo.TransactionalID("moving"))
	a.run("franz-go transactions", func(int64) error {
		err := txn.BeginTransaction()
		if err == nil {
			if err = txn.ProduceSync(a.ctx, kgo.StringRecord("in a transaction")).FirstErr(); err == nil {
				err = txn.EndTransaction(a.ctx, kgo.TryCommit)
			}
			if err != nil { // the move may cost the open transaction, but not the producer
				a.t.Logf("a transaction failed: %v", err)
				err = txn.EndTransaction(a.ctx, kgo.TryAbort)
			}
		}
		return err
	})
	group, next := connect(kgo.ConsumeTopics(backTopic), kgo.ConsumerGroup("moving"), kgo.HeartbeatInterval(200*time.Millisecond)), int64(0)
	a.run("franz-go group", func(int64) error {
		for before := next; next == before && a.ctx.Err() == nil; {
			for _, r := range group.PollFetches(a.ctx).Records() {
				if n, err := strconv.ParseInt(strings.TrimPrefix(string(r.Value), "plain "), 10, 64); err == nil && n > next {
					return fmt.Errorf("it skipped from %d to %d", next, n)
				} else if err == nil && n == next {
					next++
				}
			}
		}
		return nil
	})
}

// runSarama starts a producer and a consumer without a group.
func (a *applications) runSarama(addresses []string) {
	cfg := sarama.NewConfig()
	cfg.Producer.Return.Successes = true
	producer, errProducer := sarama.NewSyncProducer(addresses, cfg)
	consumer, errConsumer := sarama.NewConsumer(addresses, cfg)
	must.NoError(a.t, errProducer, errConsumer)
	partition, err := consumer.ConsumePartition(backTopic, 0, sarama.OffsetOldest)
	must.NoError(a.t, err)
	a.t.Cleanup(func() { producer.Close(); partition.Close(); consumer.Close() })
	a.run("sarama producer", func(int64) error {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: backTopic, Value: sarama.StringEncoder("sarama")})
		return err
	})
	a.run("sarama consumer", func(int64) error {
		for {
			select {
			case m, open := <-partition.Messages():
				if !open {
					return errors.New("it has closed")
				} else if m.Offset+1 >= partition.HighWaterMarkOffset() {
					return nil
				}
			case <-a.ctx.Done():
				return nil
			}
		}
	})
}

func TestFormerPrimarySendsItsClientsOn(t *testing.T) {
	t.Parallel()
	b, _ := startSideWith(t, "B", 3, appListener("PLAINTEXT", "127.0.0.1:0")...)
	a, _ := startSideWith(t, "A", 3, sendsClientsTo(b.appAddresses())...)
	a.createTopic(t, 1)
	a.write(t, 1, "first", 2)
	mirrorOf(t, b.any(), mirrorconfig.Spec{Bootstrap: a.addresses()})
	awaitCopy(t, a, b, 1)
	apps := newApplications(t)
	defer apps.stop()
	apps.runFranz(kgo.SeedBrokers(a.appAddresses()...))
	apps.runSarama(a.appAddresses())
	apps.awaitProgress()
	st, err := b.any().Mirrors().Switchover(harness.Context(t), "m", mirrorstatus.SwitchoverRequest{})
	must.NoError(t, err)
	apps.awaitProgress()
	harness.Eventually(t, "the group has moved", func() bool {
		groups, err := b.any().Admin(t).DescribeGroups(harness.Context(t), "moving")
		return err == nil && len(groups["moving"].Members) == 1
	})
	if end, taken := a.logEnd(t, 0), st.Partitions[0].Promotion.LastMirroredOffset; end != taken {
		t.Errorf("the old primary ends at %d, and the switchover took %d", end, taken)
	}
	a.any().Consume(t, backTopic, 0, 0, 1) // its other listener is as it was
	if err := a.tryWrite(t, "late"); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a write on the other listener: %v", err)
	}
}

// clusterAt returns the id of the cluster at which a new client of these addresses ends up.
func clusterAt(t *testing.T, addresses []string, clientID string) string {
	t.Helper()
	client := harness.Connect(t, kgo.SeedBrokers(addresses...), kgo.ClientID(clientID))
	defer client.Close()
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("unknown")}}}
	for range 10 {
		if md, err := req.RequestWith(harness.Context(t), client); err == nil && md.ClusterID != nil {
			return *md.ClusterID
		}
	}
	return ""
}

func TestOnlyAFormerPrimarySendsClientsOn(t *testing.T) {
	t.Parallel()
	b, _ := startSideWith(t, "B", 1, sendsClientsTo([]string{"127.0.0.1:1"})...)
	a, _ := startSideWith(t, "A", 1, sendsClientsTo(b.appAddresses())...)
	expect := func(when string, from, want *side) {
		t.Helper()
		if got := clusterAt(t, from.appAddresses(), "app"); got != want.any().ClusterID() {
			t.Errorf("%s, a client of %s is not served by %s", when, from.name, want.name)
		}
	}
	a.createTopic(t, 1)
	a.write(t, 1, "first", 2)
	mirrorOf(t, b.any(), mirrorconfig.Spec{Bootstrap: a.addresses()})
	awaitCopy(t, a, b, 1)
	expect("before a failover", b, b)
	writer := harness.Connect(t, kgo.SeedBrokers(b.appAddresses()...))
	if err := writer.ProduceSync(harness.Context(t), &kgo.Record{Topic: backTopic}).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a write to the mirror: %v", err)
	}
	b.failOver(t, 1)
	ctx := harness.Context(t)
	must.NoError(t, a.any().Mirrors().Create(ctx, mirrorconfig.Spec{Name: "back", Bootstrap: b.appAddresses(), Exclude: "local"}))
	if _, err := a.any().Mirrors().Failback(ctx, "back", mirrorstatus.FailbackRequest{}); err != nil {
		t.Fatal(err)
	}
	expect("after the failback", a, b)
	for _, tool := range []string{"tidemark-cli", "adminclient-1"} {
		if clusterAt(t, a.appAddresses(), tool) != a.any().ClusterID() {
			t.Errorf("%s was sent to the other cluster", tool)
		}
	}
	a.restart(t)
	expect("after a restart", a, b)
	a.any().CreateTopic(t, "local", 1, nil)
	expect("with a writable topic", a, a)
	if text := routingItems(t, a, "back"); !strings.Contains(text, "writable here: local") {
		t.Errorf("the check says %q", text)
	}
}

func TestWritesWaitAtAShortFence(t *testing.T) {
	t.Parallel()
	book := &logBook{}
	logger := slog.New(slog.NewMultiHandler(harness.Logger(t).Handler(), slog.NewTextHandler(book, nil)))
	a, b, _ := startRouted(t, 1, harness.WithOptions(server.Options{Logger: logger}))
	plain := a.client(t, kgo.RecordRetries(0))
	txn := a.client(t, kgo.TransactionalID("waits"))
	must.NoError(t, txn.BeginTransaction())
	ctx, cancel := context.WithCancel(harness.Context(t))
	defer cancel()
	ended := stallSwitchover(ctx, t, a, b)
	// The metadata shows the fence before the partition enforces it. A write in between joins its transaction, which the
	// switchover then aborts.
	harness.Eventually(t, "the switchover has ended the transactions", func() bool {
		return book.has("the source's transactions have ended")
	})
	// The raw request outlasts the node's limit for waiting, so the others have met the fence by then.
	results := make(chan error, 2)
	for _, client := range []*kgo.Client{a.client(t), txn} {
		client.Produce(harness.Context(t), &kgo.Record{Topic: backTopic}, func(_ *kgo.Record, err error) { results <- err })
	}
	if err := plain.ProduceSync(harness.Context(t), &kgo.Record{Topic: backTopic}).FirstErr(); !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Errorf("a write that may not retry: %v", err)
	}
	cancel()
	harness.Receive(t, "the switchover ends", ended)
	for range 2 {
		if err, _ := harness.Receive(t, "a write ends", results); err != nil {
			t.Errorf("a write across the fence: %v", err)
		}
	}
	if err := txn.EndTransaction(harness.Context(t), kgo.TryCommit); err != nil {
		t.Error(err)
	}
}

func TestWritesWaitForAPromotion(t *testing.T) {
	t.Parallel()
	a, b, _ := startRouted(t, 1)
	ended := stallSwitchover(harness.Context(t), t, a, b)
	early := b.client(t, kgo.RecordRetries(0))
	if err := early.ProduceSync(harness.Context(t), &kgo.Record{Topic: backTopic}).FirstErr(); !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Errorf("a write that may not retry: %v", err)
	}
	result := make(chan error, 1)
	b.client(t).Produce(harness.Context(t), &kgo.Record{Topic: backTopic}, func(_ *kgo.Record, err error) { result <- err })
	throttle(t, b, unthrottled)
	for _, ch := range []<-chan error{ended, result} {
		if err, _ := harness.Receive(t, "the switchover and the write end", ch); err != nil {
			t.Error(err)
		}
	}
}

// Java and aiokafka keep using a connection that leads to the wrong node until the node closes it.
func TestMisdirectedConnectionIsClosed(t *testing.T) {
	t.Parallel()
	_, b, _ := startRouted(t, 3)
	b.failOver(t, 1)
	wrong := func(right types.BrokerID) string { return b.nodes[right%3+1].Addr }
	coordinator := b.any().Admin(t).FindTxnCoordinators
	var found types.BrokerID
	harness.Eventually(t, "there is a coordinator", func() bool {
		r := coordinator(harness.Context(t), "id")["id"]
		found = types.BrokerID(r.NodeID)
		return r.Err == nil
	})
	var ofGroup types.BrokerID
	admin := b.any().Admin(t)
	harness.Eventually(t, "there is a group coordinator", func() bool {
		r := admin.FindGroupCoordinators(harness.Context(t), "g")["g"]
		ofGroup = types.BrokerID(r.NodeID)
		return r.Err == nil
	})
	for address, req := range map[[2]string]kmsg.Request{
		{"coordinator of a heartbeat", wrong(ofGroup)}: &kmsg.HeartbeatRequest{Group: "g", MemberID: "m"},
		{"coordinator of a join", wrong(ofGroup)}: &kmsg.JoinGroupRequest{
			Group: "g", SessionTimeoutMillis: 10_000, ProtocolType: "consumer",
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
		},
		{"coordinator of a commit", wrong(ofGroup)}: &kmsg.OffsetCommitRequest{
			Version: 2, Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
				{Topic: backTopic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}},
			},
		},
		{"coordinator of an offset fetch", wrong(ofGroup)}: &kmsg.OffsetFetchRequest{Version: 3, Group: "g"},
		{"coordinator of a batched offset fetch", wrong(ofGroup)}: &kmsg.OffsetFetchRequest{
			Version: 8, Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g"}},
		},
		{"coordinator of a consumer group", wrong(ofGroup)}: &kmsg.ConsumerGroupHeartbeatRequest{
			Version: 1, Group: "g", MemberID: "m", MemberEpoch: 1,
		},
		{"coordinator of a share group", wrong(ofGroup)}: &kmsg.ShareGroupHeartbeatRequest{
			Version: 1, GroupID: "g", MemberID: "m", MemberEpoch: 1,
		},
		{"coordinator of a streams group", wrong(ofGroup)}: &kmsg.StreamsGroupHeartbeatRequest{
			Group: "g", MemberID: "m", MemberEpoch: 1,
		},
		{"leader", wrong(b.record(0).Leader)}: &kmsg.ListOffsetsRequest{Version: 1, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: backTopic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -1}}}}},
		{"coordinator", wrong(found)}:         &kmsg.InitProducerIDRequest{Version: 1, TransactionalID: new("id"), TransactionTimeoutMillis: 1000},
	} {
		conn, err := net.Dial("tcp", address[1])
		must.NoError(t, err)
		defer conn.Close()
		responses := 0
		harness.Eventually(t, "the connection to the wrong "+address[0]+" is closed", func() bool {
			responses++
			_, errWrite := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
			_, errRead := conn.Read(make([]byte, 4096))
			return errWrite != nil || errRead != nil
		})
		if responses < 3 {
			t.Errorf("it was closed after %d responses, as it might be after any election", responses)
		}
	}
}

// franz-go would reconnect to the wrong node, and Java mishandles REBOOTSTRAP_REQUIRED.
func TestOnlyMisdirectedFranzGoBootstrapsAgain(t *testing.T) {
	t.Parallel()
	a, b, _ := startRouted(t, 3)
	for _, c := range []struct {
		software string
		node     int32
		want     error
	}{{"kgo", 2, kerr.RebootstrapRequired}, {"kgo", 1, nil}, {"kgo", 9, nil}, {"apache-kafka-java", 2, nil}} {
		if got := greet(t, b.nodes[1].Addr, c.software, a.any().ClusterID(), c.node); !errors.Is(got, c.want) {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// Java can learn the new primary's cluster id while it is still connecting to the former one.
func TestFormerPrimaryDisconnectsJavaThatExpectsTheNewOne(t *testing.T) {
	t.Parallel()
	b, _ := startSideWith(t, "B", 1, appListener("PLAINTEXT", "127.0.0.1:0")...)
	a, _ := startSideWith(t, "A", 1, sendsClientsTo(b.appAddresses())...)
	a.createTopic(t, 1)
	a.write(t, 1, "first", 2)
	mirrorOf(t, b.any(), mirrorconfig.Spec{Bootstrap: a.addresses()})
	awaitCopy(t, a, b, 1)
	expect := func(when, software string, want error) {
		t.Helper()
		if got := greet(t, a.appAddresses()[0], software, b.any().ClusterID(), 1); !errors.Is(got, want) {
			t.Errorf("%s the switchover, %s gets %v, want %v", when, software, got, want)
		}
	}
	expect("before", "apache-kafka-java", kerr.RebootstrapRequired)
	_, err := b.any().Mirrors().Switchover(harness.Context(t), "m", mirrorstatus.SwitchoverRequest{})
	must.NoError(t, err)
	expect("after", "apache-kafka-java", io.EOF)
	expect("after", "kgo", kerr.RebootstrapRequired)
}

// greet sends an ApiVersions request that names the expected cluster and node, and returns its error.
func greet(t *testing.T, address, software, clusterID string, node int32) error {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	must.NoError(t, err)
	defer conn.Close()
	req := &kmsg.ApiVersionsRequest{Version: 5, ClientSoftwareName: software, ClientSoftwareVersion: "1",
		ClusterID: &clusterID, NodeID: node}
	_, err = conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	must.NoError(t, err)
	var head [10]byte // size, correlation id and error code
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return err
	}
	return kerr.ErrorForCode(int16(binary.BigEndian.Uint16(head[8:])))
}

// KafkaJS discards a Metadata response in which a partition has an error, and would keep the former primary's brokers.
// kafka-python 2.0 would fail a write that it has sent to a placeholder leader.
func TestOnlyKafkaJSIsSentOnWithAPlaceholderLeader(t *testing.T) {
	t.Parallel()
	b, _ := startSideWith(t, "B", 1, appListener("PLAINTEXT", "127.0.0.1:0")...)
	a, _ := startSideWith(t, "A", 1, sendsClientsTo(b.appAddresses())...)
	a.createTopic(t, 1)
	a.write(t, 1, "first", 2)
	mirrorOf(t, b.any(), mirrorconfig.Spec{Bootstrap: a.addresses()})
	awaitCopy(t, a, b, 1)
	_, err := b.any().Mirrors().Switchover(harness.Context(t), "m", mirrorstatus.SwitchoverRequest{})
	must.NoError(t, err)
	metadataAt := func(versions *kversion.Versions) (*kmsg.MetadataResponse, error) {
		client := harness.Connect(t, kgo.SeedBrokers(a.appAddresses()...), kgo.MaxVersions(versions))
		defer client.Close()
		req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(backTopic)}}}
		return req.RequestWith(harness.Context(t), client.SeedBrokers()[0])
	}
	harness.Eventually(t, "with version 6, the partition's leader is at the new primary's address", func() bool {
		md, err := metadataAt(kversion.V2_0_0())
		if err != nil || md.ClusterID != nil {
			return false
		}
		partition := md.Topics[0].Partitions[0]
		return partition.ErrorCode == 0 && partition.Leader == md.Brokers[0].NodeID
	})
	harness.Eventually(t, "with version 1, the partition has no leader", func() bool {
		md, err := metadataAt(kversion.V0_10_0())
		return err == nil && md.Topics[0].Partitions[0].Leader == -1
	})

	// KafkaJS would react to an error by requesting metadata on the same connection, which is being closed.
	produceAt := func(versions *kversion.Versions) (*kmsg.ProduceResponse, error) {
		client := harness.Connect(t, kgo.SeedBrokers(a.appAddresses()...), kgo.MaxVersions(versions))
		defer client.Close()
		topic := kmsg.ProduceRequestTopic{Topic: backTopic, Partitions: []kmsg.ProduceRequestTopicPartition{{}}}
		req := &kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{topic}}
		return req.RequestWith(harness.Context(t), client.SeedBrokers()[0])
	}
	if resp, err := produceAt(kversion.V2_1_0()); err == nil {
		t.Errorf("a write with version 7 gets the response %+v", resp)
	}
	resp, err := produceAt(kversion.V2_0_0())
	must.NoError(t, err)
	if code := resp.Topics[0].Partitions[0].ErrorCode; code != kerr.NotLeaderForPartition.Code {
		t.Errorf("a write with version 6 gets error %d", code)
	}
}
