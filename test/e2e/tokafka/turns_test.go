package tokafka

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

// hugeRecords take 36 seconds to copy while slowHuge is in force, because each is a request. They all fit into the
// network's buffer, because virtual time would stand still while a client waits to write.
const (
	hugeRecords = 60
	hugeDelay   = 600 * time.Millisecond
)

var smallBatches = map[string]string{"max.message.bytes": "600"}

// fill writes hugeRecords to each partition of huge, which sorts before the other topics.
func (b *node) fill(partitions int32) {
	var records []*kgo.Record
	for n := range partitions * hugeRecords {
		records = append(records, &kgo.Record{Topic: "huge", Partition: n % partitions, Value: fmt.Appendf(nil, "%0300d", n)})
	}
	producer, err := kgo.NewClient(append(b.client.Opts(), kgo.ProducerBatchMaxBytes(512))...)
	check(b.t, err)
	defer producer.Close()
	check(b.t, producer.ProduceSync(b.t.Context(), records...).FirstErr())
}

// slowHuge delays each write to a topic whose name ends with huge, and drops the other writes while fails says so.
func slowHuge(kafka *node, fails func() bool) relay.Interceptor {
	return func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
		if key != kmsg.Produce {
			return relay.Treatment{}
		}
		request, err := decode()
		if err != nil {
			return relay.Treatment{Drop: true}
		}
		written := request.(*kmsg.ProduceRequest).Topics[0]
		if t, found := kafka.Image().Topic(written.TopicID); found {
			written.Topic = t.Record.Name
		}
		if strings.HasSuffix(written.Topic, "huge") {
			time.Sleep(hugeDelay)
			return relay.Treatment{}
		}
		return relay.Treatment{Drop: fails != nil && fails()}
	}
}

// stayWithHuge fails over, and writes a large backlog to huge and one record to orders.
func (p *pair) stayWithHuge(partitions int32) {
	p.kafka.createTopic("huge", partitions, smallBatches)
	p.kafka.createTopic("orders", 1, week)
	p.kafka.produce("orders", "0")
	p.startMirror("orders", "huge")
	p.failOver()
	p.here.fill(partitions)
	p.here.produce("orders", "1")
}

// wantAhead requires that Kafka soon has a topic's offsets up to an end, while huge is still being copied.
func (p *pair) wantAhead(topic string, end int64, huge string) {
	p.t.Helper()
	await(p.t, topic+" is copied", func() bool {
		_, got := p.kafka.bounds(topic)
		return got >= end
	})
	if _, copied := p.kafka.bounds(huge); copied >= hugeRecords {
		p.t.Fatalf("offset %d of %s has waited for all of %s", end-1, topic, huge)
	}
}

func (p *pair) awaitHugeBegun() {
	await(p.t, "the copy has begun", func() bool {
		_, end := p.kafka.bounds("huge")
		return end > 0
	})
}

func (p *pair) wantAllCopied(orders ...string) {
	p.t.Helper()
	p.awaitEnd(meta.ReturnDone, "")
	p.kafka.wantRecords("orders", orders...)
	if got := len(p.kafka.records("huge")); got != hugeRecords {
		p.t.Errorf("Kafka has %d records of huge", got)
	}
}

func TestHugePartitionsTakeTurnsWithTheOthers(t *testing.T) {
	t.Parallel()
	for name, renumber := range map[string][]string{"with equal offsets": nil, "renumbered": {"huge"}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.stayWithHuge(fewTopics)
				p.front.Intercept(slowHuge(p.kafka, nil))
				p.startReturn(status.ReturnRequest{Renumber: renumber})
				p.wantAhead("orders", 2, "huge")
				p.here.produce("orders", "2")
				p.wantAhead("orders", 3, "huge")
				p.endFaults()
				p.wantAllCopied("0", "1", "2")
			})
		})
	}
}

func TestAFailedPartitionIsRetriedWhileTheOthersContinue(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithHuge(1)
		var writes atomic.Int32
		p.front.Intercept(slowHuge(p.kafka, func() bool { return writes.Add(1) <= 5 }))
		p.startReturn(status.ReturnRequest{})
		p.wantAhead("orders", 2, "huge")
		p.endFaults()
		p.wantAllCopied("0", "1")
	})
}

