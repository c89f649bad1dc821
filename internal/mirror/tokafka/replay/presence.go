package replay

import (
	"cmp"
	"context"
	"encoding/binary"
	"hash/maphash"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

// stored is a record or marker in the destination.
type stored struct {
	*kgo.Record
	transactional, control, appendTime bool
}

// commits reports whether a control record is a commit marker.
func (s stored) commits() bool { return len(s.Key) >= 4 && binary.BigEndian.Uint16(s.Key[2:]) == 1 }

// replayedRecord identifies what a replay wrote. The origin is not enough, because offsets and
// leader epochs start over in a topic that was recreated.
type replayedRecord struct {
	origin
	content   uint64
	timestamp int64 // or brokerTime
}

// brokerTime stands for a timestamp that the destination has replaced with its own.
const brokerTime = math.MinInt64

// presence finds the entry's records that the destination has: those that a replay wrote, by
// their headers and content, and those that it never lost, by their offset and content.
type presence struct {
	replayed map[replayedRecord]bool
	// retries is nil if the destination can have none.
	retries *vault.Retries

	seed maphash.Seed
	// expected holds the entry's records by the offset that they would have in the destination.
	expected map[types.Offset]expectedRecord
	// renumbered holds those offsets by the entry's own, where a return has renumbered the records.
	renumbered map[types.Offset]types.Offset
	// found is true for committed records that are equal, and false for anything else at such an offset.
	found     map[types.Offset]bool
	undecided map[int64][]types.Offset // by producer
	equal     int
	// first and last bound the offsets that were read.
	first, last types.Offset
	// isTail is set for a failover's tail. The standby has given its offsets to other records, which can have equal contents,
	// but not its leader epochs.
	isTail bool
}

type expectedRecord struct {
	content uint64
	epoch   types.LeaderEpoch
}

// findPresent reads the destination from the first offset that can hold the entry's records, or newer ones with their
// keys. The index is nil unless the replay follows keys.
func findPresent(ctx context.Context, r *Request, d destination, fates map[types.Offset]fate) (*presence, *keyIndex, error) {
	p := &presence{replayed: map[replayedRecord]bool{}, seed: maphash.MakeSeed(), expected: map[types.Offset]expectedRecord{},
		found: map[types.Offset]bool{}, undecided: map[int64][]types.Offset{}, renumbered: map[types.Offset]types.Offset{}}
	var keys *keyIndex
	if r.followsKeys() {
		keys = newKeyIndex(r, p)
	}
	from, err := p.expect(ctx, r, d, fates, keys)
	if err != nil {
		return nil, nil, err
	}
	if keys == nil {
		return p, nil, p.scan(ctx, r, d, from, func(stored) {})
	}
	if err := eachSelected(ctx, r, fates, new(Result), keys.addSelected); err != nil {
		return nil, nil, err
	}
	keys.divergence = r.divergence(from)
	isLocated := r.knownDivergence() != nil || r.WritableFrom != nil
	if newer := keys.newerFrom(keys.lowest); isLocated && (r.Settings.Compact || newer < from) {
		from = newer
	}
	keys.next = from
	if err := p.scan(ctx, r, d, from, keys.observe); err != nil {
		return nil, nil, err
	}
	keys.start = p.first
	keys.settled = false
	keys.skipTo(p.last + 1)
	if err := keys.catchUp(ctx, d); err != nil {
		return nil, nil, err
	}
	keys.readAt = types.Millis(time.Now().UnixMilli())
	if err := keys.readStay(ctx); err != nil {
		return nil, nil, err
	}
	return p, keys, nil
}

// scan reads the destination once, also for another observer.
func (p *presence) scan(ctx context.Context, r *Request, d destination, from types.Offset, observe func(stored)) (err error) {
	p.first, p.last, err = d.scan(ctx, from, func(s stored) {
		p.observe(s)
		observe(s)
	})
	if err != nil {
		return err
	}
	p.retries, err = r.findRetries(ctx, d)
	return err
}

// expect notes the records that the destination may never have lost, and returns the first offset that can hold any
// of the entry's. keys may be nil.
func (p *presence) expect(
	ctx context.Context, r *Request, d destination, fates map[types.Offset]fate, keys *keyIndex,
) (from types.Offset, err error) {
	if !r.isOwnPartition() {
		return 0, nil
	}
	// A topic that ended below the entry has an earlier replay at lower offsets. Those records
	// have their own timestamps, or the broker's, which is later than the entry.
	oldest := cmp.Or(r.Entry.At, math.MaxInt64)
	p.isTail = r.Entry.Cause == vault.CauseSourceTail && (r.Retries != nil || r.keepsProducerIDs)
	mayBeInPlace := !r.Deliver && (!p.isTail || r.isSavedFromDestination() || r.keepsProducerIDs)
	err = walk(ctx, r, func(h *batch.Header, raw []byte) error {
		if new(Result).leftOut(h, fates[h.BaseOffset], r.OpenTransactions) {
			return nil
		}
		return eachRecord(raw, func(rec *batch.Record) error {
			if at := r.Entry.AtKafka; at != nil && at.Renumbered != nil &&
				rec.Offset >= max(at.Renumbered.From, r.Entry.From) {
				p.renumbered[rec.Offset] = at.Renumbered.Begin + types.Offset(len(p.renumbered))
			}
			if keys != nil {
				keys.addOwn(h, rec)
			}
			if r.isRewritten(h, fates[h.BaseOffset]) && !r.onlyOutput {
				return nil
			}
			if mayBeInPlace {
				p.expected[p.offsetOf(r, rec.Offset)] = expectedRecord{p.hash(asClientRecord(rec)), h.PartitionLeaderEpoch}
			}
			oldest = min(oldest, rec.Timestamp)
			return nil
		})
	})
	known := r.knownDivergence()
	if known != nil && known.Renumbered && (r.Deliver || r.belongs != nil) { // only restored records precede it
		return known.Offset, err
	}
	if known != nil && !known.Renumbered {
		from = known.Offset
		if r.ReturnEnd > 0 { // a rebuild after an aborted append leaves a shorter log
			from = min(from, r.ReturnEnd)
		}
	} else if err == nil && oldest > 0 {
		from, err = d.firstAt(ctx, oldest)
	}
	from = min(from, r.Entry.From, r.Entry.KafkaOffset(r.Entry.From))
	if len(p.renumbered) > 0 {
		from = min(from, r.Entry.AtKafka.Renumbered.Begin)
	}
	return from, err
}

// offsetOf returns the offset that one of the entry's records would have in the destination.
func (p *presence) offsetOf(r *Request, own types.Offset) types.Offset {
	if at, ok := p.renumbered[own]; ok {
		return at
	}
	return r.Entry.KafkaOffset(own)
}

func (p *presence) observe(s stored) {
	at := types.Offset(s.Offset)
	if id, ok := originOf(s.Headers); ok {
		written := p.identify(id, s.Record)
		if s.appendTime {
			written.timestamp = brokerTime
		}
		p.replayed[written] = true
	}
	want, expected := p.expected[at]
	if expected {
		p.found[at] = false
	}
	switch {
	case s.control:
		if s.commits() {
			p.confirm(p.undecided[s.ProducerID]...)
		}
		delete(p.undecided, s.ProducerID)
	case !expected, p.hash(s.Record) != want.content, p.isTail && types.LeaderEpoch(s.LeaderEpoch) != want.epoch:
	case s.transactional:
		p.undecided[s.ProducerID] = append(p.undecided[s.ProducerID], at)
	default:
		p.confirm(at)
	}
}

// identify takes a record that ends with the headers of a replay.
func (p *presence) identify(id origin, r *kgo.Record) replayedRecord {
	own := kgo.Record{Key: r.Key, Value: r.Value, Headers: r.Headers[:max(len(r.Headers)-originHeaders, 0)]}
	for _, optional := range []string{HeaderCompared, HeaderTimestamp} {
		if last := len(own.Headers) - 1; last >= 0 && own.Headers[last].Key == optional {
			own.Headers = own.Headers[:last]
		}
	}
	id.timeline = "" // an entry from the local log names it, and one with the same record from Kafka does not
	return replayedRecord{id, p.hash(&own), r.Timestamp.UnixMilli()}
}

// countsAsPresent counts a record that the destination has in any form.
func (p *presence) countsAsPresent(r *Request, id origin, written *kgo.Record, out *Result) bool {
	switch {
	case p.wasReplayed(id, written):
	case !r.Deliver && p.isInPlace(r, p.offsetOf(r, originalOffset(written))):
		out.InPlace++
	case p.retries.IsRetried(originalOffset(written)):
		out.Retried++
	default:
		return false
	}
	out.Present++
	return true
}

// wasReplayed reports whether an earlier replay wrote the record that this one would write.
func (p *presence) wasReplayed(id origin, r *kgo.Record) bool {
	want := p.identify(id, r)
	return p.replayed[want] || p.replayed[replayedRecord{want.origin, want.content, brokerTime}]
}

func (p *presence) confirm(offsets ...types.Offset) {
	for _, at := range offsets {
		p.found[at] = true
	}
	p.equal += len(offsets)
}

// isInPlace reports whether the destination never lost the record that belongs at an offset. If
// everything that it has at the entry's offsets is equal, a gap is a record that compaction
// has removed, and writing it would bring back an old value. That does not hold for a tail that is known to be removed.
func (p *presence) isInPlace(r *Request, at types.Offset) bool {
	equal, found := p.found[at]
	if r.Entry.IsLostIn(r.TopicID) && r.isOwnPartition() { // what is missing below the loss was deleted or compacted
		return equal || !found && at < min(r.Entry.AtKafka.KeptTo, p.last+1)
	}
	if r.knownDivergence() != nil && r.Entry.Cause == vault.CauseSourceTail {
		return equal
	}
	return equal || !found && p.equal > 0 && p.equal == len(p.found) && p.first <= at && at <= p.last
}

func (p *presence) hash(r *kgo.Record) uint64 {
	var h maphash.Hash
	h.SetSeed(p.seed)
	field := func(b []byte) {
		maphash.WriteComparable(&h, len(b))
		maphash.WriteComparable(&h, b == nil)
		_, _ = h.Write(b) // never fails
	}
	maphash.WriteComparable(&h, r.Timestamp.UnixMilli())
	field(r.Key)
	field(r.Value)
	for _, header := range r.Headers {
		maphash.WriteComparable(&h, header.Key)
		field(header.Value)
	}
	return h.Sum64()
}

func asClientRecord(rec *batch.Record) *kgo.Record {
	out := &kgo.Record{Offset: int64(rec.Offset), Key: rec.Key, Value: rec.Value, Timestamp: timeOf(rec.Timestamp)}
	for _, h := range rec.Headers() {
		out.Headers = append(out.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
	}
	return out
}
