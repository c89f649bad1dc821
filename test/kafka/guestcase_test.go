//go:build kafka

package kafka_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

const guestBrokerID = int32(types.GuestBroker)

// guestCase is one of several that share a Kafka. It has its own standby, which mirrors the topics that begin with its name.
type guestCase struct {
	*guestTrip
	name string
	// topic is the one that most helpers use, at partition 0.
	topic string
	// first is Kafka's broker 1, which no case stops. A request to any broker could wait for a frozen one.
	first *kgo.Broker
}

type partitionAtKafka = kmsg.MetadataResponseTopicPartition

// startSharedKafka starts a cluster whose coordinators are all on broker 1.
func startSharedKafka(t *testing.T, o cluster.Options) *cluster.Cluster {
	c := cluster.Start(t, o)
	g := &guestCase{guestTrip: &guestTrip{roundTrip: &roundTrip{t: t, ctx: t.Context()}}}
	g.connect(c)
	eventually(t, time.Minute, "all brokers are unfenced", func() error {
		md, err := g.metadata()
		if err == nil && len(md.Brokers) < o.Brokers {
			err = fmt.Errorf("%d brokers", len(md.Brokers))
		}
		return err
	})
	for _, topic := range []string{"__consumer_offsets", "__transaction_state"} {
		g.create(topic, 5, []int32{1}, "cleanup.policy=compact")
	}
	return c
}

// newGuestCase names the case after its subtest. Its topics and any guest are removed at the end, also after a failure.
func newGuestCase(t *testing.T, c *cluster.Cluster, settings ...string) *guestCase {
	g := &guestCase{guestTrip: newGuestTrip(t, c, 1, settings...), name: path.Base(t.Name())}
	g.topic = g.name + ".orders"
	g.connect(c)
	t.Cleanup(func() {
		g.nodes[0].kill()
		g.connect(g.cluster) // the client of a second cluster has been closed
		g.unregisterGuest()
		md, err := g.metadata()
		must.NoError(t, err)
		req := kmsg.NewPtrDeleteTopicsRequest()
		for _, topic := range md.Topics {
			if strings.HasPrefix(*topic.Topic, g.name+".") {
				req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: topic.Topic})
			}
		}
		_, err = req.RequestWith(g.ctx, g.first)
		must.NoError(t, err)
	})
	return g
}

func (g *guestCase) connect(c *cluster.Cluster) {
	g.cluster, g.kafka = c, c.AdminBootstrap()
	g.first = client(g.t, g.kafka).SeedBrokers()[0]
}

// create makes a topic at Kafka, with settings as KEY=VALUE.
func (g *guestCase) create(topic string, partitions int32, replicas []int32, settings ...string) {
	g.t.Helper()
	wanted := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: -1, ReplicationFactor: -1}
	for n := range partitions {
		placed := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: n, Replicas: replicas}
		wanted.ReplicaAssignment = append(wanted.ReplicaAssignment, placed)
	}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		wanted.Configs = append(wanted.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, wanted)
	resp, err := req.RequestWith(g.ctx, g.first)
	must.NoError(g.t, err)
	must.NoError(g.t, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
}

// put writes uncompressed records, so that their value can be found in the segment files.
func (g *guestCase) put(bootstrap string, n int, value string) {
	g.t.Helper()
	g.write(bootstrap, g.topic, 0, n, value, kgo.ProducerBatchCompression(kgo.NoCompression()))
}

// seed creates the topic with 20 records.
func (g *guestCase) seed(replicas []int32, settings ...string) {
	g.t.Helper()
	g.create(g.topic, 1, replicas, settings...)
	g.put(g.kafka, 20, "mirrored")
}

func (g *guestCase) startMirror(args ...string) {
	g.t.Helper()
	g.mirror("create", append([]string{"--source", g.kafka, "--topics", g.name + `\..*`, "--groups", g.name}, args...)...)
}

func (g *guestCase) failOver(others ...string) {
	g.t.Helper()
	topics := append(others, g.topic)
	g.awaitStandby(g.kafka, topics...)
	g.awaitReadable(topics...)
	g.mirror("failover", "--yes")
}

// diverge leaves a tail at Kafka, and more records than that at the standby.
func (g *guestCase) diverge(replicas []int32, settings ...string) {
	g.t.Helper()
	g.seed(replicas, settings...)
	g.startMirror()
	g.failOver()
	g.put(g.kafka, 7, "tail")
	g.put(g.here, 30, "stay")
}

// startCopy starts a return with --copy-only, and waits until Kafka has caught up.
func (g *guestCase) startCopy(args ...string) *process.Process {
	g.t.Helper()
	p := g.startGuest(append([]string{"--copy-only"}, args...)...)
	eventually(g.t, 2*time.Minute, "Kafka has caught up", func() error {
		if !p.Running() {
			g.t.Fatalf("the guest has ended: %s", p.LastLine())
		}
		if !strings.Contains(p.Output(), "Kafka has caught up") {
			return fmt.Errorf("the guest's last line is: %s", p.LastLine())
		}
		return nil
	})
	return p
}

// cutOver ends a return that startCopy has begun.
func (g *guestCase) cutOver(copying *process.Process, args ...string) {
	g.t.Helper()
	copying.End(syscall.SIGINT)
	g.follow(args...)
}

// awaitCopied waits until some replicas have the standby's files, whether or not a guest is running.
func (g *guestCase) awaitCopied(replicas ...int32) {
	g.t.Helper()
	eventually(g.t, time.Minute, "the replicas follow", func() error { return g.compareFiles(g.topic, 0, 1, replicas) })
}

// file returns a replica's segments.
func (g *guestCase) file(broker int) []byte {
	g.t.Helper()
	content, err := segments(g.cluster.Node(broker).DataDir(), g.topic, 0)
	must.NoError(g.t, err)
	return content
}

