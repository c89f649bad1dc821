package tokafka

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

// addTopic mirrors another topic with three replicas.
func (p *replicated) addTopic(name string, partitions int32) {
	_, err := p.kafka.admin.CreateTopic(p.t.Context(), partitions, 3, nil, name)
	check(p.t, err)
	await(p.t, "Kafka's last broker knows "+name, func() bool { return p.kafka.hasTopic(name) })
	p.awaitMirrored(name)
}

// slowReorders makes Kafka reorder one partition at a time, as it does with ZooKeeper.
func slowReorders(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
	if key == kmsg.AlterPartitionAssignments {
		request, _ := decode()
		for _, t := range request.(*kmsg.AlterPartitionAssignmentsRequest).Topics {
			time.Sleep(time.Duration(len(t.Partitions)) * 100 * time.Millisecond)
		}
	}
	return relay.Treatment{}
}

func TestThePauseDoesNotGrowWithThePartitions(t *testing.T) {
	t.Parallel()
	for _, partitions := range []int32{1, 40} {
		t.Run(fmt.Sprint(partitions), func(t *testing.T) {
			onThreeBrokers(t, 3, func(t *testing.T, p *replicated) {
				p.addTopic("many", partitions)
				p.failOver()
				var records []*kgo.Record
				for n := range partitions {
					records = append(records, &kgo.Record{Topic: "many", Partition: n})
				}
				check(t, p.here.client.ProduceSync(t.Context(), records...).FirstErr())
				consumer := p.write("1")
				var mu sync.Mutex
				inPause := map[string]int{}
				p.intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
					if ret := p.operation(); ret.FencedAt > 0 && ret.OpenedAt == 0 {
						mu.Lock()
						inPause[key.Name()]++
						mu.Unlock()
					}
					return slowReorders(key, decode)
				})
				p.startReturn(status.ReturnRequest{MoveClients: true})
				ret := p.awaitEnd(meta.ReturnDone, "")
				mu.Lock()
				defer mu.Unlock()
				pause := time.Duration(ret.OpenedAt-ret.FencedAt) * time.Millisecond
				t.Logf("writes were paused for %s, with the requests %v", pause, inPause)
				hasElections := inPause["ElectLeaders"]+inPause["AlterPartitionAssignments"] > 0
				if partitions == 1 && (!hasElections || pause > 5*time.Second) {
					t.Error("quick elections have not preceded the clients' move")
				}
				if partitions > 1 && (hasElections || pause > 15*roundTrip) {
					t.Error("the pause has work that could precede or follow it")
				}
				p.wantContinues(consumer)
				p.wantOrder(p.order)
			})
		})
	}
}

// shownEpoch returns the leader epoch of orders that an application gets.
func (b *node) shownEpoch() types.LeaderEpoch {
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}}).RequestWith(b.t.Context(), b.client)
	check(b.t, err)
	return types.LeaderEpoch(resp.Topics[0].Partitions[0].LeaderEpoch)
}

func TestNoClientKnowsAHigherEpochThanKafkaHasWhenItMoves(t *testing.T) {
	t.Parallel()
	for name, electsInPause := range map[string]bool{"as planned": false, "after an election here": true} {
		t.Run(name, func(t *testing.T) {
			onThreeBrokers(t, 3, func(t *testing.T, p *replicated) {
				p.failOver()
				p.write("1")
				p.startReturn(status.ReturnRequest{MoveClients: true})
				var known types.LeaderEpoch
				await(t, "Kafka is the primary", func() bool {
					if electsInPause && p.operation().ReleasedAt > 0 { // the last elections before the fence are over
						electsInPause = false
						p.here.epochEnd(known+1, 0)
					}
					known = max(known, p.here.shownEpoch())
					return p.operation().Committed()
				})
				if atKafka := p.kafka.partitionOf("orders").LeaderEpoch; atKafka < known {
					t.Errorf("a client knows epoch %d, and would ignore Kafka's %d", known, atKafka)
				}
				p.awaitEnd(meta.ReturnDone, "")
				p.wantOrder(p.order)
			})
		})
	}
}

