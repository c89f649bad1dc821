package tokafka

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

// wantUntouched requires that a rejected failover has left orders a mirror.
func (p *pair) wantUntouched() {
	p.t.Helper()
	if p.here.isWritable("orders") || !p.record().CutoverCopy("orders").IsHeld() {
		p.t.Fatalf("the rejected failover has changed orders: %+v", p.record().CutoverCopy("orders"))
	}
}

func (p *pair) wantChoice() {
	p.t.Helper()
	preview, err := p.here.Mirrors().Preview(p.t.Context(), mirror, status.PreviewRequest{Failover: true, Point: status.PointIfDefault})
	check(p.t, err)
	if !note.Has(preview.Findings, status.FindingGroupsChoice) {
		p.t.Errorf("the preview offers no choice: %q", preview.Message)
	}
	if _, err := p.here.Mirrors().Failover(p.t.Context(), mirror, nil); !errors.As(err, new(status.GroupsAheadError)) {
		p.t.Fatalf("the failover needs no choice: %v", err)
	}
	p.wantUntouched()
}

func TestAGroupGoesBackToTheCutoverWithItsOutput(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.returnWithOneBehind(func(topic string) { p.kafka.produce(topic, "newer") })
		p.silenceKafka()
		p.wantChoice()
		p.here.failOverWith(status.FailoverOrder{GroupsAhead: status.GroupsReread})
		p.here.wantRecords("orders", "a")
		p.here.wantRecords("other", "a", "newer")
		p.here.wantOffset("readers", "other", 1)
	})
}

func TestAGroupThatBeganAtKafkaGetsAPositionAtTheCutover(t *testing.T) {
	for choice, want := range map[status.GroupsAhead]int64{status.GroupsReread: 0, status.GroupsSkip: 1} {
		t.Run(string(choice), func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.returnWithOneBehind(func(topic string) {
					if topic == "orders" {
						p.kafka.produce(topic, "newer")
						p.kafka.commit("newcomers", topic, 2)
					}
				})
				p.silenceKafka()
				p.wantChoice()
				wantText(t, p.here.failOverWith(status.FailoverOrder{GroupsAhead: choice}).Message, "began at Kafka after the cutover")
				p.here.wantOffset("newcomers", "orders", want)
				p.here.wantOffset("readers", "orders", 1)
			})
		})
	}
}

func TestANewTopicKeepsItsPartOfATransactionOnlyWithAPlan(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.returnWithOneBehind(func(topic string) { p.kafka.transact(topic, "in-"+topic)(true) })
		p.kafka.createTopic("new", 1, week)
		p.kafka.transact("new", "part")(true)
		p.awaitMirrored("new")
		p.silenceKafka()
		if _, err := p.here.Mirrors().Failover(t.Context(), mirror, nil); !errors.Is(err, status.ErrPlan) {
			t.Fatalf("the failover needs no plan: %v", err)
		}
		p.wantUntouched()
		preview, err := p.here.Mirrors().Preview(t.Context(), mirror, status.PreviewRequest{Failover: true, Point: status.PointIfDefault})
		if check(t, err); !preview.PlanNeeded {
			t.Fatalf("the preview says %q", preview.Message)
		}
		wantText(t, p.here.failOverWith(status.FailoverOrder{Plan: preview.Plan}).Message, "no cutover to go back to: new.")
		p.here.wantRecords("orders", "a")
		p.here.produce("new", "next")
	})
}

func TestConsumersWaitForTheirPositionsWhileATopicGoesBack(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.returnWithOneBehind(func(topic string) { p.kafka.produce(topic, strings.Repeat("x", 300_000)) })
		p.silenceKafka()
		p.fillDisk(100_000) // the vault has no room for the newer record
		order := status.FailoverOrder{GroupsAhead: status.GroupsSkip}
		if _, err := p.here.Mirrors().FailoverOf(t.Context(), mirror, order); err == nil || !p.record().IsTakingBack("orders") {
			t.Fatalf("the failover was not interrupted: %v", err)
		}
		entries, code := p.here.Groups().Offset(t.Context(), "readers", []types.TopicPartition{{Topic: "orders"}})
		if code != errcode.CoordinatorLoadInProgress {
			t.Errorf("a consumer gets %+v, %v", entries, code)
		}
		p.fillDisk(1 << 30)
		p.here.failOverWith(order)
		p.here.wantOffset("readers", "orders", 1)
	})
}

func TestAPartlyMirroredTopicTakesNoWriteBeforeItGoesBack(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 2, week)
		p.startMirror("orders")
		p.failOver()
		p.here.produce("orders", "a")
		p.front.Intercept(func(kmsg.Key, func() (kmsg.Request, error)) relay.Treatment {
			return relay.Treatment{Drop: p.record().CutoverCopy("orders").IsHeld()}
		})
		p.startReturn(status.ReturnRequest{})
		await(t, "the cutover is saved", func() bool { return p.record().CutoverCopy("orders").IsHeld() })
		p.beginMirroring(types.TopicPartition{Topic: "orders"})
		check(t, p.abortReturn(true))
		p.awaitEnd(meta.ReturnAborted, "")
		isWritable := func() bool {
			_, rec := host.PartitionByName(p.here.Image(), types.TopicPartition{Topic: "orders", Partition: 1})
			return rec.Writable
		}
		if isWritable() {
			t.Error("the partition takes writes that the failover would delete")
		}
		p.here.failOver()
		p.here.wantRecords("orders", "a")
		if !isWritable() {
			t.Error("the failover has left the fence")
		}
	})
}

// beginMirroring changes one fenced partition as its leader does in a failback, before the others' leaders.
func (p *pair) beginMirroring(tp types.TopicPartition) {
	image := p.here.Image()
	topic, _ := image.TopicByName(tp.Topic)
	rec, _ := image.Partition(topic.ID, tp.Partition)
	next := rec.Clone()
	next.Fence, next.LeaderEpoch, next.Mirror.State, next.Mirror.WasWritable = nil, rec.LeaderEpoch+1, meta.MirrorLogAlignment, true
	put := meta.Put(image.Keys().Partition(topic.ID, tp.Partition), next.Encode())
	started := *p.record()
	started.Want = meta.WantRunning // a stopped mirror would promote the partition again
	start := meta.Put(image.Keys().Mirror(mirror), started.Encode())
	_, err := p.here.Commit(p.t.Context(), meta.Plan{Why: "test", Then: []meta.Op{start, put}})
	check(p.t, err)
}