func TestPartitionsFollowDuringALongRound(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("huge", 1, smallBatches)
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("huge", "orders")
		p.failOver()
		p.startReturn(status.ReturnRequest{CopyOnly: true})
		await(t, "the rounds have begun", func() bool { return p.operation().Phase == meta.ReturnVerifying })
		p.front.Intercept(slowHuge(p.kafka, nil))
		p.here.fill(1)
		await(t, "the long round has begun", func() bool {
			_, end := p.kafka.bounds("huge")
			return end > hugeRecords/4
		})
		p.here.produce("orders", "0")
		p.wantAhead("orders", 1, "huge")
	})
}

func TestAPartitionContinuesAtKafkasNewLeader(t *testing.T) {
	onThreeBrokers(t, 3, func(t *testing.T, p *replicated) {
		_, err := p.kafka.admin.CreateTopic(t.Context(), 1, 3, map[string]*string{"max.message.bytes": new("600")}, "huge")
		check(t, err)
		p.awaitMirrored("huge")
		p.failOver()
		p.here.fill(1)
		p.intercept(slowHuge(p.kafka, nil))
		p.startReturn(status.ReturnRequest{})
		p.awaitHugeBegun()
		p.reassign(1, 2, 3)
		p.here.produce("orders", "1")
		p.wantAhead("orders", 2, "huge")
		p.intercept(nil)
		p.wantAllCopied("0", "1")
	})
}

func TestAPartitionContinuesAtItsNewLeaderHere(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.stayWithHuge(1)
		p.front.Intercept(slowHuge(p.kafka, nil))
		p.startReturn(status.ReturnRequest{})
		p.awaitHugeBegun()
		was := p.here.partitionOf("orders")
		others := []int32{int32(was.Leader)%3 + 1, int32(was.Leader+1)%3 + 1, int32(was.Leader)}
		var move kadm.AlterPartitionAssignmentsReq
		move.Assign("orders", 0, others)
		_, err := p.here.admin.AlterPartitionAssignments(t.Context(), move)
		check(t, err)
		await(t, "the leader has changed", func() bool {
			_, err = p.here.admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{"orders": {0: {}}})
			return err == nil && p.here.partitionOf("orders").Leader == types.BrokerID(others[0])
		})
		p.here.produce("orders", "2")
		p.wantAhead("orders", 3, "huge")
		p.endFaults()
		p.wantAllCopied("0", "1", "2")
	})
}

func TestOtherTopicsAreCopiedWhileOneHasPlaceholders(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithBusyKeys(map[string]string{"max.compaction.lag.ms": "1000"})
		p.here.createTopic("orders", 1, week)
		p.here.produce("orders", "0")
		p.startReturn(status.ReturnRequest{Rebuild: []string{"state"}})
		await(t, "the placeholders are written", func() bool { return p.operation().Fillers != "" })
		p.here.produce("orders", "1")
		await(t, "the new record is copied", func() bool {
			_, end := p.kafka.bounds("orders")
			return end == 2
		})
		if step := p.operation().Fillers; step != "written" {
			t.Errorf("orders has waited until the placeholders were %s", step)
		}
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "0", "1")
	})
}

func TestASpoiledPartitionHaltsTheStepsWithPlaceholders(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithBusyKeys(map[string]string{"max.compaction.lag.ms": "1000"})
		p.here.createTopic("orders", 1, week)
		p.startReturn(status.ReturnRequest{Rebuild: []string{"state"}})
		await(t, "the placeholders are written", func() bool { return p.operation().Fillers != "" })
		p.kafka.produce("orders", "foreign")
		if step := p.awaitEnd(meta.ReturnCopying, meta.HaltInterference).Fillers; step != "written" {
			t.Errorf("the partition has been resumed until the placeholders were %s", step)
		}
	})
}

func TestARestoreRetriesAPartitionWhileTheOthersContinue(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("huge", 1, smallBatches)
		p.kafka.createTopic("orders", 1, week)
		p.kafka.fill(1)
		p.kafka.produce("orders", "0")
		p.startMirror("huge", "orders")
		at := p.spoil([]string{"orders"})
		var writes atomic.Int32
		p.front.Intercept(slowHuge(p.kafka, func() bool { return writes.Add(1) <= 5 }))
		p.startRestore(status.SourceRestoreRequest{At: at, Topics: []string{"huge", "orders"}, Prefix: "old."})
		p.wantAhead("old.orders", 1, "old.huge")
		p.endFaults()
		p.awaitEnd(meta.ReturnDone, "")
	})
}
