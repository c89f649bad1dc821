package txnlog

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// stateTopic is a source whose state topic has one partition, with one record in each batch.
type stateTopic struct {
	source.LogReader
	code    source.Code
	start   types.Offset
	batches [][]byte
	asked   source.FetchPartition
}

func (s *stateTopic) add(t *testing.T, id string, value []byte) {
	b := batch.NewBuilder(batch.BuilderOptions{})
	b.Append(1, (&kmsg.TxnMetadataKey{TransactionalID: id}).AppendTo(nil), value)
	raw, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	batch.Stamp(raw, s.start+types.Offset(len(s.batches)), 0)
	s.batches = append(s.batches, raw)
}

func started(epoch int16) []byte {
	return (&kmsg.TxnMetadataValue{ProducerID: 7, ProducerEpoch: epoch}).AppendTo(nil)
}

func (s *stateTopic) Metadata(context.Context, []string) (*source.Metadata, error) {
	return &source.Metadata{Topics: []source.Topic{{Name: transactions.StateTopic, Code: s.code, Partitions: []source.Partition{{Leader: 1}}}}}, nil
}

func (s *stateTopic) ListOffsets(_ context.Context, _ types.BrokerID, q []source.OffsetQuery) (map[types.TopicPartition]source.OffsetAnswer, error) {
	return map[types.TopicPartition]source.OffsetAnswer{q[0].TopicPartition: {Offset: s.start}}, nil
}

func (s *stateTopic) NewSession(types.BrokerID, source.SessionOptions) host.Session { return s }
func (s *stateTopic) Set(p source.FetchPartition)                                   { s.asked = p }
func (s *stateTopic) Remove(types.TopicPartition)                                   {}

func (s *stateTopic) Fetch(context.Context, source.FetchLimits) (*source.FetchAnswer, error) {
	p := source.FetchedPartition{TopicPartition: s.asked.TopicPartition, Asked: s.asked, HighWatermark: s.start + types.Offset(len(s.batches))}
	if s.asked.Offset < s.start {
		p.Code = source.CodeOffsetOutOfRange
	} else if s.asked.Offset < p.HighWatermark {
		p.Records = s.batches[s.asked.Offset-s.start]
	}
	return &source.FetchAnswer{Partitions: []source.FetchedPartition{p}}, nil
}

func newReader(s *stateTopic) *Reader {
	return NewReader(s, func(context.Context, int64) {}, ticking())
}

// ticking returns a clock that advances whenever it is read.
func ticking() func() types.Millis {
	var now atomic.Int64
	return func() types.Millis { return types.Millis(now.Add(1)) }
}

func TestReaderFollowsAndResumes(t *testing.T) {
	s := &stateTopic{start: 10}
	s.add(t, "kept", started(1))
	s.add(t, "kept", started(2))
	s.add(t, "expired", started(1))
	s.add(t, "expired", nil)
	s.add(t, "damaged", started(1))
	s.add(t, "damaged", []byte{0})
	r, file := newReader(s), Checkpoint{FS: vfs.NewMem(), File: "dir/m.producers", Generation: "g"}
	if err := errors.Join(r.Finish(t.Context()), r.Save(file)); err != nil {
		t.Fatal(err)
	}

	r = newReader(s)
	if err := r.Load(file); err != nil {
		t.Fatal(err)
	}
	if atEnd, err := r.Poll(t.Context()); !atEnd || err != nil || s.asked.Offset != 16 {
		t.Errorf("after a restart: offset %d, %v, %v", s.asked.Offset, atEnd, err)
	}
	in, final := r.Instance("kept")
	if n := r.Counts(); n.IDs != 1 || n.Skipped != 1 || in.MinEpoch != 2 || !final {
		t.Errorf("%d ids, %d skipped, %+v, final %v", n.IDs, n.Skipped, in, final)
	}

	r, file.Generation = newReader(s), "next"
	if err := r.Load(file); err != nil || r.Counts().IDs > 0 {
		t.Errorf("another generation's checkpoint: %v, %v", r.Counts(), err)
	}
	if err := vfs.WriteAtomic(file.FS, file.File, []byte("damaged")); err != nil || r.Load(file) == nil {
		t.Errorf("a damaged checkpoint is accepted (%v)", err)
	}
}

func TestTheWriteTimeIsThatOfTheNewestCommits(t *testing.T) {
	s := &stateTopic{}
	r := newReader(s)
	commit := func(times int, took int64) time.Duration {
		for range times {
			prepared := kmsg.TxnMetadataValue{ProducerID: 7, State: kmsg.TransactionStatePrepareCommit, LastUpdateTimestamp: 5000}
			completed := kmsg.TxnMetadataValue{ProducerID: 7, State: kmsg.TransactionStateCompleteCommit, LastUpdateTimestamp: 5000 + took}
			s.add(t, "app", prepared.AppendTo(nil))
			s.add(t, "app", completed.AppendTo(nil))
		}
		for atEnd := false; !atEnd; {
			var err error
			if atEnd, err = r.Poll(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		return r.WriteTime()
	}
	got := []time.Duration{commit(0, 0), commit(1, 2), commit(1, 60_000), commit(writeSamples, 39)}
	if want := []time.Duration{0, 2 * time.Millisecond, 126 * time.Millisecond, 39 * time.Millisecond}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestReaderWithoutTheTopic(t *testing.T) {
	if _, err := newReader(&stateTopic{code: source.CodeTopicAuthorizationFailed}).Poll(t.Context()); !errors.Is(err, ErrDenied) {
		t.Errorf("denied: %v", err)
	}
	r := newReader(&stateTopic{code: source.CodeUnknownTopicOrPartition})
	if atEnd, err := r.Poll(t.Context()); !atEnd || err != nil || r.HasTopic() {
		t.Errorf("absent: %v, %v", atEnd, err)
	}
}
