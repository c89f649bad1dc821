package tokafka

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
	"tidemark/internal/storage/vfs"
)

// neverSyncs leaves Kafka's records in the page cache, as Apache Kafka does.
var neverSyncs = layout{kafka: map[string]string{"log.flush.background.interval.ms": "3600000"}}

// otherRecords cover the offsets that returnWithoutMirroring has written.
var otherRecords = slices.Repeat([]string{"other"}, 25)

// cutKafkasPower restarts Kafka without the records that returnWithoutMirroring has written.
func (p *pair) cutKafkasPower() {
	left := p.kafka.disk.CrashClone(vfs.CrashConfig{})
	p.kafka.stop()
	p.kafka.disk = left
	p.kafka.options.FS = left
	p.kafka.start()
	await(p.t, "Kafka serves an empty log", func() bool {
		_, end := p.kafka.bounds("orders")
		return end == 0
	})
}

// wantOnlyCopyProtected gives the standby a minute of virtual time to decide about the returned records.
func (p *pair) wantOnlyCopyProtected() {
	p.t.Helper()
	time.Sleep(time.Minute)
	if e := p.entry(vault.CauseReturned); e == nil || !e.IsProtected() {
		p.t.Fatalf("the only copy of the returned records is %+v", e)
	}
}

func TestOtherRecordsAtTheReturnedOffsetsConfirmNoEntry(t *testing.T) {
	inBubble(t, neverSyncs, func(t *testing.T, p *pair) {
		p.returnWithoutMirroring()
		p.cutKafkasPower()
		p.kafka.produce("orders", otherRecords...)
		p.endFaults()
		p.awaitMirrored("orders")
		p.wantOnlyCopyProtected()
		if _, causes := p.advice(); !strings.Contains(causes, "Kafka has lost records that the return wrote") {
			t.Errorf("the status does not name the entry: %s", causes)
		}
	})
}

func TestOtherRecordsAtTheReturnedOffsetsLetNoEntryGiveWay(t *testing.T) {
	inBubble(t, neverSyncs, func(t *testing.T, p *pair) {
		p.returnWithoutMirroring()
		p.cutKafkasPower()
		p.kafka.produce("orders", otherRecords...)
		p.fillDisk(1 << 20)
		p.wantOnlyCopyProtected()
	})
}

func TestASecondReturnConfirmsNoEntryThatKafkaHasLost(t *testing.T) {
	inBubble(t, neverSyncs, func(t *testing.T, p *pair) {
		p.returnWithoutMirroring()
		p.front.Point("")
		p.loseCutoverCopies()
		p.failOver()
		p.here.produce("orders", otherRecords...)
		p.cutKafkasPower()
		p.endFaults()
		p.front.Point(behindRelay)
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.awaitMirrored("orders")
		p.wantOnlyCopyProtected()
	})
}

func TestAnElectionWithoutALossDoesNotKeepAnEntryProtected(t *testing.T) {
	inBubble(t, neverSyncs, func(t *testing.T, p *pair) {
		p.returnWithoutMirroring()
		p.kafka.stop()
		p.kafka.start()
		p.kafka.produce("orders", otherRecords...)
		p.endFaults()
		await(t, "the entry is confirmed", func() bool { return p.entry(vault.CauseReturned).IsReplayed() })
	})
}

func TestALossInAnIdlePartitionProtectsItsEntry(t *testing.T) {
	inBubble(t, neverSyncs, func(t *testing.T, p *pair) {
		p.returnWithoutMirroring()
		p.cutKafkasPower()
		p.endFaults()
		p.wantOnlyCopyProtected()
	})
}

func TestCompactionAfterAnElectionIsNoLoss(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		write := func(b *node, value string) {
			record := &kgo.Record{Topic: "orders", Key: []byte("key"), Value: []byte(value)}
			check(t, b.client.ProduceSync(t.Context(), record).FirstErr())
		}
		p.kafka.createTopic("orders", 1, map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "1000"})
		p.startMirror("orders")
		p.failOver()
		write(p.kafka, "tail")
		write(p.here, "returned")
		p.rebuildWithoutMirroring()
		p.kafka.client.PurgeTopicsFromClient("orders")
		p.kafka.stop()
		p.kafka.start()
		await(t, "Kafka has compacted the returned record", func() bool {
			write(p.kafka, "newer")
			time.Sleep(10 * time.Second)
			return !slices.Contains(p.kafka.records("orders"), "returned")
		})
		p.endFaults()
		await(t, "the entry is confirmed", func() bool { return p.entry(vault.CauseReturned).IsReplayed() })
	})
}

func TestOtherRecordsInTheReturnsOwnEpochConfirmNoEntry(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.returnWithoutMirroring()
		p.changeFetches(func(_ types.TopicPartition, fetched *kmsg.FetchResponseTopicPartition) { // as Kafka 3.9 refills a log
			var refilled []byte
			for it := batch.Iterate(fetched.RecordBatches); it.Next(); {
				other := batchOf(t, nil, otherRecords[:it.Header.RecordsCount]...)
				copy(other[:8], it.Raw)           // the base offset
				copy(other[12:16], it.Raw[12:16]) // the leader epoch
				refilled = append(refilled, other...)
			}
			fetched.RecordBatches = refilled
		})
		p.awaitMirrored("orders")
		p.wantOnlyCopyProtected()
		if _, causes := p.advice(); !strings.Contains(causes, "Kafka has lost records that the return wrote") {
			t.Errorf("the status does not name the entry: %s", causes)
		}
	})
}
