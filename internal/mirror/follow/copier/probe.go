package copier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// vouch asks whether the source's history reaches down to an epoch (R28). A
// source that can't say doesn't vouch: the vault then keeps a little more.
func (set *Set) vouch(c *Copier, e core.AskVouch) {
	yes, err := vouched(set.link.Ctx, set.link.Client, c.tp, c.leader.Load(), e.Epoch, e.Offset)
	if err != nil && source.IsRetriable(err) {
		c.step(failure(e.Ticket, err), nil)
		return
	}
	c.step(core.Vouched{Ticket: e.Ticket, Yes: yes && err == nil}, nil)
}

// probe compares the last own batch below an offset with the source's (R26).
func (set *Set) probe(c *Copier, e core.Probe) {
	result, err := set.compareLast(set.link.Ctx, c, c.leader.Load(), e)
	if err != nil {
		c.step(failure(e.Ticket, err), nil)
		return
	}
	result.Ticket = e.Ticket
	c.step(result, nil)
}

var errOwnLog = errors.New("cannot read the local log")

// beforeDamage lowers the end of a comparison until it is in no damaged range. Those are refilled only after it.
func beforeDamage(l *log.Log, end types.Offset) types.Offset {
	if l == nil {
		return end
	}
	for _, r := range slices.Backward(log.FileCheck{Log: l}.Unreadable()) {
		if r.From < end && end <= r.To {
			end = r.From
		}
	}
	return end
}

func (set *Set) compareLast(ctx context.Context, c *Copier, leader *sourceLeader, e core.Probe) (core.Probed, error) {
	own, h, ok, err := logread.LastBatchBelow(c.part.Log(), beforeDamage(c.part.Log(), e.Below))
	if err != nil {
		return core.Probed{}, fmt.Errorf("%w: %w", errOwnLog, err)
	}
	if !ok {
		return core.Probed{Result: core.ProbeMissing}, nil
	}
	if leader == nil || set.link.Client == nil {
		return core.Probed{}, &source.Error{Kind: source.ErrUnreachable, Sentence: "the source's leader is not known"}
	}
	maxBytes := int32(len(own))
	compacted := set.isCompacted(c)
	if compacted || leader.noEpochs.Load() {
		maxBytes += probeBytesOver
	}
	p, a, err := set.link.Client.FetchAt(ctx, leader.broker, source.FetchPartition{
		TopicPartition: c.tp, TopicID: leader.topic, Offset: h.BaseOffset, CurrentEpoch: e.LeaderEpoch,
		LastEpoch: types.NoLeaderEpoch, MaxBytes: maxBytes,
	})
	if err != nil {
		return core.Probed{}, err
	}
	defer a.Release()
	out := core.Probed{Base: h.BaseOffset, Last: h.LastOffset()}
	switch {
	case p.Err != nil:
		return core.Probed{}, p.Err
	case p.Code == source.CodeOffsetOutOfRange:
		out.Result = core.ProbeMissing // below the source's log start: nothing to compare
		return out, nil
	case p.Code != 0:
		return core.Probed{}, fmt.Errorf("the source returned %s", p.Code)
	}
	// Either batch may have been compacted under an earlier cleanup.policy.
	theirs, err := batch.ParseHeader(p.Records)
	byRecord := compacted || p.IsConverted(h.BaseOffset) || h.IsCompacted() || err == nil && theirs.IsCompacted()
	out.Result, err = compareWith(own, h, p.Records, byRecord)
	return out, err
}

// probeBytesOver is asked for beyond the own batch's size: compacted or converted batches may have other bounds.
const probeBytesOver = 64 << 10

// isCompacted reports whether the topic here has compaction.
func (set *Set) isCompacted(c *Copier) bool {
	t, ok := set.link.Node.Image().Topic(c.id.Topic)
	return ok && set.link.Config.Topic(t.Record.Configs).Compact
}

// compareWith compares an own batch with what the source has from its base offset on.
func compareWith(own []byte, h batch.Header, theirs []byte, compacted bool) (core.ProbeResult, error) {
	if compacted {
		return compareRecords(own, h, theirs)
	}
	if len(theirs) < batch.HeaderSize {
		return core.ProbeMissing, nil
	}
	t, err := batch.ParseHeader(theirs)
	if err != nil {
		return 0, &source.Error{Kind: source.ErrProtocol, Sentence: "cannot read the batch to compare", Cause: err}
	}
	switch {
	case t.BaseOffset > h.LastOffset():
		return core.ProbeMissing, nil
	case t.BaseOffset != h.BaseOffset, t.LastOffset() != h.LastOffset(), t.Size() != h.Size(), t.CRC != h.CRC, t.PartitionLeaderEpoch != h.PartitionLeaderEpoch:
		return core.ProbeDifferent, nil
	case len(theirs) >= t.Size() && !bytes.Equal(own, theirs[:t.Size()]):
		return core.ProbeDifferent, nil
	}
	return core.ProbeSame, nil
}

// compareRecords compares the records of an own batch of a compacted topic with
// the source's: a record that is missing says nothing.
func compareRecords(own []byte, h batch.Header, theirs []byte) (core.ProbeResult, error) {
	mine, others := map[types.Offset]batch.Record{}, map[types.Offset]batch.Record{}
	if err := logread.RecordsOf(own, mine); err != nil {
		return 0, fmt.Errorf("%w: %w", errOwnLog, err)
	}
	if err := logread.RecordsOf(theirs, others); err != nil {
		return 0, err
	}
	result := core.ProbeMissing
	for offset, m := range mine {
		o, ok := others[offset]
		if !ok {
			continue
		}
		if !logread.SameRecord(&m, &o) {
			return core.ProbeDifferent, nil
		}
		result = core.ProbeSame
	}
	_ = h
	return result, nil
}
