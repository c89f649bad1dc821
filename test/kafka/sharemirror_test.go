//go:build kafka

package kafka_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/protocol/wire"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

// shareCase has one topic with ten records, and one share group that has finished four of them at Kafka.
type shareCase struct {
	restoreCase
	topic, group string
}

func shareKafka(t *testing.T, o cluster.Options) *cluster.Cluster {
	o.Props = map[string]string{"allow.everyone.if.no.acl.found": "true", "broker.session.timeout.ms": "60000", "share.coordinator.state.topic.num.partitions": "1",
		"group.share.delivery.count.limit": "3"}
	return cluster.Start(t, o)
}

func TestShareGroupsAreCarried(t *testing.T) {
	kafka := shareKafka(t, cluster.Options{Authorizer: true, Users: map[string]string{"admin": "admin-pw", "mirror": "mirror-pw"}})
	for name, run := range map[string]func(*shareCase){"check": (*shareCase).check, "restore": (*shareCase).restores,
		"return": (*shareCase).returns, "create": (*shareCase).recreates,
		"grow": (*shareCase).grows} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &shareCase{restoreCase: restoreCase{returnCase: returnCase{newRoundTrip(t, kafka.AdminBootstrap(), 1, "mirror.config.sync.ms=500"), name, kafka.Bootstrap()}}}
			r.topic, r.group = r.seed(r.kafka, ".jobs"), name+".workers"
			r.configure(r.kafka, r.group, "share.isolation.level", "read_committed")
			r.moveStart(r.kafka, r.group, 4)
			r.mirror("create", "--source", r.secured, "--source-config", r.properties("mirror"), "--topics", name+".*", "--groups", name+".*")
			r.awaitStandby(r.kafka, r.topic)
			r.awaitStart(r.here, r.group, r.topic, 4)
			r.awaitSetting(r.here, r.group, "share.isolation.level", "read_committed")
			run(r)
		})
	}
}

// configure sets a group config, or removes it if the value is empty.
func (r *roundTrip) configure(bootstrap, group, key, value string) {
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value}
	if value == "" {
		change.Op = kmsg.IncrementalAlterConfigOpDelete
	}
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change}}}}
	resp, err := req.RequestWith(r.ctx, client(r.t, bootstrap))
	must.NoError(r.t, err)
	must.NoError(r.t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
}

func (r *roundTrip) awaitSetting(bootstrap, group, key, want string) {
	r.t.Helper()
	cl := client(r.t, bootstrap)
	req := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group, ConfigNames: []string{key}}}}
	eventually(r.t, time.Minute, group+" has "+key+"="+want, func() error {
		resp, err := req.RequestWith(r.ctx, cl)
		if err != nil {
			return err
		}
		if configs := resp.Resources[0].Configs; len(configs) != 1 || *configs[0].Value != want {
			return fmt.Errorf("%+v", resp.Resources[0])
		}
		return nil
	})
}

