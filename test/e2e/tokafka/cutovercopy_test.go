package tokafka

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
	"tidemark/test/fixture/relay"
)

const cutoverDir = "/data/history/cutover/mirror-" + mirror

var (
	everyMode = status.ReturnRequest{
		Append: []string{"appended"}, Rebuild: []string{"rebuilt"}, Renumber: []string{"renumbered"}, NoDeliver: true,
	}
	everyTopic = []string{"appended", "continued", "created", "rebuilt", "renumbered"}
)

// stayWithEveryMode adds a topic to stayWithAllModes whose offsets change, and a share group.
func (p *pair) stayWithEveryMode() {
	p.stayWithAllModes()
	p.here.createTopic("renumbered", 1, week)
	p.here.transact("renumbered", "a")(true)
	p.here.produce("renumbered", "c", "d")
	p.here.commit("readers", "renumbered", 3)
	request := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	request.GroupID = "workers"
	for _, topic := range everyTopic {
		request.Topics = append(request.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{
			Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 3}},
		})
	}
	_, err := request.RequestWith(p.t.Context(), p.here.client)
	check(p.t, err)
}

// shareStart returns a share group's start offset on partition 0, or -1.
func (b *node) shareStart(group, topic string) int64 {
	request := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	request.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{
		GroupID: group, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: topic, Partitions: []int32{0}}},
	}}
	response, err := request.RequestWith(b.t.Context(), b.client)
	check(b.t, err)
	for _, t := range response.Groups[0].Topics {
		return t.Partitions[0].StartOffset
	}
	return -1
}

// wantCutover requires the records, offsets and positions of stayWithEveryMode, in topics that take writes.
func (b *node) wantCutover(topics ...string) {
	b.t.Helper()
	for _, topic := range topics {
		await(b.t, topic+" ends at offset 4", func() bool {
			_, end := b.bounds(topic)
			return end == 4 && b.isWritable(topic)
		})
		if topic == "renumbered" {
			b.wantRecords(topic, "a", "c", "d")
		} else {
			b.wantRecords(topic, "a", "b", "c", "d")
		}
		await(b.t, "the readers are at offset 3 of "+topic, func() bool { return b.committed("readers", topic) == 3 })
		if start := b.shareStart("workers", topic); start != 3 {
			b.t.Errorf("the share group starts at %d in %s", start, topic)
		}
	}
}

// silenceKafka drops every request, until endFaults.
func (p *pair) silenceKafka() {
	p.front.Intercept(func(kmsg.Key, func() (kmsg.Request, error)) relay.Treatment { return relay.Treatment{Drop: true} })
}

func (b *node) failOver(topics ...string) status.Status {
	b.t.Helper()
	return b.failOverWith(status.FailoverOrder{Topics: topics})
}

func (b *node) failOverWith(order status.FailoverOrder) status.Status {
	b.t.Helper()
	st, err := b.Mirrors().FailoverOf(b.t.Context(), mirror, order)
	check(b.t, err)
	for _, n := range st.Findings {
		if n.Severity == note.Blocker || n.Code == "cutover-unavailable" {
			b.t.Errorf("the failover says: %+v", n)
		}
	}
	return st
}

func (b *node) cutoverFiles() (names []string) {
	names, _ = b.disk.List(cutoverDir) // the directory may not exist
	return names
}

// loseCutoverCopies leaves the returned records only in the vault.
func (p *pair) loseCutoverCopies() { check(p.t, p.here.disk.RemoveAll(cutoverDir)) }

func (p *pair) returnWithoutCopyingBack(r status.ReturnRequest) {
	p.starveMirror(func(types.TopicPartition) bool { return true })
	p.startReturn(r)
	p.awaitEnd(meta.ReturnDone, "")
	time.Sleep(20 * time.Second)
}

func TestAFailoverHasTheCutoverWheneverKafkaIsLost(t *testing.T) {
	losses := map[string]func(p *pair){
		"after the return": func(p *pair) { p.returnWithoutCopyingBack(everyMode) },
		"after a truncation": func(p *pair) {
			p.front.Intercept(func(kmsg.Key, func() (kmsg.Request, error)) relay.Treatment {
				return relay.Treatment{Drop: p.entry(log.CauseTimeline) != nil}
			})
			p.startReturn(everyMode)
			await(p.t, "a log is truncated", func() bool { return p.entry(log.CauseTimeline) != nil })
		},
	}
	for _, phase := range []meta.ReturnPhase{meta.ReturnRestoring, meta.ReturnMirroring} {
		losses["in "+string(phase)] = func(p *pair) {
			wait := p.loseKafkaIn(phase)
			p.startReturn(everyMode)
			wait()
		}
	}
	for name, lose := range losses {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.stayWithEveryMode()
				lose(p)
				p.kafka.produce("continued", "newer")
				p.silenceKafka()
				p.here.failOver()
				p.here.wantCutover(everyTopic...)
				p.here.failOver()
				p.restartStandby()
				p.here.wantCutover(everyTopic...)
				p.wantSecondReturn()
			})
		})
	}
}