func (g *guestCase) holds(broker int, value string) bool {
	g.t.Helper()
	return bytes.Contains(g.file(broker), []byte(value))
}

func (g *guestCase) records(bootstrap string, scope kclient.Scope) (records []*kgo.Record) {
	g.t.Helper()
	eventually(g.t, time.Minute, "the records are read", func() (err error) {
		ctx, cancel := context.WithTimeout(g.ctx, 30*time.Second)
		defer cancel()
		records, err = kclient.Read(ctx, bootstrap, scope, []string{g.topic})
		return err
	})
	return records
}

// count returns how many committed records at Kafka have a value.
func (g *guestCase) count(value string) int {
	g.t.Helper()
	return len(slices.DeleteFunc(g.records(g.kafka, kclient.Committed), func(r *kgo.Record) bool { return string(r.Value) != value }))
}

func (g *guestCase) requireCount(value string, want int) {
	g.t.Helper()
	if got := g.count(value); got != want {
		g.t.Fatalf("Kafka has %d committed records %q, want %d", got, value, want)
	}
}

// metadata describes all topics if none is named.
func (g *guestCase) metadata(topics ...string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	return req.RequestWith(g.ctx, g.first)
}

// awaitPartition polls often, so that a case can act between two of the guest's steps.
func (g *guestCase) awaitPartition(what string, ok func(partitionAtKafka) bool) (p partitionAtKafka) {
	g.t.Helper()
	await.NoErrorEvery(g.t, 2*time.Millisecond, time.Minute, what, func() error {
		md, err := g.metadata(g.topic)
		if err != nil || len(md.Topics[0].Partitions) == 0 {
			return cmp.Or(err, error(kerr.UnknownTopicOrPartition))
		}
		p = md.Topics[0].Partitions[0]
		if !ok(p) {
			return fmt.Errorf("%+v", p)
		}
		return nil
	})
	return p
}

func (g *guestCase) awaitLeader(id int32) partitionAtKafka {
	g.t.Helper()
	return g.awaitPartition(fmt.Sprint("the leader is ", id), func(p partitionAtKafka) bool { return p.Leader == id })
}

// awaitRestored waits until the partition has these replicas, all in the ISR, and the first as its leader.
func (g *guestCase) awaitRestored(replicas ...int32) {
	g.t.Helper()
	g.awaitPartition(fmt.Sprint("the replicas are ", replicas), func(p partitionAtKafka) bool {
		return slices.Equal(p.Replicas, replicas) && len(p.ISR) == len(replicas) && p.Leader == replicas[0]
	})
}

// awaitBroker waits until Kafka lists a broker, or has fenced it.
func (g *guestCase) awaitBroker(id int32, isListed bool) {
	g.t.Helper()
	eventually(g.t, time.Minute, fmt.Sprintf("broker %d is listed: %t", id, isListed), func() error {
		md, err := g.metadata(g.topic)
		if err == nil && slices.ContainsFunc(md.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == id }) != isListed {
			err = fmt.Errorf("the brokers are %+v", md.Brokers)
		}
		return err
	})
}

// freeze stops a broker's process until thaw is called, or the case ends.
func (g *guestCase) freeze(id int) (thaw func()) {
	g.cluster.Signal(id, syscall.SIGSTOP, false)
	thaw = func() {
		g.cluster.Signal(id, syscall.SIGCONT, false)
		g.awaitBroker(int32(id), true)
	}
	g.t.Cleanup(thaw)
	return thaw
}

func (g *guestCase) assign(replicas ...int32) {
	g.t.Helper()
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: g.topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}},
	}}
	resp, err := req.RequestWith(g.ctx, g.first)
	must.NoError(g.t, err)
	must.NoError(g.t, kerr.ErrorForCode(resp.ErrorCode))
	must.NoError(g.t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

// The types of ElectLeaders.
const (
	preferredElection int8 = iota
	uncleanElection
)

// elect repeats an election until Kafka holds it, or needs none.
func (g *guestCase) elect(kind int8) {
	g.t.Helper()
	req := kmsg.NewPtrElectLeadersRequest()
	req.ElectionType, req.Topics = kind, []kmsg.ElectLeadersRequestTopic{{Topic: g.topic, Partitions: []int32{0}}}
	eventually(g.t, time.Minute, "the election", func() error {
		resp, err := req.RequestWith(g.ctx, g.first)
		if err != nil || resp.ErrorCode != 0 {
			return cmp.Or(err, fmt.Errorf("%+v", resp))
		}
		if code := resp.Topics[0].Partitions[0].ErrorCode; code != kerr.ElectionNotNeeded.Code {
			return kerr.ErrorForCode(code)
		}
		return nil
	})
}

// swapLeader holds one election among two replicas, and returns the new leader epoch.
func (g *guestCase) swapLeader() int32 {
	g.t.Helper()
	was := g.awaitPartition("both replicas are in the ISR", func(p partitionAtKafka) bool { return len(p.ISR) == 2 })
	other := was.Replicas[1-slices.Index(was.Replicas, was.Leader)]
	g.assign(other, was.Leader)
	g.elect(preferredElection)
	return g.awaitLeader(other).LeaderEpoch
}

func (g *guestCase) unregisterGuest() {
	g.t.Helper()
	for _, id := range []types.BrokerID{types.GuestBroker, types.SpareBroker} {
		resp, err := (&kmsg.UnregisterBrokerRequest{BrokerID: int32(id)}).RequestWith(g.ctx, g.first)
		must.NoError(g.t, err)
		if resp.ErrorCode != kerr.BrokerIDNotRegistered.Code {
			must.NoError(g.t, kerr.ErrorForCode(resp.ErrorCode))
		}
	}
}
