package tokafka

import (
	"slices"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
)

// quietMoment returns a time at which a restore finds all that has been written so far.
func quietMoment() string {
	time.Sleep(20 * time.Second)
	defer time.Sleep(20 * time.Second)
	return status.TimeText(types.Millis(time.Now().UnixMilli()))
}

// recreate replaces orders at Kafka, and waits until the standby has the new topic's records.
func (p *pair) recreate(settings map[string]string, values ...string) {
	p.kafka.deleteTopic("orders")
	p.kafka.createTopic("orders", 1, settings)
	p.kafka.produce("orders", values...)
	p.awaitMirrored("orders")
}

func (p *pair) replaceAt(at, topic string) status.ReturnStatus {
	p.t.Helper()
	p.startRestore(status.SourceRestoreRequest{At: at, Replace: []string{topic}})
	p.awaitEnd(meta.ReturnDone, "")
	p.awaitMirrored(topic)
	st, err := p.here.Mirrors().Returns().ToSource().Status(p.t.Context(), mirror)
	check(p.t, err)
	return st
}

func TestARestoreOffersTheTopicsOfOneNameInTheirOrder(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, compacted)
		p.kafka.produce("orders", "a")
		p.startMirror("orders")
		at := quietMoment()
		p.recreate(compacted, "a", "b", "c")
		p.recreate(compacted, "a", "b")
		p.recreate(compacted, "a")
		var sizes []int64
		for _, tail := range p.replaceAt(at, "orders").Unrecovered {
			sizes = append(sizes, tail.Records)
		}
		if !slices.Equal(sizes, []int64{3, 2, 1}) {
			t.Errorf("the replay takes entries with %d records", sizes)
		}
	})
}

func TestADeletedTopicsRecordsAreOfferedOnceAlthoughAnotherTopicIsRestored(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		for _, topic := range []string{"orders", "prices"} {
			p.kafka.createTopic(topic, 1, week)
			p.kafka.produce(topic, "a")
		}
		p.startMirror("orders", "prices")
		at := quietMoment()
		p.kafka.produce("orders", "newer")
		p.awaitMirrored("orders")
		p.recreate(week)
		p.replaceAt(at, "orders")
		p.kafka.produce("orders", "newer") // as the replay does
		p.replaceAt(at, "prices")
		p.replaceAt(at, "orders")
		p.wantRemoved(1, 0)
	})
}

func TestARestoreSavesACommittedRecordThatEqualsAnAbortedOne(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		now := types.Millis(time.Now().UnixMilli())
		write := func(producer types.ProducerID, outcome batch.MarkerKind) {
			b := batch.NewBuilder(batch.BuilderOptions{Transactional: true, Producer: &batch.Producer{ID: producer}})
			b.Append(now, nil, []byte("result"))
			raw, err := b.Build()
			check(t, err)
			p.kafka.appendRaw("orders", raw)
			p.kafka.appendRaw("orders", batch.NewMarker(outcome, producer, 0, 0, now))
			p.kafka.produce("orders", "plain")
		}
		p.kafka.createTopic("orders", 1, week)
		write(7, batch.Abort)
		p.startMirror("orders")
		at := quietMoment()
		p.recreate(week)
		write(8, batch.Commit)
		p.awaitMirrored("orders")
		p.startRestore(status.SourceRestoreRequest{At: at, Replace: []string{"orders"}, Renumber: []string{"orders"}})
		p.awaitEnd(meta.ReturnDone, "")
		p.wantRemoved(1, 2) // the transaction has two offsets
	})
}
