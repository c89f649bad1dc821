package tokafka

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

// replicated is a pair whose Kafka has three brokers, each behind a relay.
type replicated struct {
	*pair
	fronts []*relay.Relay
	// order is that of the replicas of orders at Kafka, before the failover.
	order []types.BrokerID
}

// onThreeBrokers runs a test while the topic orders is mirrored, with one record and some replicas at Kafka.
func onThreeBrokers(t *testing.T, replicas int16, test func(*testing.T, *replicated)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(2 * time.Second) }) // for the data in flight
		p := &replicated{pair: &pair{t: t, network: &network{listeners: map[string]*listener{}}}}
		store := newStore(t)
		dial := func(ctx context.Context, to string) (net.Conn, error) { return p.network.dial(ctx, to, 0) }
		for i, advertised := range []string{kafkaAddress, "127.0.0.2:9092", "127.0.0.3:9092"} {
			id := string(rune('1' + i))
			hidden := "127.0.0." + id + ":9093"
			door, err := p.network.listen(advertised)
			check(t, err)
			front := relay.StartOn(t, door, func(to string) (net.Conn, error) { return dial(context.Background(), to) })
			front.RenameClients()
			front.Point(hidden)
			p.fronts = append(p.fronts, front)
			p.kafka = startMember(t, p.network, hidden, 0, map[string]string{
				"node.id": id, "advertised.listeners": "PLAINTEXT://" + advertised, "auto.leader.rebalance.enable": "false",
			}, store, dial)
		}
		p.front = p.fronts[0]
		p.here = startNode(t, p.network, standbyAddress, 40*time.Millisecond, nil)
		_, err := p.kafka.admin.CreateTopic(t.Context(), 1, 1, nil, "orders")
		check(t, err)
		await(t, "the last broker knows the topic", func() bool {
			_, exists := p.kafka.Image().TopicByName("orders")
			return exists
		})
		p.order = []types.BrokerID{3, 1, 2}[:replicas] // the tests read the log of the last broker
		p.reassign(p.order...)
		p.kafka.produce("orders", "0")
		p.startMirror("orders")
		test(t, p)
	})
}

func (b *node) partitionOf(topic string) *meta.PartitionRecord {
	t, _ := b.Image().TopicByName(topic)
	rec, _ := b.Image().Partition(t.ID, 0)
	return rec
}

// reassign gives orders other replicas at Kafka, and makes the first its leader.
func (p *replicated) reassign(replicas ...types.BrokerID) {
	var req kadm.AlterPartitionAssignmentsReq
	var ids []int32
	for _, id := range replicas {
		ids = append(ids, int32(id))
	}
	req.Assign("orders", 0, ids)
	_, err := p.kafka.admin.AlterPartitionAssignments(p.t.Context(), req)
	check(p.t, err)
	await(p.t, "the replicas are in sync", func() bool {
		rec := p.kafka.partitionOf("orders")
		return slices.Equal(rec.Replicas, replicas) && len(rec.ISR) == len(replicas)
	})
	_, err = p.kafka.admin.ElectLeaders(p.t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{"orders": {0: {}}})
	check(p.t, err)
	await(p.t, "the first replica leads", func() bool { return p.kafka.partitionOf("orders").Leader == replicas[0] })
}

// holdElections raises the epoch of orders at Kafka by twice some number.
func (p *replicated) holdElections(pairs int) {
	reversed := slices.Clone(p.order)
	slices.Reverse(reversed)
	for range pairs {
		p.reassign(reversed...)
		p.reassign(p.order...)
	}
}

func (p *replicated) intercept(decide relay.Interceptor) {
	for _, front := range p.fronts {
		front.Intercept(decide)
	}
}

// loseKafkaInElections drops the third election and all later ones, but not the changes of the replicas' order.
func (p *replicated) loseKafkaInElections() (wait func()) {
	var elections atomic.Int32
	p.intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
		return relay.Treatment{Drop: key == kmsg.ElectLeaders && elections.Add(1) >= 3}
	})
	return func() {
		await(p.t, "the order has changed", func() bool {
			return elections.Load() >= 3 && !slices.Equal(p.kafka.partitionOf("orders").Replicas, p.order)
		})
	}
}

func (p *replicated) wantOrder(want []types.BrokerID) {
	p.t.Helper()
	if rec := p.kafka.partitionOf("orders"); !slices.Equal(rec.Replicas, want) || rec.Leader != want[0] {
		p.t.Errorf("Kafka has the replicas %v and the leader %d, want %v", rec.Replicas, rec.Leader, want)
	}
}