// wantSecondReturn returns the topics again. Kafka must get each record once, and keep the one that only it has.
func (p *pair) wantSecondReturn() {
	p.t.Helper()
	p.feedMirror()
	for _, topic := range everyTopic {
		p.here.produce(topic, "e")
	}
	request := status.ReturnRequest{Renumber: everyMode.Renumber}
	for _, t := range p.preview(request).Topics {
		if tail := map[string]int64{"continued": 1}[t.Topic]; t.TailRecords != tail || t.Records != 1 && tail == 0 {
			p.t.Errorf("%s has a tail of %d records, and %d to copy", t.Topic, t.TailRecords, t.Records)
		}
	}
	p.returnAsRecommended(request)
	for topic, want := range map[string][]string{
		"appended": {"a", "b", "c", "d", "e", "tail"}, "continued": {"a", "b", "c", "d", "e", "newer"},
		"created": {"a", "b", "c", "d", "e"}, "rebuilt": {"a", "b", "c", "d", "e"}, "renumbered": {"a", "c", "d", "e"},
	} {
		got := p.kafka.records(topic)
		if topic == "rebuilt" { // a return after an aborted one delivers that one's tail
			got = slices.DeleteFunc(got, func(value string) bool { return value == "tail" })
		}
		if topic == "appended" && len(got) > len(want) && got[len(got)-1] == "tail" { // likewise
			got = got[:len(got)-1]
		}
		if !slices.Equal(slices.Sorted(slices.Values(got)), want) {
			p.t.Errorf("Kafka has %q in %s", got, topic)
		}
	}
	p.awaitMirrored(everyTopic...)
	await(p.t, "the copies are given up", func() bool { return len(p.record().CutoverCopies)+len(p.here.cutoverFiles()) == 0 })
}

// forgetBrokers replaces the node's client, which would keep dialing a coordinator that has stopped.
func (b *node) forgetBrokers() {
	client, err := kgo.NewClient(b.client.Opts()...)
	check(b.t, err)
	b.t.Cleanup(client.Close)
	b.client, b.admin = client, kadm.NewClient(client)
}

func TestThreeNodesHaveTheCutoverWithOneDown(t *testing.T) {
	for _, down := range []int{0, 2} { // the first is the controller
		t.Run(fmt.Sprint("node ", down+1), func(t *testing.T) {
			inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
				p.here.replicas = 3
				p.stayWithEveryMode()
				p.returnWithoutCopyingBack(everyMode)
				p.kafka.produce("continued", "newer")
				p.silenceKafka()
				nodes := append([]*node{p.here}, p.others...)
				nodes[down].stop()
				survivor := nodes[(down+1)%3]
				survivor.failOver()
				survivor.forgetBrokers()
				survivor.wantCutover(everyTopic...)
				nodes[down].start()
				for _, topic := range everyTopic {
					await(t, "the third node has "+topic, func() bool {
						id, _ := survivor.Image().TopicByName(topic)
						rec, _ := survivor.Image().Partition(id.ID, 0)
						_, end := nodes[down].bounds(topic)
						return len(rec.ISR) == 3 && end == 4
					})
				}
				survivor.stop()
				nodes[down].forgetBrokers()
				nodes[down].wantCutover(everyTopic...)
				survivor.start()
				p.here.forgetBrokers()
				p.wantSecondReturn()
			})
		})
	}
}

// starveMirror fails the fetches of some partitions while they are mirrored, until feedMirror.
func (p *pair) starveMirror(isStarved func(types.TopicPartition) bool) {
	here := p.here.Broker
	p.starve(func(tp types.TopicPartition) bool {
		_, rec := host.PartitionByName(here.Image(), tp)
		return isStarved(tp) && rec != nil && rec.IsMirror() && rec.Mirror.State == meta.MirrorMirroring
	})
}

// starve makes every fetch of some partitions fail at Kafka, until feedMirror.
func (p *pair) starve(isStarved func(types.TopicPartition) bool) {
	p.changeFetches(func(tp types.TopicPartition, fetched *kmsg.FetchResponseTopicPartition) {
		if isStarved(tp) {
			fetched.ErrorCode, fetched.RecordBatches = kerr.KafkaStorageError.Code, nil
		}
	})
}