func (r *shareCase) moveStart(bootstrap, group string, offset int64) {
	cl := client(r.t, bootstrap)
	req := kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: r.topic,
		Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}}}}
	eventually(r.t, time.Minute, "the start offset is set", func() error {
		resp, err := req.RequestWith(r.ctx, cl)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	r.awaitStart(bootstrap, group, r.topic, offset)
}

// awaitStart waits for a share group's start offset in the first partition, which is -1 if it has none.
func (r *roundTrip) awaitStart(bootstrap, group, topic string, want int64) {
	r.t.Helper()
	cl := client(r.t, bootstrap)
	req := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	eventually(r.t, time.Minute, fmt.Sprintf("%s starts at %d of %s", group, want, topic), func() error {
		resp, err := req.RequestWith(r.ctx, cl)
		if err != nil {
			return err
		}
		got := int64(-1)
		for _, t := range resp.Groups[0].Topics {
			for _, p := range t.Partitions {
				if t.Topic == topic && p.Partition == 0 {
					got = p.StartOffset
				}
			}
		}
		if got != want {
			return fmt.Errorf("%+v", resp.Groups[0])
		}
		return nil
	})
}

// accept requires that a new share consumer gets exactly the offsets from first to last, and accepts them.
func (r *shareCase) accept(bootstrap, group, topic string, first, last int64) {
	r.t.Helper()
	cl := client(r.t, bootstrap, kgo.ShareGroup(group), kgo.ConsumeTopics(topic))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(r.ctx, time.Minute)
	defer cancel()
	for next := first; next <= last; must.NoError(r.t, ctx.Err()) {
		for rec := range cl.PollFetches(ctx).RecordsAll() {
			if rec.Offset != next {
				r.t.Fatalf("%s got offset %d, want %d", group, rec.Offset, next)
			}
			rec.Ack(kgo.AckAccept)
			next++
		}
	}
	must.NoError(r.t, cl.FlushAcks(ctx))
}

func (r *shareCase) awaitCheck(text string) {
	r.t.Helper()
	eventually(r.t, time.Minute, "the check says "+text, func() error {
		if _, out, said := r.nodes[0].tidemark("mirror", "check", "standby"); !strings.Contains(strings.Join(strings.Fields(out+said), " "), text) {
			return errors.New(out + said)
		}
		return nil
	})
}

// check covers the settings, what the check reports, and a drill.
func (r *shareCase) check() {
	r.awaitSetting(r.here, r.group, "share.delivery.count.limit", "3") // the default of Kafka's brokers
	r.configure(r.kafka, r.group, "share.record.lock.duration.ms", "20000")
	r.awaitSetting(r.here, r.group, "share.record.lock.duration.ms", "20000")
	r.configure(r.kafka, r.group, "share.record.lock.duration.ms", "")
	r.awaitSetting(r.here, r.group, "share.record.lock.duration.ms", "30000")
	r.configure(r.kafka, r.group, "errors.deadletterqueue.topic.name", "dlq.rejected")
	r.awaitCheck("only skipped after a failover, in share groups: " + r.group)

	r.mirror("drill", "d")
	r.awaitSetting(r.here, "drill.d."+r.group, "share.isolation.level", "read_committed")
	r.awaitStart(r.here, "drill.d."+r.group, "drill.d."+r.topic, 4)
	r.awaitStart(r.here, r.group, r.topic, 4)

	r.grant(kadm.NewACLs().Allow("User:mirror").Groups(r.group).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe))
	r.awaitCheck("may not read the settings, such as the isolation level, of share groups: " + r.group)
	r.moveStart(r.kafka, r.group, 6)
	r.awaitStart(r.here, r.group, r.topic, 6)
	r.awaitSetting(r.here, r.group, "share.isolation.level", "read_committed")
}

func (r *shareCase) restores() {
	r.chooseMoment(r.topic)
	advance := func() {
		r.moveStart(r.kafka, r.group, 9)
		r.awaitStart(r.here, r.group, r.topic, 9)
	}
	advance()
	r.restore(0, "", "--topic", r.topic, "--prefix", "local.")
	r.awaitSetting(r.here, "local."+r.group, "share.isolation.level", "read_committed")
	r.accept(r.here, "local."+r.group, "local."+r.topic, 4, 9)

	toSource := []string{"--to-source", r.as("admin"), "--keep-broker-settings"}
	r.restore(0, "", append(toSource, "--topic", r.topic, "--prefix", "copy.")...)
	r.awaitSetting(r.kafka, "copy."+r.group, "share.isolation.level", "read_committed")
	r.awaitStart(r.kafka, "copy."+r.group, "copy."+r.topic, 4)

	r.restore(0, "", "--to-source", r.as("admin"), "--group", r.group)
	r.awaitStart(r.kafka, r.group, r.topic, 4)
	advance()
	r.restore(0, "", append(toSource, "--replace", r.topic)...)
	r.accept(r.kafka, r.group, r.topic, 4, 9)
}

func (r *shareCase) returns() {
	r.moveStart(r.kafka, r.group, 5) // the switchover must not miss it
	r.mirror("switchover", "--yes", "--no-fence", "--settle", "500ms")
	r.accept(r.here, r.group, r.topic, 5, 9)
	r.write(r.here, r.topic, 0, 5, "here")
	r.configure(r.here, r.group, "share.record.lock.duration.ms", "20000")

	flags := []string{r.as("admin"), "--keep-broker-settings"}
	r.goBack(0, "share.record.lock.duration.ms: default -> 20000", append(flags, "--copy-only")...)
	r.awaitSetting(r.kafka, r.group, "share.record.lock.duration.ms", "20000")
	r.goBack(0, "", "--abort")
	r.awaitSetting(r.kafka, r.group, "share.record.lock.duration.ms", "30000")
	r.awaitStart(r.kafka, r.group, r.topic, 5)

	r.goBack(0, "Only the start offsets of share groups move", append(flags, "--copy-only")...)
	r.configure(r.here, r.group, "share.record.lock.duration.ms", "25000")
	r.configure(r.here, r.name+".later", "share.auto.offset.reset", "earliest")
	r.goBack(0, "")
	r.awaitSetting(r.kafka, r.group, "share.record.lock.duration.ms", "25000")
	r.awaitSetting(r.kafka, r.name+".later", "share.auto.offset.reset", "earliest")
	r.accept(r.kafka, r.group, r.topic, 10, 14)
}