// epochEnd asks as a consumer does that has last read a record of an epoch.
func (b *node) epochEnd(current, read types.LeaderEpoch) kmsg.OffsetForLeaderEpochResponseTopicPartition {
	req := &kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{
		Topic:      "orders",
		Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: int32(current), LeaderEpoch: int32(read)}},
	}}}
	resp, err := req.RequestWith(b.t.Context(), b.client.Broker(int(b.partitionOf("orders").Leader)))
	check(b.t, err)
	return resp.Topics[0].Partitions[0]
}

// consumerPosition is what a consumer knows that has read all of orders here.
type consumerPosition struct {
	epoch  types.LeaderEpoch
	offset int64
}

func (p *replicated) write(values ...string) consumerPosition {
	p.here.produce("orders", values...)
	_, end := p.here.bounds("orders")
	return consumerPosition{p.here.partitionOf("orders").LeaderEpoch, end}
}

// wantContinues requires that Kafka's epoch is higher than any that the consumer knows, because some libraries accept no other
// leader otherwise, and that it sees no truncation. Without a handover it has seen the fence.
func (p *replicated) wantContinues(c consumerPosition) {
	p.t.Helper()
	known := c.epoch + 1
	if p.operation().HandoverAt > 0 {
		known = c.epoch
	}
	epoch := p.kafka.partitionOf("orders").LeaderEpoch
	if got := p.kafka.epochEnd(epoch, c.epoch); epoch <= known || got.EndOffset < c.offset {
		p.t.Errorf("Kafka is in epoch %d, and responds to a consumer at %+v with %+v", epoch, c, got)
	}
}

func TestEveryKindOfReturnRaisesKafkasEpochs(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		replicas int16
		request  status.ReturnRequest
	}{
		"continued":            {3, status.ReturnRequest{MoveClients: true}},
		"with two replicas":    {2, status.ReturnRequest{MoveClients: true}},
		"with stopped clients": {3, status.ReturnRequest{}},
		"appended":             {3, status.ReturnRequest{Append: []string{"orders"}}},
		"rebuilt":              {3, status.ReturnRequest{Rebuild: []string{"orders"}}},
		"renumbered":           {3, status.ReturnRequest{Renumber: []string{"orders"}}},
	} {
		t.Run(name, func(t *testing.T) {
			onThreeBrokers(t, c.replicas, func(t *testing.T, p *replicated) {
				p.failOver()
				if len(c.request.Append)+len(c.request.Rebuild) > 0 {
					p.kafka.produce("orders", "tail")
				}
				consumer := p.write("1", "2")
				p.startReturn(c.request)
				p.awaitEnd(meta.ReturnDone, "")
				p.wantContinues(consumer)
				p.wantOrder(p.order)
			})
		})
	}
}

func TestRecordsOfTheCutoverKeepTheirEpoch(t *testing.T) {
	onThreeBrokers(t, 3, func(t *testing.T, p *replicated) {
		p.failOver()
		p.startReturn(status.ReturnRequest{MoveClients: true})
		var consumer consumerPosition
		for p.operation().HandoverAt == 0 {
			consumer = p.write("busy")
			time.Sleep(20 * time.Millisecond)
		}
		p.awaitEnd(meta.ReturnDone, "")
		p.wantContinues(consumer)
	})
}

func TestElectionsSurviveARestart(t *testing.T) {
	onThreeBrokers(t, 3, func(t *testing.T, p *replicated) {
		p.failOver()
		consumer := p.write("1")
		wait := p.loseKafkaInElections()
		p.startReturn(status.ReturnRequest{})
		wait()
		p.here.stop()
		p.intercept(nil)
		p.here.start()
		p.awaitEnd(meta.ReturnDone, "")
		p.wantContinues(consumer)
		p.wantOrder(p.order)
	})
}

func TestAnAbortRestoresKafkasAssignments(t *testing.T) {
	t.Parallel()
	for name, force := range map[string]bool{"at once": false, "by the next return": true} {
		t.Run(name, func(t *testing.T) {
			onThreeBrokers(t, 3, func(t *testing.T, p *replicated) {
				p.failOver()
				wait := p.loseKafkaInElections()
				p.startReturn(status.ReturnRequest{})
				wait()
				check(t, p.abortReturn(force))
				p.intercept(nil)
				p.awaitEnd(meta.ReturnAborted, "")
				if force {
					st, _ := p.here.Mirrors().Returns().Status(t.Context(), mirror)
					wantText(t, st.Message, "topic orders: the replicas of partition 0 to [3 1 2]")
				} else {
					p.wantOrder(p.order)
				}
				consumer := p.write("1")
				p.startReturn(status.ReturnRequest{})
				p.awaitEnd(meta.ReturnDone, "")
				p.wantContinues(consumer)
				p.wantOrder(p.order)
			})
		})
	}
}

