package tokafka

import (
	"context"
	"maps"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/config"
	"tidemark/internal/metastore/mem"
	"tidemark/internal/metastore/storetest"
	"tidemark/internal/server"
	"tidemark/internal/storage/vfs"
	"tidemark/test/fixture/harness"
)

// node is a broker with its disk and its metadata in memory, and a client.
type node struct {
	*server.Broker
	t        *testing.T
	settings []config.Setting
	options  server.Options
	disk     *vfs.Mem
	store    *storetest.Severed
	client   *kgo.Client
	admin    *kadm.Client
	// replicas, if positive, is the replication factor of createTopic.
	replicas int16
}

// startNode starts a cluster of one node, which its client reaches at an address, whatever it advertises.
func startNode(t *testing.T, n *network, address string, delay time.Duration, settings map[string]string) *node {
	direct := func(ctx context.Context, _ string) (net.Conn, error) { return n.dial(ctx, address, 0) }
	return startMember(t, n, address, delay, settings, newStore(t), direct)
}

// startThreeNodes starts a cluster in which every topic has three replicas.
func startThreeNodes(t *testing.T, n *network, more map[string]string) (nodes []*node) {
	store := newStore(t)
	dial := func(ctx context.Context, to string) (net.Conn, error) { return n.dial(ctx, to, 0) }
	for _, id := range []string{"1", "2", "3"} {
		settings := map[string]string{"node.id": id, "mirror.replication.factor": "3", "default.replication.factor": "3"}
		maps.Copy(settings, more)
		nodes = append(nodes, startMember(t, n, "127.0.0.1:910"+id, 0, settings, store, dial))
	}
	await(t, "all nodes have registered", func() bool {
		_, registered := nodes[0].Image().Broker(3)
		return registered
	})
	return nodes
}

func newStore(t *testing.T) *mem.Store {
	store := mem.New()
	t.Cleanup(func() { check(t, store.Close()) })
	return store
}

func startMember(t *testing.T, n *network, address string, delay time.Duration, settings map[string]string, store *mem.Store,
	direct func(context.Context, string) (net.Conn, error),
) *node {
	b := &node{t: t, disk: vfs.NewMem(), store: &storetest.Severed{Store: store}}
	b.settings = []config.Setting{config.Flag("test", "listeners", "PLAINTEXT://"+address)}
	for key, value := range settings {
		b.settings = append(b.settings, config.Flag("test", key, value))
	}
	b.options = server.Options{
		FS: b.disk, Store: b.store, Logger: harness.Logger(t), Listen: n.listen, DialPeer: direct,
		DialSource: func(ctx context.Context, to string) (net.Conn, error) { return n.dial(ctx, to, delay) },
	}
	b.start()
	t.Cleanup(b.stop)
	var err error
	b.client, err = kgo.NewClient(kgo.SeedBrokers(address), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.DisableIdempotentWrite(),
		kgo.Dialer(func(ctx context.Context, _, to string) (net.Conn, error) { return direct(ctx, to) }))
	check(t, err)
	t.Cleanup(b.client.Close)
	b.admin = kadm.NewClient(b.client)
	return b
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// await polls a condition for three minutes of virtual time.
func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for began := time.Now(); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > 3*time.Minute {
			t.Fatalf("timed out: %s", what)
		}
	}
}

func (b *node) start() {
	var err error
	b.Broker, err = server.Open(b.t.Context(), harness.Config(b.t, "/data", b.settings...), b.options)
	check(b.t, err)
}

// cutOff separates the node from its metadata store, in which its lease then expires.
func (b *node) cutOff() {
	b.store.Cut(true)
	lease := b.LeaseID()
	time.AfterFunc(sessionTimeout, func() { b.store.Store.(*mem.Store).ExpireLease(lease) })
}

// set changes a setting for the next start.
func (b *node) set(key, value string) {
	b.settings = append(b.settings, config.Flag("test", key, value))
}

func (b *node) stop() { check(b.t, b.Close(context.Background())) }

func (b *node) createTopic(name string, partitions int32, settings map[string]string) {
	b.t.Helper()
	values := map[string]*string{}
	for key, value := range settings {
		values[key] = &value
	}
	_, err := b.admin.CreateTopic(b.t.Context(), partitions, max(1, b.replicas), values, name)
	check(b.t, err)
}

func (b *node) deleteTopic(name string) {
	b.t.Helper()
	_, err := b.admin.DeleteTopic(b.t.Context(), name)
	check(b.t, err)
}

