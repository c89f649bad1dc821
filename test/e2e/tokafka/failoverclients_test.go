package tokafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

func TestAConsumerFollowsAFailoverAfterElectionsThatTheMirrorMissed(t *testing.T) {
	onThreeBrokers(t, 3, func(t *testing.T, p *replicated) {
		check(t, p.here.Mirrors().Pause(t.Context(), mirror))
		time.Sleep(time.Second)
		p.holdElections(20)
		p.kafka.produce("orders", "tail", "tail")
		known := p.kafka.partitionOf("orders").LeaderEpoch
		p.failOver()
		p.write("1", "2", "3")
		if got := p.here.epochEnd(known, known); got.ErrorCode != kerr.UnknownLeaderEpoch.Code {
			t.Fatalf("the first request gets %+v", got)
		}
		await(t, "the standby's epoch passes the client's", func() bool { return p.here.partitionOf("orders").LeaderEpoch > known })
		current := p.write("4").epoch
		if got := p.here.epochEnd(current, known); got.ErrorCode != 0 || got.EndOffset != 1 {
			t.Errorf("a consumer that has read the tail gets %+v, want the failover point", got)
		}
		p.here.epochEnd(1<<30, current)
		if got := p.here.partitionOf("orders").LeaderEpoch; got != current {
			t.Errorf("an absurd epoch has raised the partition's from %d to %d", current, got)
		}
	})
}

func TestAPromotionAllowsForElectionsDuringAnOutage(t *testing.T) {
	t.Parallel()
	for outage, want := range map[time.Duration]types.LeaderEpoch{0: 16, 61 * time.Minute: 40} {
		t.Run(outage.String(), func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("orders", 1, week)
				p.startMirror("orders")
				time.Sleep(10 * time.Minute) // an idle partition is in contact too
				check(t, p.here.Mirrors().Pause(t.Context(), mirror))
				time.Sleep(outage)
				before := p.here.partitionOf("orders").LeaderEpoch
				p.failOver()
				if got := p.here.partitionOf("orders").LeaderEpoch - before; got != want {
					t.Errorf("the promotion adds %d, want %d", got, want)
				}
			})
		})
	}
}

func TestJavaGetsNoErrorForTheIDOfATopicThatWasNotMirrored(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("orders")
		p.failOver()
		for software, want := range map[string][2]int{"apache-kafka-java": {1, 0}, "other": {2, 1}} {
			client := p.here.connect(kgo.SoftwareNameAndVersion(software, "1"))
			for i, topics := range [][]kmsg.MetadataRequestTopic{
				{{TopicID: p.orderID()}, {TopicID: [16]byte{9}}},
				{{TopicID: [16]byte{9}}},
			} {
				resp, err := (&kmsg.MetadataRequest{Topics: topics}).RequestWith(t.Context(), client.SeedBrokers()[0])
				check(t, err)
				if len(resp.Topics) != want[i] {
					t.Errorf("%s gets %+v", software, resp.Topics)
				}
			}
		}
	})
}
