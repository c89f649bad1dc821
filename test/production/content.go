//go:build kafka

package production

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/coordinator/statelog"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/must"
)

// The topics of Profile.Age and Profile.SizeMiB.
const (
	Events    = "events"    // is at its retention.bytes, and loses a segment about twice a minute
	Changelog = "changelog" // is compacted to one record in OffsetsPerKey, and a year old
	Deleted   = "deleted"   // is deleted at the source, so a failover leaves it out
	Bulk      = "bulk"
)

const (
	// LogStart is the first offset of the logs that are written for a profile with Age.
	LogStart = 3_000_000_000
	// OffsetsPerKey is the distance between the records of Changelog.
	OffsetsPerKey = 10_000
	// BulkPartitions makes both the number of segments and the active segments grow from 2 to 20 GiB.
	BulkPartitions = 12

	agedPartitions = 3
	// firstProducerID is far above the ids that Kafka assigns during a test.
	firstProducerID = 1_000_000_000
)

// IdleGroup returns the name of an idle group, and its offset in every partition of Changelog.
func IdleGroup(i int) (name string, offset int64) { return fmt.Sprint("idle-", i), LogStart + int64(i) }

func (s *Site) writeAge() {
	s.writeTransactionalIDs()
	s.writeEvents(Events)
	s.writeEvents(Deleted)
	delete(s.declared, Deleted)
	s.createFilled(Changelog, agedPartitions, map[string]*string{"cleanup.policy": new("compact")}, func(p int32, w *logWriter) {
		for i := range s.Age.LiveKeys {
			b := batch.NewBuilder(batch.BuilderOptions{})
			b.Append(spread(i, s.Age.LiveKeys, 365), fmt.Append(nil, "key-", p, "-", i), []byte(rand.Text()))
			w.next = LogStart + types.Offset(i)*OffsetsPerKey
			w.add(b)
		}
	})
	for i := range s.Age.IdleGroups {
		group, offset := IdleGroup(i)
		var offsets kadm.Offsets
		for p := range int32(agedPartitions) {
			offsets.AddOffset(Changelog, p, offset, -1)
		}
		s.await(group+" commits", func() error { return s.admin.CommitAllOffsets(s.t.Context(), group, offsets) })
	}
}

// writeEvents begins each log with tiny segments, so that a slow producer keeps Kafka's retention at work.
func (s *Site) writeEvents(topic string) {
	const records, tinySegments, valueBytes = 500, 20, 8000
	configs := map[string]*string{}
	s.createFilled(topic, agedPartitions, configs, func(_ int32, w *logWriter) {
		size := 0
		for i := range records {
			b := batch.NewBuilder(batch.BuilderOptions{})
			b.Append(spread(i, records, 6), nil, make([]byte, valueBytes))
			size += b.Size()
			w.add(b)
			if i < tinySegments && topic == Events {
				w.roll()
			}
		}
		configs["retention.bytes"] = new(fmt.Sprint(size))
	})
}

// writeTransactionalIDs fills Kafka's transaction log as a Flink job does, with a new id for each checkpoint.
func (s *Site) writeTransactionalIDs() {
	const topic, perBatch = "__transaction_state", 100
	configs := map[string]*string{"cleanup.policy": new("compact"), "segment.bytes": new("104857600")}
	s.createFilled(topic, statePartitions, configs, func(p int32, w *logWriter) {
		w.next = 0
		b := batch.NewBuilder(batch.BuilderOptions{})
		for i := range s.Age.TransactionalIDs {
			key := kmsg.TxnMetadataKey{TransactionalID: fmt.Sprint("sink-", i%20, "-", i/20)}
			if statelog.PartitionFor(key.TransactionalID, statePartitions) != p {
				continue
			}
			at := spread(i, s.Age.TransactionalIDs, 6)
			value := kmsg.TxnMetadataValue{ProducerID: firstProducerID + BulkPartitions + int64(i), TimeoutMillis: 60_000,
				State: kmsg.TransactionStateCompleteCommit, LastUpdateTimestamp: int64(at), StartTimestamp: int64(at)}
			value.Topics = []kmsg.TxnMetadataValueTopic{} // Kafka stops loading at a null list in this state
			b.Append(at, key.AppendTo(nil), value.AppendTo(nil))
			if b.Count() == perBatch {
				w.add(b)
				b.Reset(batch.BuilderOptions{})
			}
		}
		if b.Count() > 0 {
			w.add(b)
		}
	})
	delete(s.declared, topic)
}

// writeBulk writes transactions of 1 MiB, in batches of 16 records of 1 KiB. Its retention.bytes is not reached.
func (s *Site) writeBulk() {
	const batches, records = 64, 16
	transactions, value := max(s.SizeMiB/BulkPartitions, 1), make([]byte, 1012)
	_, _ = rand.Read(value) // it never fails
	configs := map[string]*string{"retention.bytes": new(fmt.Sprint(2 * s.SizeMiB << 20))}
	s.createFilled(Bulk, BulkPartitions, configs, func(p int32, w *logWriter) {
		producer, b := batch.Producer{ID: firstProducerID + types.ProducerID(p)}, &batch.Builder{}
		for i := range transactions {
			at := spread(i, transactions, 5)
			for range batches {
				b.Reset(batch.BuilderOptions{Producer: &producer, Transactional: true})
				for range records {
					b.Append(at, nil, value)
				}
				w.add(b)
				producer.BaseSequence += records
			}
			w.addRaw(batch.NewMarker(batch.Commit, producer.ID, producer.Epoch, 0, at))
		}
	})
}

func (s *Site) leaveKeptCopy() {
	_, err := s.admin.DeleteTopic(s.t.Context(), Deleted)
	must.NoError(s.t, err)
	s.await("the standby keeps its copy of "+Deleted, func() error {
		st, err := s.Status()
		if slices.ContainsFunc(st.Partitions, func(p status.PartitionStatus) bool { return p.Topic == Deleted && !p.Kept }) {
			return errors.New("it is still mirrored")
		}
		return err
	})
}