func TestAFailedCutoverLeavesTheEpochsHereAboveKafkas(t *testing.T) {
	onThreeBrokers(t, 3, func(t *testing.T, p *replicated) {
		p.failOver()
		p.intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
			return relay.Treatment{Drop: key == kmsg.ListGroups && p.operation().FencedAt > 0}
		})
		p.startReturn(status.ReturnRequest{})
		await(t, "the cutover has begun", func() bool { return p.operation().FencedAt > 0 })
		p.holdElections(3)
		await(t, "the cutover has failed", func() bool { return p.operation().FencedAt == 0 })
		if here, atKafka := p.write("1").epoch, p.kafka.partitionOf("orders").LeaderEpoch; here < atKafka {
			t.Errorf("a new record has the epoch %d here, and would get %d at Kafka", here, atKafka)
		}
	})
}

func TestAReturnGivesUpElectionsForAnEpochThatAClientHasRaisedFar(t *testing.T) {
	onThreeBrokers(t, 3, func(t *testing.T, p *replicated) {
		p.failOver()
		wait := p.loseKafkaInElections()
		p.startReturn(status.ReturnRequest{})
		wait()
		p.here.epochEnd(50_000, 0)
		await(t, "the epoch has passed the client's", func() bool { return p.here.partitionOf("orders").LeaderEpoch > 50_000 })
		p.intercept(nil)
		wantText(t, p.awaitEnd(meta.ReturnDone, "").Notes, "more than 1000 above Kafka's")
		p.wantOrder(p.order)
	})
}

func TestElectionsKeepSomebodyElsesAssignment(t *testing.T) {
	onThreeBrokers(t, 2, func(t *testing.T, p *replicated) {
		p.failOver()
		consumer := p.write("1")
		wait := p.loseKafkaInElections()
		p.startReturn(status.ReturnRequest{})
		wait()
		p.here.stop()
		p.intercept(nil)
		moved := []types.BrokerID{3, 2}
		p.reassign(moved...)
		p.here.start()
		p.awaitEnd(meta.ReturnDone, "")
		p.wantContinues(consumer)
		p.wantOrder(moved)
	})
}

func TestAReturnContinuesIfKafkaRejectsElections(t *testing.T) {
	onThreeBrokers(t, 3, func(t *testing.T, p *replicated) {
		p.failOver()
		p.intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
			if key != kmsg.ListPartitionReassignments {
				return relay.Treatment{}
			}
			request, _ := decode()
			response := request.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
			response.ErrorCode = kerr.ClusterAuthorizationFailed.Code
			return relay.Treatment{Response: response}
		})
		p.startReturn(status.ReturnRequest{MoveClients: true})
		ret := p.awaitEnd(meta.ReturnDone, "")
		wantText(t, ret.Notes, "could not be raised")
		if ret.Topics[0].RaisesEpochs {
			t.Error("the handover has not hidden the epochs")
		}
		p.wantOrder(p.order)
	})
}

func TestNoConsumerSkipsIfKafkasEpochIsHigher(t *testing.T) {
	onThreeBrokers(t, 3, func(t *testing.T, p *replicated) {
		p.failOver()
		idle := p.write("1", "2")
		p.holdElections(15)
		wantText(t, p.preview(status.ReturnRequest{MoveClients: true}).Message, "more leader elections than this cluster")
		p.startReturn(status.ReturnRequest{MoveClients: true})
		var busy consumerPosition
		for p.operation().HandoverAt == 0 {
			busy = p.write("busy")
			time.Sleep(20 * time.Millisecond)
		}
		p.awaitEnd(meta.ReturnDone, "")
		p.wantContinues(busy)
		if got := p.kafka.epochEnd(types.NoLeaderEpoch, idle.epoch); got.LeaderEpoch < 0 || got.EndOffset != 1 {
			t.Errorf("an idle consumer gets %+v, want the failover point", got)
		}
	})
}

func TestARestoredTopicPassesItsPredecessorsEpoch(t *testing.T) {
	onThreeBrokers(t, 3, func(t *testing.T, p *replicated) {
		p.holdElections(3)
		known := p.kafka.partitionOf("orders").LeaderEpoch
		time.Sleep(time.Minute)
		at := status.TimeText(types.Millis(time.Now().UnixMilli()))
		time.Sleep(time.Minute)
		p.kafka.produce("orders", "bad")
		p.awaitMirrored("orders")
		p.startRestore(status.SourceRestoreRequest{At: at, Replace: []string{"orders"}})
		p.awaitEnd(meta.ReturnDone, "")
		epoch := p.kafka.partitionOf("orders").LeaderEpoch
		if got := p.kafka.epochEnd(epoch, known); epoch <= known || got.EndOffset != 1 {
			t.Errorf("epoch %d follows %d, and a consumer gets %+v", epoch, known, got)
		}
		p.wantOrder(p.order)
	})
}
