// Package txnlog reads a source cluster's __transaction_state, so that a promoted standby knows
// the newest instance of each transactional id. Every node reads it once for each mirror.
package txnlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/base/fanout"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
)

// Source is the part of a source's client that a Reader uses.
type Source interface {
	Metadata(ctx context.Context, topics []string) (*source.Metadata, error)
	source.LogReader
	NewSession(broker types.BrokerID, o source.SessionOptions) host.Session
}

// ErrDenied means that the mirror's user lacks Read on the topic.
var ErrDenied = errors.New("the mirror's user may not read " + transactions.StateTopic)

// ErrSilent means that a poll has left out a leader whose last request is still in progress.
var ErrSilent = errors.New("a leader of " + transactions.StateTopic + " does not respond")

const (
	fetchBytes = 1 << 20
	// requestTimeout is when a silent broker is asked again.
	requestTimeout = 10 * time.Second
	maxThrottle    = time.Minute
	finishPause    = 50 * time.Millisecond
	// leadersMaxAge bounds how long a leader is read that has been replaced without knowing it.
	leadersMaxAge = types.Millis(30_000)
	// maxIDs and maxLiveBytes bound the memory of a reader.
	maxIDs       = 1_000_000
	maxLiveBytes = 256 << 20
	// skippedMatters is Kafka's default transactional.id.expiration.ms. By then, the id of a skipped
	// record has either expired or had another record.
	skippedMatters = types.Millis(7 * 24 * 60 * 60 * 1000)
)

// position is where the next fetch of a partition begins.
type position struct {
	Offset    types.Offset
	LastEpoch types.LeaderEpoch
}

// progress is what a checkpoint holds apart from the ids.
type progress struct {
	TopicID   types.TopicID
	Positions map[int32]position
	// Skipped counts the records that were unreadable or found no room. SkippedAt is the source's
	// time of the last one, or 0 until a batch has dated it.
	Skipped   int
	SkippedAt types.Millis `json:",omitempty"`
	// Evicted counts the finished ids that made room for newer ones.
	Evicted int `json:",omitempty"`
	// Final is set once the topic was read to its end after the promotion.
	Final  bool
	Topics topicLog
}

// Reader holds the source's transactional ids. One goroutine polls and saves; any may read.
type Reader struct {
	source Source
	// charge pays for fetched bytes.
	charge   func(ctx context.Context, bytes int64)
	now      func() types.Millis
	topic    source.Topic // no partitions while the leaders are unknown
	foundAt  types.Millis // when the leaders were looked up
	hasMore  bool         // the last poll left records unread at a leader that responded
	sessions map[types.BrokerID]*session
	limit    int // of ids
	brokers  []source.Broker
	// fetches can outlast their poll. isPending is set if the last poll has left out a leader that may only be slow.
	fetches   fanout.Group[types.BrokerID, bool]
	isPending bool

	// saving keeps such a fetch from changing what Save reads without mu.
	saving sync.Mutex
	mu     sync.Mutex
	// guards the following
	progress
	ids  *table
	file savedFile
	// changed and started say whether any record, or that of a new instance, is not saved yet.
	changed, started bool
	// The rest is not saved; see commits.go and writetime.go.
	commits    txnhistory.CommitLog
	completing map[string]decision
	confirmed  map[int32]leadership
	writes     writeTimes
}

type session struct {
	host.Session
	maxBytes int32 // falls while a quota withholds responses
}

// NewReader returns a reader that knows nothing yet.
func NewReader(from Source, charge func(ctx context.Context, bytes int64), now func() types.Millis) *Reader {
	return &Reader{
		source: from, charge: charge, now: now, limit: maxIDs, ids: newTable(0),
		completing: map[string]decision{}, confirmed: map[int32]leadership{},
		progress: progress{Positions: map[int32]position{}, Topics: topicLog{Unbroken: true}},
	}
}

// Instance returns the newest instance of a transactional id or nil, and whether the state is final.
func (r *Reader) Instance(id string) (in *adoption.Instance, final bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ids.get(id), r.Final
}