// changeFetches edits Kafka's responses, until feedMirror.
func (p *pair) changeFetches(change func(types.TopicPartition, *kmsg.FetchResponseTopicPartition)) {
	kafka := p.kafka.Broker
	var version atomic.Int32
	p.front.Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
		if request, err := decode(); key == kmsg.Fetch && err == nil {
			version.Store(int32(request.GetVersion()))
		}
		return relay.Treatment{}
	})
	p.front.Lie(wire.Key(kmsg.Fetch), func(body []byte) []byte {
		const header = 1 // no tagged fields
		response := kmsg.FetchResponse{Version: int16(version.Load())}
		if response.ReadFrom(body[header:]) != nil {
			return body
		}
		for _, t := range response.Topics {
			topic, exists := kafka.Image().Topic(t.TopicID)
			if exists {
				t.Topic = topic.Record.Name
			}
			for i := range t.Partitions {
				change(types.TopicPartition{Topic: t.Topic, Partition: t.Partitions[i].Partition}, &t.Partitions[i])
			}
		}
		return response.AppendTo(slices.Clone(body[:header]))
	})
}

func (p *pair) feedMirror() {
	p.front.Lie(wire.Key(kmsg.Fetch), nil)
	p.endFaults()
}

// returnWithOneBehind ends a return after which the mirror copies everything but partition 1 of orders. Kafka then accepts
// a record in orders and in other, and the readers commit it.
func (p *pair) returnWithOneBehind(writeNewer func(topic string)) {
	for _, topic := range []string{"orders", "other"} {
		p.kafka.createTopic(topic, 2, week)
	}
	p.startMirror("orders", "other")
	p.failOver()
	for _, topic := range []string{"orders", "other"} {
		p.here.produce(topic, "a")
		p.here.commit("readers", topic, 1)
	}
	check(p.t, p.here.client.ProduceSync(p.t.Context(), &kgo.Record{Topic: "orders", Partition: 1}).FirstErr())
	p.starveMirror(func(tp types.TopicPartition) bool { return tp == types.TopicPartition{Topic: "orders", Partition: 1} })
	p.returnAsRecommended(status.ReturnRequest{})
	for _, topic := range []string{"orders", "other"} {
		writeNewer(topic)
		_, end := p.kafka.bounds(topic)
		p.kafka.commit("readers", topic, end)
	}
	p.awaitMirrored("orders", "other")
	time.Sleep(time.Minute)
}

func (p *pair) wantOwed(topics ...string) {
	p.t.Helper()
	var owed []string
	await(p.t, "the ledger has the newer records", func() bool {
		owed = nil
		for e := range p.here.Image().Ledger() {
			if e.Record.State == meta.LedgerOwed {
				owed = append(owed, e.Record.Topic)
			}
		}
		return slices.Equal(slices.Sorted(slices.Values(owed)), topics)
	})
}

func TestOnlyATopicThatIsBehindGoesBackToTheCutover(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.returnWithOneBehind(func(topic string) { p.kafka.produce(topic, "newer") })
		p.silenceKafka()
		await(t, "the status names the topic", func() bool { return strings.Contains(p.causes(), "has not copied orders back") })
		request := status.PreviewRequest{Failover: true, Point: status.PointIfDefault}
		preview, err := p.here.Mirrors().Preview(t.Context(), mirror, request)
		check(t, err)
		wantText(t, preview.Message, "would be restored as they were at the cutover: orders.")

		st := p.here.failOverWith(status.FailoverOrder{GroupsAhead: status.GroupsSkip})
		wantText(t, st.Message, "Up to 1 record that Kafka accepted after the cutover")
		p.here.wantRecords("orders", "a")
		p.here.wantOffset("readers", "orders", 1)
		p.here.wantRecords("other", "a", "newer")
		p.here.wantOffset("readers", "other", 2)
		p.wantOwed("orders")

		p.feedMirror()
		p.here.produce("orders", "b")
		p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}})
		p.kafka.wantRecords("orders", "a", "b", "newer")
		p.wantOwed()
	})
}

func TestATopicThatGoesBackToTheCutoverKeepsItsNewPartitions(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.returnWithOneBehind(func(topic string) { p.kafka.produce(topic, "newer") })
		added := p.kafka.addPartition("orders")
		await(t, "the partition is mirrored", func() bool {
			topic, _ := p.here.Image().TopicByName("orders")
			return topic.Record.Partitions > added
		})
		p.silenceKafka()
		p.here.failOverWith(status.FailoverOrder{GroupsAhead: status.GroupsSkip})
		if topic, _ := p.here.Image().TopicByName("orders"); topic.Record.Partitions != added+1 {
			t.Fatalf("the topic has %d partitions", topic.Record.Partitions)
		}

		p.feedMirror()
		p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}})
		p.wantOwed("orders", "orders") // only a replay compares keys across partitions
	})
}

