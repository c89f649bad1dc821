package tokafka

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/group/streams"
	"tidemark/internal/core/meta"
)

// joinStreams joins the group "app" with a topology that reads "orders", and leaves again.
func (b *node) joinStreams(changelog string) *kmsg.StreamsGroupHeartbeatResponse {
	return b.joinStreamsGroup("app", "orders", changelog)
}

func (b *node) joinStreamsGroup(group, input, changelog string) *kmsg.StreamsGroupHeartbeatResponse {
	none := []kmsg.TaskIDs{}
	join := &kmsg.StreamsGroupHeartbeatRequest{
		Group: group, MemberID: "member", RebalanceTimeoutMillis: 60_000, ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{
			SubtopologyID: "0", SourceTopics: []string{input}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: changelog}},
		}}},
	}
	broker := b.client.SeedBrokers()[0]
	joined, err := join.RequestWith(b.t.Context(), broker)
	check(b.t, err)
	_, err = (&kmsg.StreamsGroupHeartbeatRequest{Group: group, MemberID: "member", MemberEpoch: -1}).RequestWith(b.t.Context(), broker)
	check(b.t, err)
	return joined
}

func TestAStandbyCreatesNoChangelogAndForgetsAnOldTopology(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a")
		p.kafka.commit("app", "orders", 0)
		p.startMirror("orders")
		await(t, "the member waits for its changelog", func() bool {
			statuses := p.here.joinStreams("old").Status
			return len(statuses) > 0 && statuses[len(statuses)-1].StatusCode == int8(streams.MissingInternalTopics)
		})
		if _, exists := p.here.Image().TopicByName("old"); exists {
			t.Error("the changelog was created before the failover")
		}
		p.kafka.commit("app", "orders", 1)
		await(t, "another topology is accepted", func() bool { return p.here.joinStreams("new").ErrorCode == 0 })
		p.failOver()
		p.here.joinStreams("new")
		if _, exists := p.here.Image().TopicByName("new"); !exists {
			t.Error("the changelog was not created after the failover")
		}
		if code := p.here.joinStreams("old").ErrorCode; code != kerr.InvalidRequest.Code {
			t.Errorf("a changed topology gets %v", kerr.ErrorForCode(code))
		}
	})
}

func TestSettingsOfAStreamsGroupAreMirroredAndCarriedBack(t *testing.T) {
	const standbys = "streams.num.standby.replicas"
	app := meta.Entity{Group: "app"}
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.commit("app", "orders", 0)
		p.kafka.setGroupConfig("app", standbys, "1")
		check(t, kerr.ErrorForCode(p.kafka.joinStreams("store").ErrorCode))
		p.startMirror("orders", "store")
		await(t, "the setting is mirrored", func() bool { return p.here.Image().ConfigsOf(app)[standbys] == "1" })
		p.failOver()
		p.here.setGroupConfig("app", standbys, "2")
		p.startReturn(withChanges)
		p.awaitEnd(meta.ReturnDone, "")
		if got := p.kafka.Image().ConfigsOf(app); got[standbys] != "2" {
			t.Errorf("the group has %v at Kafka", got)
		}
	})
}

func TestAReturnWaitsUntilKafkaWouldAcceptAChangedTopology(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.commit("app", "orders", 0)
		p.kafka.joinStreams("old")
		p.startMirror("orders", "old")
		p.failOver()
		p.here.commit("app", "orders", 0)
		p.here.joinStreams("new")
		if plan := fmt.Sprintf("%+v", p.preview(withChanges)); !strings.Contains(plan, "their topology has changed") {
			t.Fatalf("the plan is %s", plan)
		}
		_, err := kadm.NewClient(p.kafka.client).DeleteGroup(t.Context(), "app")
		check(t, err)
		p.startReturn(withChanges)
		p.awaitEnd(meta.ReturnDone, "")
		check(t, kerr.ErrorForCode(p.kafka.joinStreams("new").ErrorCode))
	})
}

func TestAKafkaWithoutStreamsGroupsBlocksTheReturnOfOne(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("orders")
		p.failOver()
		p.here.commit("app", "orders", 0)
		p.here.joinStreams("store")
		respondTo(p, kmsg.StreamsGroupDescribe, func(req *kmsg.StreamsGroupDescribeRequest) kmsg.Response {
			resp := req.ResponseKind().(*kmsg.StreamsGroupDescribeResponse)
			resp.Groups = []kmsg.StreamsGroupDescribeResponseGroup{{Group: req.Groups[0], ErrorCode: kerr.UnsupportedVersion.Code}}
			return resp
		})
		wantText(t, p.preview(withChanges).Blockers, "group.protocol=classic")
	})
}

func TestAReturnOfManyStreamsGroupsSharesItsRoundTrips(t *testing.T) {
	wantSharedRoundTrips(t, func(p *pair, topics []string, watch stopwatch) {
		p.failOver()
		for _, name := range topics {
			check(p.t, kerr.ErrorForCode(p.kafka.joinStreamsGroup(name, name, topics[0]).ErrorCode))
			check(p.t, kerr.ErrorForCode(p.here.joinStreamsGroup(name, name, topics[0]).ErrorCode))
			p.here.setGroupConfig(name, "streams.num.standby.replicas", "1")
		}
		watch.time("planning", func() { p.startReturn(withChanges) })
		watch.time("return", func() { p.awaitEnd(meta.ReturnDone, "") })
		p.wantEach(topics, 1, "a")
	})
}