func TestTheLastElectionsSurviveARestart(t *testing.T) {
	onThreeBrokers(t, 3, func(t *testing.T, p *replicated) {
		p.failOver()
		consumer := p.write("1")
		var isLost atomic.Bool
		p.intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
			if key == kmsg.ElectLeaders && p.operation().Committed() {
				isLost.Store(true)
			}
			return relay.Treatment{Drop: isLost.Load()}
		})
		p.startReturn(status.ReturnRequest{})
		await(t, "the last elections have begun", isLost.Load)
		p.here.stop()
		p.intercept(nil)
		p.here.start()
		p.awaitEnd(meta.ReturnDone, "")
		p.wantContinues(consumer)
		p.wantOrder(p.order)
	})
}

func TestElectionsThatKeepFailingAfterTheMoveDoNotKeepTheStandbyFromMirroring(t *testing.T) {
	onThreeBrokers(t, 3, func(t *testing.T, p *replicated) {
		p.failOver()
		p.intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
			if key != kmsg.AlterPartitionAssignments || !p.operation().Committed() {
				return relay.Treatment{}
			}
			request, _ := decode()
			response := request.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
			response.ErrorCode = kerr.UnknownServerError.Code
			return relay.Treatment{Response: response}
		})
		p.startReturn(status.ReturnRequest{})
		notes := p.awaitEnd(meta.ReturnDone, "").Notes
		wantText(t, notes, "topic orders: the replicas of partition 0 to [3 1 2]")
		wantText(t, notes, "could not be raised above this cluster's in orders")
	})
}

// rejectReorders has the controller reject one topic's reorders, and make the others.
func (p *replicated) rejectReorders(topic string) {
	p.intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
		if key != kmsg.AlterPartitionAssignments {
			return relay.Treatment{}
		}
		decoded, _ := decode()
		request := decoded.(*kmsg.AlterPartitionAssignmentsRequest)
		for i, t := range request.Topics {
			if t.Topic == topic {
				others := *request
				others.Topics = slices.Delete(slices.Clone(request.Topics), i, i+1)
				if _, err := others.RequestWith(p.t.Context(), p.kafka.client); err != nil {
					return relay.Treatment{Drop: true}
				}
				response := request.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
				response.Topics = []kmsg.AlterPartitionAssignmentsResponseTopic{{
					Topic:      topic,
					Partitions: []kmsg.AlterPartitionAssignmentsResponseTopicPartition{{ErrorCode: kerr.InvalidReplicaAssignment.Code}},
				}}
				return relay.Treatment{Response: response}
			}
		}
		return relay.Treatment{}
	})
}

func TestARejectedReorderHidesTheEpochsOfItsTopicOnly(t *testing.T) {
	onThreeBrokers(t, 3, func(t *testing.T, p *replicated) {
		p.addTopic("cordoned", 1)
		p.failOver()
		consumer := p.write("1")
		p.rejectReorders("cordoned")
		p.startReturn(status.ReturnRequest{MoveClients: true})
		ret := p.awaitEnd(meta.ReturnDone, "")
		wantText(t, ret.Notes, "could not be raised for cordoned,")
		if ret.Topic("cordoned").RaisesEpochs || !ret.Topic("orders").RaisesEpochs {
			t.Errorf("the topics are %+v", ret.Topics)
		}
		p.wantContinues(consumer)
		p.wantOrder(p.order)
	})
}

func TestACutoverThatCannotFitItsTimeoutDoesNotBegin(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		slow   []kmsg.Key
		groups int
		reason string
	}{
		"slow rounds":  {[]kmsg.Key{kmsg.ListOffsets}, 0, "a round of the copy takes"},
		"slow commits": {[]kmsg.Key{kmsg.Produce, kmsg.OffsetCommit}, 10, "for the groups' offsets"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				topic := p.mirrorTopics(1)[0]
				p.failOver()
				p.here.produce(topic, "b")
				for i := range c.groups {
					p.here.commit(fmt.Sprint(i), topic, 1)
				}
				p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
					if slices.Contains(c.slow, key) {
						time.Sleep(800 * time.Millisecond)
					}
					return relay.Treatment{}
				})
				p.startReturn(status.ReturnRequest{TimeoutMs: 5000})
				await(t, "the status says why it waits", func() bool {
					if p.operation().FencedAt > 0 {
						t.Fatal("the cutover has begun")
					}
					st, _ := p.here.Mirrors().Returns().Status(t.Context(), mirror)
					return strings.Contains(st.Waiting, c.reason) && strings.Contains(st.Waiting, "--timeout")
				})
				p.startReturn(status.ReturnRequest{TimeoutMs: 30_000})
				p.awaitEnd(meta.ReturnDone, "")
			})
		})
	}
}