// recreates returns a group that Kafka does not have, with a rebuild that must keep another group's position.
func (r *shareCase) recreates() {
	r.mirror("failover", "--yes")
	r.write(r.kafka, r.topic, 0, 3, "tail")
	r.moveStart(r.kafka, "only-at-kafka", 2)
	newGroup := r.name + ".new"
	r.moveStart(r.here, newGroup, 7)
	r.commit(r.kafka, newGroup, r.topic, 1)
	flags := []string{r.as("admin"), "--keep-broker-settings", "--rebuild", r.topic}
	r.goBack(1, "cannot take a share group's offsets", flags...)
	_, err := r.admin(r.kafka).DeleteGroup(r.ctx, newGroup)
	must.NoError(r.t, err)
	r.goBack(0, "", flags...)
	r.awaitStart(r.kafka, r.group, r.topic, 4)
	r.awaitStart(r.kafka, "only-at-kafka", r.topic, 2)
	r.accept(r.kafka, newGroup, r.topic, 7, 9)
}

// TestShareGroupOutages stops the broker that has one of a share group's topics, and then its share coordinator.
func TestShareGroupOutages(t *testing.T) {
	tier.Long(t)
	const offline, state = "offline", "__share_group_state"
	kafka := shareKafka(t, cluster.Options{Brokers: 3, Combined: true})
	r := &shareCase{restoreCase: restoreCase{returnCase: returnCase{roundTrip: newRoundTrip(t, kafka.Bootstrap(), 1)}}, group: "workers"}
	for topic, broker := range map[string]int32{"__consumer_offsets": 1, "jobs": 1, offline: 2, state: 3} {
		req := kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: -1, ReplicationFactor: -1}}}
		for n := range map[bool]int32{true: 5, false: 1}[topic == "__consumer_offsets"] {
			req.Topics[0].ReplicaAssignment = append(req.Topics[0].ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: n, Replicas: []int32{broker}})
		}
		resp, err := req.RequestWith(r.ctx, client(t, r.kafka))
		must.NoError(r.t, err)
		must.NoError(r.t, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	}
	for _, r.topic = range []string{offline, "jobs"} {
		r.write(r.kafka, r.topic, 0, 10, "v")
		r.moveStart(r.kafka, r.group, 4)
	}
	r.mirror("create", "--source", r.kafka, "--topics", r.topic)
	r.awaitStart(r.here, r.group, r.topic, 4)

	kafka.Stop(2)
	r.moveStart(r.kafka, r.group, 6)
	r.awaitStart(r.here, r.group, r.topic, 6)
	r.mirror("switchover", "--yes", "--no-fence", "--settle", "500ms")
	r.moveStart(r.kafka, "only-at-kafka", 2)
	admin := filepath.Join(t.TempDir(), "admin.properties")
	must.NoError(r.t, os.WriteFile(admin, []byte("client.id=admin\nrequest.timeout.ms=60000\n"), 0o600))
	rebuild := []string{"--admin-config", admin, "--keep-broker-settings", "--rebuild", r.topic}
	r.goBack(0, "only-at-kafka", append(rebuild, "--dry-run")...)
	kafka.Restart(2)

	kafka.Stop(3)
	r.goBack(1, "share coordinator may be unavailable", rebuild...)
	kafka.Restart(3)
	r.awaitStart(r.kafka, "only-at-kafka", r.topic, 2)
	r.goBack(0, "", rebuild...)
	r.awaitStart(r.kafka, "only-at-kafka", r.topic, 2)
	r.awaitStart(r.kafka, r.group, r.topic, 6)
}

// workers are share consumers that accept every record, apart from poisoned ones, which they release.
type workers struct {
	mu         sync.Mutex
	received   map[string]bool  // the values that a poll has returned
	deliveries map[string]int16 // the highest delivery count that a broker has sent with each value
	repeats    int
}

func isPoisoned(value string) bool { return strings.HasSuffix(value, "77") }

// newWorkers reads the delivery counts from the responses that pass the relay. Polls do not show them all:
// franz-go discards the fetch that is in flight when it rejoins, which can be a record's last delivery.
func newWorkers(t *testing.T, front *relay.Relay) *workers {
	w := &workers{received: map[string]bool{}, deliveries: map[string]int16{}}
	front.Lie(wire.KeyShareFetch, func(body []byte) []byte {
		resp := kmsg.ShareFetchResponse{Version: 2}
		if err := resp.ReadFrom(body[1:]); err != nil { // after the header's empty tagged fields
			t.Errorf("cannot decode a ShareFetch response: %v", err)
		}
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				w.countDeliveries(t, p)
			}
		}
		return body
	})
	return w
}

