package admin

import (
	"context"
	"encoding/binary"
	"log/slog"
	"sync/atomic"
	"time"

	"tidemark/internal/base/assert"
	"tidemark/internal/base/clock"
	"tidemark/internal/broker/ids"
	"tidemark/internal/broker/metadata"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// ProducerIDBlock is how many ids one transaction takes (Kafka's block size).
const ProducerIDBlock = 1000

// ProducerIDs hands out producer ids from blocks of this cluster's range (R30).
// What a stopped broker had left of its block is never used.
type ProducerIDs struct {
	session *metadata.Session
	fresh   ids.Source
	logger  *slog.Logger

	turn  chan struct{} // holds one token: who has it owns the following; kept across the transaction: all callers need its outcome
	block control.ProducerIDBlock
	used  int

	spare atomic.Pointer[control.ProducerIDBlock]
}

// NewProducerIDs returns an allocator that takes its first block on first use.
func NewProducerIDs(session *metadata.Session, fresh ids.Source, logger *slog.Logger) *ProducerIDs {
	s := &ProducerIDs{session: session, fresh: fresh, logger: logger, turn: make(chan struct{}, 1)}
	s.turn <- struct{}{}
	return s
}

// Next implements api.ProducerIDs.
func (s *ProducerIDs) Next(ctx context.Context) (types.ProducerID, error) {
	if _, err := clock.Wait(ctx, clock.Forever, s.turn); err != nil {
		return types.NoProducer, wire.ErrCoordinatorLoadInProgress
	}
	defer func() { s.turn <- struct{}{} }()
	if s.used == s.block.Size {
		block, err := s.nextBlock(ctx)
		if err != nil {
			// Whatever it is, it passes: the store is away, or the registration has lapsed. Any
			// other code than this one (Kafka parity) has Java's producer give up for good.
			s.logger.Warn("cannot allocate producer ids now", "err", err)
			return types.NoProducer, wire.ErrCoordinatorLoadInProgress
		}
		s.block, s.used = block, 0
	}
	id := s.block.First + types.ProducerID(s.used)
	// Invariant I-123: producer ids are never negative (R30).
	assert.That(id >= 0, "I-123: producer id %d", id)
	s.used++
	return id, nil
}

func (s *ProducerIDs) nextBlock(ctx context.Context) (control.ProducerIDBlock, error) {
	if spare := s.spare.Swap(nil); spare != nil {
		return *spare, nil
	}
	return s.allocate(ctx)
}

func (s *ProducerIDs) allocate(ctx context.Context) (block control.ProducerIDBlock, err error) {
	err = s.session.Plan(ctx, func(i *meta.Image) ([]meta.Plan, error) {
		plan, next, err := control.AllocateProducerIDs(i, s.random31(), ProducerIDBlock, s.session.Me())
		block = next
		return []meta.Plan{plan}, err
	})
	return block, err
}

// spareTimeout keeps a slow store from delaying a start.
const spareTimeout = 2 * time.Second

// KeepSpare allocates a block ahead of its use, so that new producers need no metadata write. Call it regularly, from
// one goroutine.
func (s *ProducerIDs) KeepSpare(ctx context.Context) {
	if s.spare.Load() != nil || s.session.Lapsed() {
		return
	}
	ctx, cancel := clock.WithTimeout(ctx, spareTimeout)
	defer cancel()
	block, err := s.allocate(ctx)
	if err != nil {
		s.logger.Debug("cannot allocate spare producer ids now", "err", err)
		return
	}
	s.spare.Store(&block)
}

// random31 is 31 random bits.
func (s *ProducerIDs) random31() uint32 {
	var r [4]byte
	s.fresh(r[:])
	return binary.BigEndian.Uint32(r[:]) >> 1
}