func TestTopicsWithTransactionsGoBackToTheCutoverTogether(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.returnWithOneBehind(func(topic string) { p.kafka.transact(topic, "in-"+topic)(true) })
		p.silenceKafka()
		p.here.failOver()
		for _, topic := range []string{"orders", "other"} {
			if _, end := p.here.bounds(topic); end != 1 {
				t.Errorf("%s ends at %d", topic, end)
			}
			p.here.wantOffset("readers", topic, 1)
			p.here.produce(topic, "b")
			p.here.wantRecords(topic, "a", "b")
		}
		p.wantOwed("orders", "other")
	})
}

func TestAFailoverRaisesPositionsThatAreNotMirroredYet(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithAllModes()
		p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
			return relay.Treatment{Drop: key == kmsg.OffsetFetch && p.operation().Committed()}
		})
		p.startReturn(allModes)
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.produce("rebuilt", "newer")
		time.Sleep(time.Minute)
		p.silenceKafka()
		p.here.failOver()
		p.here.wantRecords("rebuilt", "a", "b", "c", "d", "newer")
		p.here.wantRecords("appended", "a", "b", "c", "d") // no map translates its positions, so it is back at the cutover
		for _, topic := range []string{"continued", "appended", "rebuilt", "created"} {
			p.here.wantOffset("readers", topic, 3)
		}
	})
}

func TestTheCutoversOfPartialReturnsAreKept(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithEveryMode()
		p.returnWithoutCopyingBack(status.ReturnRequest{Topics: []string{"created", "continued"}})
		p.returnWithoutCopyingBack(status.ReturnRequest{Topics: []string{"rebuilt"}, Rebuild: []string{"rebuilt"}, NoDeliver: true})
		p.silenceKafka()
		p.here.failOver("created")
		p.here.wantCutover("created")
		p.here.failOver()
		p.here.wantCutover(everyTopic...)
	})
}

func TestAFailoverHasARestoredTopicThatIsNotMirroredYet(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		request := p.mistake(0)
		old := p.here.topicID("orders")
		p.starveMirror(func(types.TopicPartition) bool { return p.here.topicID("orders") != old })
		p.startRestore(request)
		p.awaitEnd(meta.ReturnDone, "")
		p.silenceKafka()
		p.here.failOver()
		p.here.wantRecords("orders", "a", "b", "c")
		p.here.wantOffset("readers", "orders", 2)
		p.feedMirror()
		p.here.produce("orders", "d")
		p.startRecommended(status.ReturnRequest{})
		await(t, "the return has ended", func() bool { return p.record().Return.Phase == meta.ReturnDone })
		p.kafka.wantRecords("orders", "a", "b", "c", "d")
	})
}

func TestTheCutoverOutlastsAFullDisk(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.returnWithoutMirroring()
		p.fillDisk(1 << 20)
		await(t, "the vault entry has given way", func() bool { return p.entry(vault.CauseReturned) == nil })
		p.silenceKafka()
		p.here.failOver()
		if got := len(p.here.records("orders")); got != 20 {
			t.Errorf("%d records are left", got)
		}
	})
}

func TestATopicThatKafkaHasDeletedIsNotTakenBack(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.returnWithOneBehind(func(topic string) { p.kafka.produce(topic, "newer") })
		p.kafka.deleteTopic("orders")
		p.feedMirror()
		await(t, "the copies are given up", func() bool { return len(p.record().CutoverCopies)+len(p.here.cutoverFiles()) == 0 })
		order := status.FailoverOrder{NoConsistent: true, GroupsAhead: status.GroupsSkip} // orders-1 was never copied
		_, err := p.here.Mirrors().FailoverOf(t.Context(), mirror, order)
		check(t, err)
		p.here.wantRecords("other", "a", "newer")
	})
}

func TestReturnedRecordsThatKafkaHasLostComeBackWithTheCutover(t *testing.T) {
	inBubble(t, neverSyncs, func(t *testing.T, p *pair) {
		p.returnWithoutMirroring()
		p.cutKafkasPower()
		p.kafka.produce("orders", "other")
		p.endFaults()
		p.awaitMirrored("orders")
		p.wantOnlyCopyProtected()
		p.here.failOver()
		if got := len(p.here.records("orders")); got != 20 {
			t.Errorf("the topic has %d records", got)
		}
		await(t, "the entry needs no replay", func() bool { return p.entry(vault.CauseReturned).IsReplayed() })
		if e := p.entry(log.CauseConsistent); e == nil || e.Records != 1 {
			t.Errorf("the record that Kafka has in their place is in %+v", e)
		}
	})
}
