package tokafka

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

// A heartbeat keeps a membership alive, and reports whether the member still has its partitions.
type heartbeat func(context.Context) bool

func (b *node) joinClassic(group string) heartbeat {
	join := &kmsg.JoinGroupRequest{
		Group: group, SessionTimeoutMillis: 45_000, RebalanceTimeoutMillis: 60_000, ProtocolType: "consumer",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
	}
	joined, err := join.RequestWith(b.t.Context(), b.client)
	check(b.t, err)
	join.MemberID = joined.MemberID
	joined, err = join.RequestWith(b.t.Context(), b.client)
	check(b.t, err)
	sync := &kmsg.SyncGroupRequest{Group: group, MemberID: joined.MemberID, Generation: joined.Generation}
	synced, err := sync.RequestWith(b.t.Context(), b.client)
	check(b.t, err)
	check(b.t, kerr.ErrorForCode(synced.ErrorCode))
	return func(ctx context.Context) bool {
		beat := &kmsg.HeartbeatRequest{Group: group, MemberID: joined.MemberID, Generation: joined.Generation}
		resp, err := beat.RequestWith(ctx, b.client)
		if err == nil && resp.ErrorCode == 0 {
			return true
		}
		_, _ = join.RequestWith(ctx, b.client) // the handover rejects it, and ends the membership
		return false
	}
}

func (b *node) joinConsumer(group string) heartbeat {
	beat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	beat.Group = group
	beat.MemberID = "member"
	beat.RebalanceTimeoutMillis = 60_000
	beat.SubscribedTopicNames = []string{"orders"}
	beat.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	resp, err := beat.RequestWith(b.t.Context(), b.client)
	check(b.t, err)
	check(b.t, kerr.ErrorForCode(resp.ErrorCode))
	beat.MemberID = *resp.MemberID
	beat.MemberEpoch = resp.MemberEpoch
	return func(ctx context.Context) bool {
		resp, err := beat.RequestWith(ctx, b.client)
		return err == nil && resp.ErrorCode == 0
	}
}

// keepUp sends heartbeats until the member is released or its context ends, and then reports the time.
func keepUp(ctx context.Context, beat heartbeat) <-chan time.Time {
	ended := make(chan time.Time, 1)
	go func() {
		for ctx.Err() == nil && beat(ctx) {
			time.Sleep(time.Second)
		}
		ended <- time.Now()
	}()
	return ended
}

func TestGroupsKeepReadingWhileAHandoverWaitsForAStoppedMember(t *testing.T) {
	t.Parallel()
	protocols := map[string]func(*node, string) heartbeat{
		"classic": (*node).joinClassic, "consumer": (*node).joinConsumer,
	}
	for name, join := range protocols {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("orders", 1, week)
				p.kafka.produce("orders", "a")
				p.startMirror("orders")
				p.failOver()
				for _, group := range []string{"healthy", "stopped", "stopped-later"} {
					p.here.commit(group, "orders", 1)
				}
				released := keepUp(t.Context(), join(p.here, "healthy"))
				running, stop := context.WithTimeout(t.Context(), 10*time.Second)
				defer stop()
				keepUp(running, join(p.here, "stopped-later"))
				join(p.here, "stopped")
				p.startReturn(status.ReturnRequest{MoveClients: true})
				p.awaitEnd(meta.ReturnDone, "")
				openedAt := time.UnixMilli(int64(p.operation().OpenedAt))
				if pause := openedAt.Sub(<-released); pause > 5*time.Second {
					t.Errorf("the healthy group had no partitions for %s", pause)
				}
			})
		})
	}
}

// Each session ends 45 seconds after its member has stopped, so together they outlast the cutover's time limit.
func TestHandoverOutlastsMembersThatStopOneAfterAnother(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a")
		p.startMirror("orders")
		p.failOver()
		for group, stopsAfter := range map[string]time.Duration{"a": 0, "b": 20 * time.Second, "c": 40 * time.Second} {
			p.here.commit(group, "orders", 1)
			running, stop := context.WithTimeout(t.Context(), stopsAfter)
			defer stop()
			keepUp(running, p.here.joinClassic(group))
		}
		p.startReturn(status.ReturnRequest{MoveClients: true})
		p.awaitEnd(meta.ReturnDone, "")
	})
}

// A Streams thread can be committing when its consumer's background thread learns of the release.
func TestAReleasedMembersTransactionalCommitDoesNotFollowItToKafka(t *testing.T) {
	onThreeSlowNodes(t, kafkaAddress, func(p *pair) {
		p.here.commit("app", "orders", 1)
		keepUp(p.t.Context(), p.here.joinConsumer("app"))
		commit := func(when string) {
			req := &kmsg.TxnOffsetCommitRequest{
				TransactionalID: "app-1", Group: "app", MemberID: "member", Generation: 1,
				Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "orders", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{}}}},
			}
			resp, err := req.RequestWith(p.t.Context(), p.here.client.SeedBrokers()[0])
			check(p.t, err)
			if code := resp.Topics[0].Partitions[0].ErrorCode; code != kerr.UnknownMemberID.Code {
				p.t.Errorf("%s, the commit gets %v", when, kerr.ErrorForCode(code))
			}
		}
		p.startReturn(status.ReturnRequest{MoveClients: true})
		p.awaitFence()
		commit("at the fence")
		p.awaitEnd(meta.ReturnDone, "")
		commit("after the cutover")
	})
}

// Kafka has one replica, so no election can raise its epochs, and a consumer that keeps its position would reset it there.
func TestAHandoverWaitsForAPausedJavaMemberUnlessItsGroupMoves(t *testing.T) {
	t.Parallel()
	for name, moves := range map[string]bool{"it moves": true, "it never commits": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.stayWithOrders(nil)
				if moves {
					p.here.commit("app", "orders", 1)
				}
				java := *p.here
				java.client = p.here.connect(kgo.ClientID("paused"), kgo.SoftwareNameAndVersion("apache-kafka-java", "4.1.0"),
					kgo.ConnIdleTimeout(10*time.Minute))
				fetch := &kmsg.FetchRequest{ReplicaID: -1, SessionEpoch: -1, Topics: []kmsg.FetchRequestTopic{{
					Topic: "orders", TopicID: p.orderID(), Partitions: []kmsg.FetchRequestTopicPartition{{}},
				}}}
				_, err := fetch.RequestWith(t.Context(), java.client.SeedBrokers()[0])
				check(t, err)
				keepUp(t.Context(), java.joinClassic("app"))
				p.startReturn(status.ReturnRequest{MoveClients: true})
				if moves {
					p.awaitEnd(meta.ReturnDone, "")
					return
				}
				wantText(t, []string{p.awaitEnd(meta.ReturnVerifying, meta.HaltTimeout).Halted}, "or be restarted or stopped: paused")
			})
		})
	}
}