// Producer returns the transactional id that now has a producer id, and its instance, or "" and nil.
func (r *Reader) Producer(producer types.ProducerID) (string, *adoption.Instance) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ids.ofProducer(producer)
}

// Counts are the numbers of known ids, of skipped records and of evicted ids.
type Counts struct{ IDs, Skipped, Evicted int }

// Counts returns the present numbers.
func (r *Reader) Counts() Counts {
	r.mu.Lock()
	defer r.mu.Unlock()
	return Counts{len(r.ids.byID), r.Skipped, r.Evicted}
}

// HasTopic reports whether the last Poll found the state topic.
func (r *Reader) HasTopic() bool { return len(r.topic.Partitions) > 0 }

// HasMore reports whether the last Poll left records unread at a leader that responded.
func (r *Reader) HasMore() bool { return r.hasMore }

// IsPending reports whether the last Poll has left out a leader that does not count as silent yet.
func (r *Reader) IsPending() bool { return r.isPending }

// Close ends the fetches that have outlasted their polls.
func (r *Reader) Close(ctx context.Context) { r.fetches.Stop(ctx) }

// Poll fetches once from each leader, and reports whether that reached the end of the topic. Neither a partition that
// fails nor a silent leader keeps the others from being read.
func (r *Reader) Poll(ctx context.Context) (atEnd bool, err error) {
	r.hasMore, r.isPending = false, false
	if !r.HasTopic() || r.now()-r.foundAt > leadersMaxAge {
		err := r.findLeaders(ctx)
		if err != nil && !r.HasTopic() {
			return false, err
		}
	}
	led := map[types.BrokerID][]source.Partition{}
	for _, p := range r.topic.Partitions {
		if p.Leader == types.NoBroker {
			err = fmt.Errorf("partition %d has no leader", p.Partition)
			continue
		}
		if led[p.Leader] = append(led[p.Leader], p); r.sessions[p.Leader] == nil {
			r.sessions[p.Leader] = &session{r.source.NewSession(p.Leader, source.SessionOptions{}), fetchBytes}
		}
	}
	sessions, topicID := maps.Clone(r.sessions), r.topic.ID
	round := r.fetches.Do(ctx, slices.Sorted(maps.Keys(led)), func(ctx context.Context, id types.BrokerID) (bool, error) {
		return r.fetch(ctx, id, sessions[id], topicID, led[id])
	})
	err = cmp.Or(round.Err, err)
	if err != nil {
		r.topic = source.Topic{}
	} else if round.IsPartial {
		err = ErrSilent
	}
	r.hasMore, r.isPending = slices.Contains(slices.Collect(maps.Values(round.Values)), true), round.IsPending
	return err == nil && !r.hasMore, err
}

