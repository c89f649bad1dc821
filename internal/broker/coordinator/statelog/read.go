package statelog

import (
	"errors"
	"fmt"

	"tidemark/internal/base/clock"
	"tidemark/internal/base/probe"
	"tidemark/internal/broker/api"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// ErrNotYet is a load that found the partition not served by this node (yet).
var ErrNotYet = errors.New("the coordinator's partition isn't served here")

var probeLoadWaits = probe.New("coordinator: a load waits for the high watermark")

const defaultBufferBytes = 5 << 20

// Loaded is a partition that was read from Start to End, exclusive.
type Loaded struct {
	Log        api.Partition
	Start, End types.Offset
}

// Load gives f every batch from the partition's start to where its log ends now, as it
// is served in the term's epoch: one that was led before, followed and is led again may
// still show its log as it was. It waits for the high watermark to get to that end:
// records beyond it may still go. raw is f's during the call. ErrNotYet: try again.
// A damaged batch fails the load until another replica leads, or is skipped if none can.
func (t *Term) Load(f func(h *batch.Header, raw []byte) error) (Loaded, error) {
	topic, ok := t.o.Image().TopicByName(t.o.Topic)
	if !ok {
		return Loaded{}, fmt.Errorf("%w: no topic %s", ErrNotYet, t.o.Topic)
	}
	p, err := t.o.Partitions.Get(topic.Record.ID, t.Partition)
	if err != nil {
		return Loaded{}, fmt.Errorf("%w: %w", ErrNotYet, err)
	}
	end, err := p.ListOffset(api.OffsetQuery{Timestamp: api.TimestampLatest, CurrentLeaderEpoch: t.Epoch, Replica: t.o.NodeID})
	if err != nil {
		return Loaded{}, fmt.Errorf("%w: %w", ErrNotYet, err)
	}
	start, err := p.ListOffset(api.OffsetQuery{Timestamp: api.TimestampEarliest, CurrentLeaderEpoch: t.Epoch, Replica: types.NoBroker})
	if err != nil {
		return Loaded{}, fmt.Errorf("%w: %w", ErrNotYet, err)
	}
	moved := make(chan struct{}, 1)
	cancel := p.OnProgress(func() {
		clock.Signal(moved)
	})
	defer cancel()
	r := reader{Term: t, log: p, moved: moved}
	for from := start.Offset; from < end.Offset; {
		from, err = r.replay(from, end.Offset, f)
		if err != nil {
			return Loaded{}, err
		}
	}
	return Loaded{Log: p, Start: start.Offset, End: end.Offset}, nil
}

// diskLog is a partition whose batches can be damaged.
type diskLog interface {
	// ReadPastDamage reports damage at an offset. If no other replica can take over, it passes the intact
	// batches around the damage to f, and returns the offset at which to continue.
	ReadPastDamage(from, to types.Offset, f func(*batch.Header, []byte) error) (types.Offset, error)
}

type reader struct {
	*Term
	log    api.Partition
	moved  <-chan struct{}
	out    api.ReadResult
	buffer []byte
}

// replay passes batches to f until the end, or until it has passed some damage. It returns the offset that it has reached.
func (r *reader) replay(from, end types.Offset, f func(*batch.Header, []byte) error) (types.Offset, error) {
	c := logread.NewCursor(r.await, from, end)
	for c.Next() {
		if err := f(&c.Header, c.Raw); err != nil {
			return c.Pos, fmt.Errorf("batch at %d: %w", c.Header.BaseOffset, err)
		}
	}
	disk, onDisk := r.log.(diskLog)
	if !onDisk || !mayBeDamage(c.Err()) {
		return c.Pos, c.Err()
	}
	next, err := disk.ReadPastDamage(c.Pos, end, f)
	if err != nil || next <= c.Pos {
		return c.Pos, errors.Join(c.Err(), err)
	}
	r.Logger.Error("a coordinator has skipped damaged records that no in-sync replica has", "offset", int64(c.Pos))
	return next, nil
}

// mayBeDamage includes storage errors, because a damaged batch header fails the read itself.
func mayBeDamage(err error) bool {
	return errors.Is(err, log.ErrDamaged) || errors.Is(err, errUnreadable)
}

var errUnreadable = errors.New("the log cannot be read")

// await is a logread.Source that waits for the high watermark to pass the offset.
func (r *reader) await(from types.Offset) ([]byte, error) {
	for {
		if err := r.read(from); err != nil || len(r.buffer) > 0 {
			return r.buffer, err
		}
		probeLoadWaits.Reached()
		if _, err := clock.Wait(r.Context, clock.Forever, r.moved); err != nil {
			return nil, err
		}
	}
}

// read fills the buffer with what one fetch brings.
func (r *reader) read(from types.Offset) error {
	size := r.o.BufferBytes
	if size <= 0 {
		size = defaultBufferBytes
	}
	err := r.log.Read(from, api.ReadRequest{
		CurrentLeaderEpoch: r.Epoch, LastFetchedEpoch: types.NoLeaderEpoch,
		MaxBytes: size, MinOne: true, Replica: types.NoBroker, ReplicaEpoch: types.NoBrokerEpoch,
	}, &r.out)
	switch code := wire.CodeOf(err); {
	case code == wire.ErrOffsetOutOfRange:
		return fmt.Errorf("%w: log start moved past %d while loading", ErrNotYet, from)
	case code == wire.ErrKafkaStorageError, code == wire.ErrCorruptMessage:
		return fmt.Errorf("%w: %w at %d: %w", ErrNotYet, errUnreadable, from, err)
	case err != nil:
		return fmt.Errorf("%w: read at %d: %w", ErrNotYet, from, err)
	}
	if r.out.Release != nil {
		defer r.out.Release()
		r.out.Release = nil
	}
	r.buffer = r.buffer[:0]
	for _, piece := range r.out.Records {
		if r.buffer, err = appendPiece(r.buffer, piece); err != nil {
			return fmt.Errorf("read at %d: %w", from, err)
		}
	}
	r.out.Records = r.out.Records[:0]
	return nil
}

func appendPiece(dst []byte, p wire.Piece) ([]byte, error) {
	if p.File == nil {
		return append(dst, p.Mem...), nil
	}
	at := len(dst)
	dst = append(dst, make([]byte, p.Len)...)
	_, err := p.File.ReadAt(dst[at:], p.Off)
	return dst, err
}