// produce writes each value to partition 0 in a batch of its own, with the value as its key.
func (b *node) produce(topic string, values ...string) {
	b.t.Helper()
	b.client.PurgeTopicsFromClient(topic) // it may have been recreated
	for _, value := range values {
		record := &kgo.Record{Topic: topic, Key: []byte(value), Value: []byte(value)}
		check(b.t, b.client.ProduceSync(b.t.Context(), record).FirstErr())
	}
}

// transact is produce for one value in a transaction of a new producer. end returns once its marker is in the log.
func (b *node) transact(topic, value string) (end func(commit bool)) {
	b.t.Helper()
	return b.transactRecord(&kgo.Record{Topic: topic, Key: []byte(value), Value: []byte(value)})
}

// transactRecord takes the record's value as the transactional id.
func (b *node) transactRecord(record *kgo.Record) (end func(commit bool)) {
	b.t.Helper()
	topic, value := record.Topic, string(record.Value)
	dial := func(ctx context.Context, _, to string) (net.Conn, error) { return b.options.DialPeer(ctx, to) }
	producer, err := kgo.NewClient(kgo.SeedBrokers(b.client.OptValue(kgo.SeedBrokers).([]string)...), kgo.Dialer(dial),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID(value), kgo.TransactionTimeout(time.Minute))
	check(b.t, err)
	b.t.Cleanup(producer.Close)
	check(b.t, producer.BeginTransaction())
	check(b.t, producer.ProduceSync(b.t.Context(), record).FirstErr())
	return func(commit bool) {
		b.t.Helper()
		_, before := b.bounds(topic)
		check(b.t, producer.EndTransaction(b.t.Context(), kgo.TransactionEndTry(commit)))
		await(b.t, "the marker is written", func() bool {
			_, end := b.bounds(topic)
			return end > before
		})
	}
}

func (b *node) deleteRecords(topic string, below int64) {
	b.t.Helper()
	results, err := b.admin.DeleteRecords(b.t.Context(), kadm.Offsets{topic: {0: {Topic: topic, At: below}}})
	check(b.t, err)
	check(b.t, results.Error())
}

func (b *node) commit(group, topic string, offset int64) {
	b.t.Helper()
	offsets := kadm.Offsets{topic: {0: {Topic: topic, At: offset, LeaderEpoch: -1}}}
	check(b.t, b.admin.CommitAllOffsets(b.t.Context(), group, offsets))
}

// committed returns a group's offset on partition 0, or -1.
func (b *node) committed(group, topic string) int64 {
	all, _ := b.admin.FetchOffsets(b.t.Context(), group) // an unknown group has none
	if o, found := all.Lookup(topic, 0); found {
		return o.At
	}
	return -1
}

// bounds returns the log start and the high watermark of partition 0, or -1 twice.
func (b *node) bounds(topic string) (start, end int64) {
	p, found := b.PartitionByName(topic, 0)
	if !found || p.Log() == nil {
		return -1, -1
	}
	view := p.Log().View()
	return int64(view.LogStart), int64(view.HighWatermark)
}

// records reads the values of partition 0.
func (b *node) records(topic string) (values []string) {
	b.t.Helper()
	start, end := b.bounds(topic)
	from := map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(start)}}
	consumer, err := kgo.NewClient(append(b.client.Opts(), kgo.ConsumePartitions(from))...)
	check(b.t, err)
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(b.t.Context(), time.Minute)
	defer cancel()
	for next := start; next < end; {
		fetches := consumer.PollFetches(ctx)
		check(b.t, fetches.Err())
		for _, r := range fetches.Records() {
			values = append(values, string(r.Value))
			next = r.Offset + 1
		}
	}
	return values
}

func (b *node) wantRecords(topic string, want ...string) {
	b.t.Helper()
	if got := b.records(topic); !slices.Equal(got, want) {
		b.t.Errorf("%s has %.20q, want %.20q", topic, got, want)
	}
}

func (b *node) wantOffset(group, topic string, want int64) {
	b.t.Helper()
	if got := b.committed(group, topic); got != want {
		b.t.Errorf("%s has offset %d on %s, want %d", group, got, topic, want)
	}
}

// settingsOf returns the configs that are set on a topic, or nil if it does not exist.
func (b *node) settingsOf(topic string) map[string]string {
	t, found := b.Image().TopicByName(topic)
	if !found {
		return nil
	}
	return t.Record.Configs
}

func (b *node) hasTopic(name string) bool {
	_, found := b.Image().TopicByName(name)
	return found
}

func (b *node) topicID(name string) string {
	if t, found := b.Image().TopicByName(name); found {
		return t.ID.String()
	}
	return ""
}

func (b *node) isWritable(topic string) bool {
	t, found := b.Image().TopicByName(topic)
	if !found {
		return false
	}
	p, _ := b.Image().Partition(t.ID, 0)
	return p != nil && p.Writable
}
