package kafkadir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"path"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
)

// Record is an entry of a coordinator's topic.
type Record struct {
	Key, Value []byte
	// Producer is set if the record is in a transaction that is still open.
	Producer *batch.Producer
}

// Generated is a log that is written from a coordinator's state. Equal values give equal files.
type Generated struct {
	types.TopicPartition
	TopicID types.TopicID
	Start   types.Offset
	Epoch   types.LeaderEpoch
	At      types.Millis
	Records []Record
}

// Generate writes the records as one closed segment.
func (w *Writer) Generate(g Generated) error {
	dir := path.Join(w.dir, g.TopicPartition.String())
	if err := w.fs.MkdirAll(dir); err != nil {
		return err
	}
	end := g.Start + types.Offset(len(g.Records))
	written := writtenLog{tp: g.TopicPartition, start: g.Start, end: end, cleaned: g.Start}
	if len(g.Records) == 0 {
		return w.endLog(written, g.TopicID, nil)
	}
	segment, index, producers, err := g.encode()
	if err != nil {
		return fmt.Errorf("%s: %w", g.TopicPartition, err)
	}
	timeIndex := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, uint64(g.At)), 0)
	return errors.Join(
		w.write(path.Join(dir, log.FileName(g.Start, logSuffix)), segment),
		w.write(path.Join(dir, log.FileName(g.Start, indexSuffix)), index),
		w.write(path.Join(dir, log.FileName(g.Start, timeSuffix)), timeIndex),
		w.write(path.Join(dir, log.FileName(end, snapshotSuffix)), producers.EncodeSnapshot()),
		w.endLog(written, g.TopicID, []epoch.Entry{{Epoch: g.Epoch, Start: g.Start}}),
	)
}

func (g Generated) encode() (segment, index []byte, producers *txn.State, err error) {
	producers = txn.New(g.Start)
	for rest := g.Records; len(rest) > 0; {
		first, producer := producers.End(), rest[0].Producer
		b := batch.NewBuilder(batch.BuilderOptions{
			BaseOffset: first, LeaderEpoch: g.Epoch, Producer: producer, Transactional: producer != nil,
		})
		for ; len(rest) > 0 && b.Size() < batchBytes && isSameProducer(rest[0].Producer, producer); rest = rest[1:] {
			b.Append(g.At, rest[0].Key, rest[0].Value)
		}
		raw, err := b.Build()
		if err != nil {
			return nil, nil, nil, err
		}
		last := first + types.Offset(b.Count()) - 1
		if len(segment) > 0 {
			index = binary.BigEndian.AppendUint32(index, uint32(last-g.Start))
			index = binary.BigEndian.AppendUint32(index, uint32(len(segment)))
		}
		segment = append(segment, raw...)
		if producer != nil {
			producers.Append(txn.Batch{
				ProducerID: producer.ID, ProducerEpoch: producer.Epoch, LastSequence: int32(b.Count() - 1),
				FirstOffset: first, LastOffset: last, MaxTimestamp: g.At, Transactional: true,
			})
		}
		producers.Advance(last + 1)
	}
	if len(segment) > math.MaxInt32 {
		return nil, nil, nil, errors.New("its state is larger than a segment can be")
	}
	return segment, index, producers, nil
}

func isSameProducer(a, b *batch.Producer) bool { return a == b || a != nil && b != nil && *a == *b }