func (w *workers) countDeliveries(t *testing.T, p kmsg.ShareFetchResponseTopicPartition) {
	sent, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &kmsg.FetchResponseTopicPartition{RecordBatches: p.Records}, kgo.DefaultDecompressor(), nil)
	if sent.Err != nil {
		t.Errorf("cannot decode the records of partition %d: %v", p.Partition, sent.Err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, acquired := range p.AcquiredRecords {
		for _, rec := range sent.Records {
			if acquired.FirstOffset <= rec.Offset && rec.Offset <= acquired.LastOffset {
				value := string(rec.Value)
				w.deliveries[value] = max(w.deliveries[value], acquired.DeliveryCount)
			}
		}
	}
}

func (w *workers) run(ctx context.Context, cl *kgo.Client) {
	for ctx.Err() == nil {
		for rec := range cl.PollFetches(ctx).RecordsAll() {
			value := string(rec.Value)
			w.mu.Lock()
			if w.received[value] && !isPoisoned(value) {
				w.repeats++
			}
			w.received[value] = true
			w.mu.Unlock()
			if isPoisoned(value) {
				rec.Ack(kgo.AckRelease)
			} else {
				rec.Ack(kgo.AckAccept)
			}
		}
	}
}

// await waits until a consumer has received each value, and each poisoned one has reached the delivery limit of 3.
func (w *workers) await(t *testing.T, what string, values []string) {
	t.Helper()
	eventually(t, 2*time.Minute, what, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		for len(values) > 0 {
			value := values[0]
			if !w.received[value] || isPoisoned(value) && w.deliveries[value] < 3 {
				return fmt.Errorf("%s has had %d deliveries (received by a consumer: %t)", value, w.deliveries[value], w.received[value])
			}
			values = values[1:]
		}
		return nil
	})
}

// advertiseRelay replaces a broker's address with the relay's in responses, so that clients do not bypass the relay.
func advertiseRelay(front *relay.Relay, broker string) {
	encode := func(address string) []byte {
		parsed := netip.MustParseAddrPort(address)
		return kbin.AppendInt32([]byte(parsed.Addr().String()), int32(parsed.Port()))
	}
	for _, key := range []wire.Key{wire.KeyMetadata, wire.KeyFindCoordinator} {
		front.Lie(key, func(body []byte) []byte { return bytes.ReplaceAll(body, encode(broker), encode(front.Addr())) })
	}
}

// TestShareGroupFailover loses a tail that running consumers have accepted, so that new records take its offsets.
func TestShareGroupFailover(t *testing.T) {
	const topic, group, partitions = "jobs", "workers", 3
	front := relay.Start(t)
	kafka := shareKafka(t, cluster.Options{Advertised: []int{front.Port()}})
	front.Point(fmt.Sprint("127.0.0.1:", kafka.Node(1).Port))
	r := newRoundTrip(t, kafka.AdminBootstrap(), 1)
	createTopic(r.ctx, t, client(t, r.kafka), topic, partitions, 1)
	r.configure(r.kafka, group, "share.auto.offset.reset", "earliest")
	r.mirror("create", "--source", r.kafka)

	advertiseRelay(front, r.here)
	w := newWorkers(t, front)
	ctx, stop := context.WithCancel(r.ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for range 3 {
		cl := client(t, front.Addr(), kgo.ShareGroup(group), kgo.ConsumeTopics(topic))
		running.Go(func() { w.run(ctx, cl) })
	}
	produce := func(bootstrap, label string, n int) (values []string) {
		cl := client(t, bootstrap, partitioned(), kgo.ProducerBatchMaxBytes(2048))
		defer cl.Close()
		records := make([]*kgo.Record, n)
		for i := range records {
			values = append(values, fmt.Sprint(label, i))
			records[i] = &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: []byte(values[i])}
		}
		must.NoError(r.t, cl.ProduceSync(r.ctx, records...).FirstErr())
		return values
	}
	first := produce(r.kafka, "first", 3000)
	w.await(t, "the consumers work at Kafka", first)
	r.awaitSetting(r.here, group, "share.delivery.count.limit", "3")
	surviving := produce(r.kafka, "surviving", 30_000)
	r.awaitStandby(r.kafka, topic)
	r.mirror("pause")
	tail := produce(r.kafka, "tail", 30_000)
	w.await(t, "the consumers have reached the tail", tail[:partitions])
	kafka.KillAll()

	began := time.Now()
	r.mirror("failover", "--yes")
	front.Point(r.here)
	if end := r.ends(r.here, topic)[topic][0].Offset; end != 11_000 {
		t.Fatalf("the log ends at %d, so the tail was not lost", end)
	}
	fresh := produce(r.here, "new", 45_000)
	w.await(t, "every surviving record is finished", surviving)
	w.await(t, "every new record is finished", fresh)
	r.awaitStart(r.here, group, topic, 26_000)
	stop()
	running.Wait()
	t.Logf("all records were finished %s after the failover began; %d were delivered again", time.Since(began).Round(100*time.Millisecond), w.repeats)
}