// Finish reads the topic to its end and marks the state as final.
func (r *Reader) Finish(ctx context.Context) error {
	for atEnd := false; !atEnd; {
		var err error
		atEnd, err = r.Poll(ctx)
		if errors.Is(err, ErrSilent) {
			err = clock.Sleep(ctx, finishPause)
		}
		if err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Final, r.changed = true, true
	return nil
}

// findLeaders leaves the topic without partitions if the source has never had a transaction.
func (r *Reader) findLeaders(ctx context.Context) error {
	ctx, cancel := clock.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r.foundAt = r.now()
	md, err := r.source.Metadata(source.SkippingAlso(ctx, r.brokers, r.fetches.Busy()), []string{transactions.StateTopic})
	if err != nil || len(md.Topics) == 0 {
		return err
	}
	r.brokers = md.Brokers
	switch t := md.Topics[0]; t.Code {
	case source.CodeTopicAuthorizationFailed:
		return ErrDenied
	case source.CodeUnknownTopicOrPartition:
		return nil
	case source.CodeNone:
		r.mu.Lock()
		defer r.mu.Unlock()
		isFirstRead := len(r.Positions) == 0
		if t.ID != r.TopicID {
			r.Topics.Unbroken = r.Topics.Unbroken && isFirstRead
			clear(r.Positions)
			r.commits = txnhistory.CommitLog{}
		}
		r.commits.SetPartitions(len(t.Partitions), isFirstRead)
		if r.topic, r.TopicID = t, t.ID; r.sessions == nil {
			r.sessions = map[types.BrokerID]*session{}
		}
		return nil
	default:
		return t.Code
	}
}

// fetch sends one request to a leader, and reports whether the leader has more to read.
func (r *Reader) fetch(
	ctx context.Context, broker types.BrokerID, s *session, topicID types.TopicID, partitions []source.Partition,
) (behind bool, err error) {
	limited, cancel := clock.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := r.confirmLeader(limited, broker, partitions); err != nil {
		return false, err
	}
	for _, p := range partitions {
		tp := types.TopicPartition{Topic: transactions.StateTopic, Partition: p.Partition}
		r.mu.Lock()
		at, known := r.Positions[p.Partition]
		r.mu.Unlock()
		if !known {
			at.LastEpoch = types.NoLeaderEpoch
		}
		s.Set(source.FetchPartition{TopicPartition: tp, TopicID: topicID, Offset: at.Offset,
			CurrentEpoch: p.LeaderEpoch, LastEpoch: at.LastEpoch, MaxBytes: fetchBytes})
		defer s.Remove(tp)
	}
	sent := r.now()
	a, err := s.Fetch(limited, source.FetchLimits{MaxBytes: s.maxBytes})
	if behind = err != nil || a.Withheld; behind {
		s.maxBytes = source.ShrinkFetch(s.maxBytes)
	} else {
		s.maxBytes = min(2*s.maxBytes, fetchBytes)
	}
	if err != nil {
		return false, err
	}
	for i := range a.Partitions {
		p, take := &a.Partitions[i], r.take
		if a.RecordBytes == 0 && p.SuggestsGap(p.Asked.Offset, p.HighWatermark) { // else the others have filled the response
			take = r.passGap
		}
		more, failure := take(limited, broker, p)
		switch {
		case failure != nil && err == nil:
			err = fmt.Errorf("partition %d: %w", p.Partition, failure)
		case failure != nil:
		case more:
			behind = true
		case !a.Withheld:
			r.reachedEnd(p.Partition, broker, p.Asked.CurrentEpoch, sent)
		}
	}
	a.Release()
	r.charge(ctx, a.RecordBytes)
	if a.Throttle > 0 {
		err = cmp.Or(err, clock.Sleep(ctx, min(a.Throttle, maxThrottle)))
	}
	return behind, err
}

// lockFor locks the reader for a response. That is not current if a new leader has been read while it was under way.
func (r *Reader) lockFor(p *source.FetchedPartition) (unlock func(), isCurrent bool) {
	r.saving.Lock()
	r.mu.Lock()
	unlock = func() {
		r.mu.Unlock()
		r.saving.Unlock()
	}
	return unlock, r.Positions[p.Partition].Offset == p.Asked.Offset
}

// take applies one partition of a response, and reports whether it has more to read.
func (r *Reader) take(ctx context.Context, leader types.BrokerID, p *source.FetchedPartition) (behind bool, err error) {
	switch {
	case p.Err != nil:
		return true, p.Err
	case p.Diverging != nil || p.Code == source.CodeOffsetOutOfRange:
		return true, r.rewind(ctx, leader, p)
	case p.Code == source.CodeTopicAuthorizationFailed:
		return true, ErrDenied
	case p.Code != source.CodeNone:
		return true, p.Code
	}
	whole, err := batch.Whole(p.Records, func(batch.Header) {})
	if err != nil {
		return true, err
	}
	unlock, isCurrent := r.lockFor(p)
	defer unlock()
	if !isCurrent {
		return true, nil
	}
	next := p.Asked.Offset
	var scratch batch.Scratch
	for it := batch.Iterate(whole); it.Next(); {
		if err := batch.VerifyCRC(it.Raw); err != nil {
			return true, fmt.Errorf("batch at offset %d: %w", it.Header.BaseOffset, err)
		}
		offsets := it.Header.NextOffset() - it.Header.BaseOffset
		if it.Header.BaseOffset > next || types.Offset(it.Header.RecordsCount) < offsets {
			r.miss(p.Partition) // compaction has removed records
		}
		if !it.Header.IsControl() {
			r.applyBatch(p.Partition, it.Raw, next, &scratch)
			r.ageSkipped(it.Header.MaxTimestamp)
		}
		next = max(next, it.Header.NextOffset())
		r.Positions[p.Partition], r.changed = position{next, it.Header.PartitionLeaderEpoch}, true
	}
	return next < p.HighWatermark, nil
}

// passGap goes on from the high watermark if the log has no batch up to there, and otherwise reports more to read.
func (r *Reader) passGap(ctx context.Context, leader types.BrokerID, p *source.FetchedPartition) (bool, error) {
	isGap, err := source.IsGap(ctx, r.source, leader, p.Asked, p.HighWatermark)
	if !isGap {
		return true, err
	}
	unlock, isCurrent := r.lockFor(p)
	defer unlock()
	if !isCurrent {
		return true, nil
	}
	r.Positions[p.Partition] = position{p.HighWatermark, types.NoLeaderEpoch}
	r.miss(p.Partition)
	r.changed = true
	return false, nil
}

// applyBatch applies a batch's records from an offset on. The caller holds mu.
func (r *Reader) applyBatch(partition int32, raw []byte, from types.Offset, scratch *batch.Scratch) {
	it := batch.Records(raw, scratch)
	for it.Next() {
		if it.Record.Offset < from {
			continue
		}
		record, err := transactions.DecodeRecord(it.Record.Key, it.Record.Value)
		if err != nil {
			r.skip()
			r.miss(partition)
			record.Value = nil // what is known of the id is out of date
		}
		r.noteDecision(partition, record.ID, record.Value)
		r.apply(record.ID, it.Record.Offset, record.Value)
	}
	if it.Err() != nil {
		r.skip()
		r.miss(partition)
	}
}

// apply takes one record, whose value is nil if the id has expired. The caller holds mu.
func (r *Reader) apply(id string, offset types.Offset, value *transaction.Metadata) {
	old := r.ids.get(id)
	if value == nil {
		if old != nil {
			r.ids.put(id, nil)
		}
		return
	}
	r.Topics.add(value.Partitions)
	for old == nil && r.isFull() {
		evicted := r.ids.evict()
		if !evicted {
			r.skip()
			return
		}
		r.Evicted++
	}
	in := adoption.Apply(old, offset, value)
	r.ids.put(id, in)
	r.started = r.started || old == nil || old.StartedBy != in.StartedBy
}

func (r *Reader) isFull() bool { return len(r.ids.byID) >= r.limit || r.ids.liveBytes >= maxLiveBytes }

func (p *progress) skip() {
	p.Skipped, p.SkippedAt = p.Skipped+1, 0
	p.Topics.Unbroken = false
}

// ageSkipped forgets skipped records that no longer matter. It goes by the timestamps of the
// source's batches, so no time passes while the source is away.
func (p *progress) ageSkipped(batchTime types.Millis) {
	switch {
	case p.Skipped == 0:
	case p.SkippedAt <= 0:
		p.SkippedAt = batchTime
	case batchTime-p.SkippedAt > skippedMatters:
		p.Skipped, p.SkippedAt = 0, 0
	}
}

// rewind reads a partition again from its start, because the source no longer has our position.
func (r *Reader) rewind(ctx context.Context, leader types.BrokerID, p *source.FetchedPartition) error {
	starts, err := r.source.ListOffsets(ctx, leader, []source.OffsetQuery{{TopicPartition: p.TopicPartition, CurrentEpoch: p.Asked.CurrentEpoch, Timestamp: source.Earliest}})
	if err != nil {
		return err
	}
	start := starts[p.TopicPartition]
	if start.Code != source.CodeNone {
		return start.Code
	}
	unlock, isCurrent := r.lockFor(p)
	defer unlock()
	if !isCurrent {
		return nil
	}
	r.Positions[p.Partition] = position{start.Offset, types.NoLeaderEpoch}
	r.miss(p.Partition)
	return nil
}
