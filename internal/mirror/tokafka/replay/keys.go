package replay

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

// version orders the records of one topic's partition, also across a divergence.
type version struct {
	epoch  types.LeaderEpoch
	offset types.Offset
}

// beforeAll precedes every record of an entry.
var beforeAll = version{epoch: math.MinInt32, offset: math.MaxInt64 - 1}

func (v version) isAfter(other version) bool {
	return cmp.Or(cmp.Compare(v.epoch, other.epoch), cmp.Compare(v.offset, other.offset)) > 0
}

// never follows every offset.
const never = types.Offset(math.MaxInt64)

// keyState is what the destination has committed for one of the entry's keys.
type keyState struct {
	// newest is the offset of the last record that another producer has written. newestAt is higher if a replay has
	// repeated that record.
	newest, newestAt types.Offset
	newestTime       types.Millis
	// copied is the latest record of the entry, or of a related one, that the destination has.
	copied version
	// hasValue is set if such a record has a value. Compaction would have removed that before any later tombstone.
	hasValue bool
	// replayedAt is the offset of the last record that a replay has written. Records from outdatedFrom on are newer.
	replayedAt, outdatedFrom types.Offset
	// racedFrom is the offset from which that replay had not seen the key's records, or never if it did not keep their order.
	racedFrom types.Offset
	// endsDeleted is set if the last record to replay is a tombstone.
	endsDeleted bool
	// lateAt is the timestamp of that record if the old source accepted it after the failover, and otherwise 0.
	// Positions cannot order it and the records that the new primary accepted meanwhile, so timestamps do.
	lateAt types.Millis
	// writtenInStay is set if the standby has committed a record with the key. The destination may have lost it.
	writtenInStay bool
}

// isOverwritten reports whether a replay has put an older record after the newest one.
func (s *keyState) isOverwritten() bool {
	return s.replayedAt > s.newestAt && s.newest >= s.outdatedFrom
}

func (s *keyState) noteWritten(original, at types.Offset, timestamp types.Millis) {
	if original >= s.newest {
		s.newest, s.newestAt, s.newestTime = original, at, timestamp
	}
}

func (s *keyState) noteCopy(v version, hasValue bool) {
	if v.isAfter(s.copied) {
		s.copied = v
	}
	s.hasValue = s.hasValue || hasValue
}

// ownRecord is one of the entry's records, which the destination may never have lost.
type ownRecord struct {
	version
	content uint64
}

// uncommitted is a record of an open transaction, and its effect once that commits.
type uncommitted struct {
	at    types.Offset
	state *keyState
	apply func()
}

// keyIndex follows the entry's keys in the destination. Its size depends on the entry, and not on the topic.
type keyIndex struct {
	request    *Request
	present    *presence
	divergence meta.Divergence
	keys       map[string]*keyState
	own        map[types.Offset]ownRecord // by the offset in the destination
	open       map[int64][]uncommitted    // by producer
	// lowest is the first offset that the replay selects.
	lowest types.Offset
	// start and next bound the offsets that have been read. lastGap is the highest among them without a record.
	start, next, lastGap types.Offset
	// settled is set while the index reads what a completed replay has left, whose order that replay has checked.
	settled bool
	// readAt is when the replay had read up to the destination's end.
	readAt types.Millis
	// knowsStay is set once writtenInStay is known for every key.
	knowsStay bool
	// inPlace is set if only compaction can have removed one of the entry's records from the destination.
	inPlace bool
}

func newKeyIndex(r *Request, p *presence) *keyIndex {
	return &keyIndex{
		request: r, present: p, keys: map[string]*keyState{}, own: map[types.Offset]ownRecord{},
		open: map[int64][]uncommitted{}, lowest: r.Entry.To, lastGap: types.NoOffset, inPlace: r.deliversInPlace(),
		settled: r.isRepetition(),
	}
}

// returnEnd returns ReturnEnd if it applies to the destination, and otherwise 0.
func (r *Request) returnEnd() types.Offset {
	if r.knownDivergence() == nil {
		return 0
	}
	return r.ReturnEnd
}

// isRepetition reports whether a replay of the entry into the destination has run to its end before. The topic may have
// had another id then, if a return has copied it since.
func (r *Request) isRepetition() bool {
	return slices.ContainsFunc(r.Entry.Replays, func(done vault.Replay) bool {
		return done.Topic == r.Topic && done.Partition == r.Partition
	})
}

// addOwn takes any committed record of the entry.
func (k *keyIndex) addOwn(h *batch.Header, rec *batch.Record) {
	k.own[k.present.offsetOf(k.request, rec.Offset)] = ownRecord{
		version: version{h.PartitionLeaderEpoch, rec.Offset}, content: k.present.hash(asClientRecord(rec)),
	}
}

// addSelected takes the records that the request replays, in order.
func (k *keyIndex) addSelected(_ *batch.Header, rec *batch.Record) error {
	k.lowest = min(k.lowest, rec.Offset)
	if rec.Key != nil {
		k.keys[string(rec.Key)] = &keyState{
			newest: types.NoOffset, newestAt: types.NoOffset, replayedAt: types.NoOffset, copied: beforeAll,
			endsDeleted: rec.Value == nil,
		}
		if k.request.Settings.Compact && k.request.isLate(rec.Timestamp) {
			k.keys[string(rec.Key)].lateAt = rec.Timestamp
		}
	}
	return nil
}

// isLate reports whether a timestamp in the entry lies between the failover and the saving of the entry.
func (r *Request) isLate(timestamp types.Millis) bool {
	d := r.knownDivergence()
	return d != nil && d.At > 0 && r.ReturnEnd > 0 && d.At < timestamp && timestamp <= r.Entry.At
}

// newerFrom returns the destination's first offset that is newer than an offset of the entry.
func (k *keyIndex) newerFrom(own types.Offset) types.Offset {
	if k.divergence.Renumbered || own >= k.request.Entry.To {
		return k.divergence.Offset
	}
	return min(k.divergence.Offset, k.request.Entry.KafkaOffset(own)+1)
}

// skipTo notes that the offsets below one have been read.
func (k *keyIndex) skipTo(at types.Offset) {
	if at > k.next {
		k.lastGap, k.next = at-1, at
	}
}

func (k *keyIndex) observe(s stored) {
	at := types.Offset(s.Offset)
	if at < k.next {
		return
	}
	k.skipTo(at)
	k.next++
	if own, expected := k.own[at]; k.inPlace && expected && own.content != k.present.hash(s.Record) {
		k.inPlace = false // Kafka has truncated its log
	}
	if s.control {
		if s.commits() {
			for _, record := range k.open[s.ProducerID] {
				record.apply()
			}
		}
		delete(k.open, s.ProducerID)
		return
	}
	state := k.keys[string(s.Key)]
	if state == nil || s.Key == nil {
		return
	}
	apply := k.effectOf(s, state)
	if s.transactional {
		k.open[s.ProducerID] = append(k.open[s.ProducerID], uncommitted{at: at, state: state, apply: apply})
		return
	}
	apply()
}

// effectOf returns the change that a record makes to its key. Transactions can apply those out of order.
func (k *keyIndex) effectOf(s stored, state *keyState) func() {
	at, hasValue := types.Offset(s.Offset), s.Value != nil
	written := types.Millis(s.Timestamp.UnixMilli())
	replayed := func(outdatedFrom, racedFrom types.Offset) {
		if at > state.replayedAt {
			state.replayedAt, state.outdatedFrom, state.racedFrom = at, outdatedFrom, racedFrom
		}
	}
	// A kept tail is not newer than itself. In a compacted topic, only what follows one of its records can replace that.
	if k.inPlace && at < k.request.tailEndHere() && (!k.request.Settings.Compact || at < k.request.Entry.From) {
		return func() {}
	}
	if own, expected := k.own[at]; expected && own.content == k.present.hash(s.Record) {
		return func() { state.noteCopy(own.version, hasValue) }
	}
	if original, ok := repeatedOffset(k.request, s.Record); ok {
		return func() {
			state.noteWritten(original, at, written)
			replayed(original+1, original+1)
		}
	}
	if v, related := k.versionOf(s); related {
		return func() {
			state.noteCopy(v, hasValue)
			wasSeen := k.settled || state.newest < k.request.returnEnd()
			wonByTimestamp := wasSeen && written > state.newestTime
			outdatedFrom := k.newerFrom(v.offset)
			if wonByTimestamp { // only over that record, because a transaction that is still open may have a newer one
				outdatedFrom = max(outdatedFrom, state.newest+1)
			}
			replayed(outdatedFrom, comparedTo(s.Record))
		}
	}
	if at < k.request.returnEnd() && state.lateAt > 0 && written < state.lateAt {
		return func() {}
	}
	return func() { state.noteWritten(at, at, written) }
}

// versionOf places a record that a replay has written among the entry's, if their order is known.
func (k *keyIndex) versionOf(s stored) (v version, related bool) {
	id, replayed := originOf(s.Headers)
	if !replayed {
		return v, false
	}
	r, entry := k.request, lastHeader(s.Record, HeaderEntry)
	epoch, badEpoch := strconv.ParseInt(id.epoch, 10, 32)
	offset, badOffset := strconv.ParseInt(id.offset, 10, 64)
	v = version{types.LeaderEpoch(epoch), types.Offset(offset)}
	switch {
	case entry == r.Entry.ID, slices.Contains(r.SameLog, entry):
	case slices.Contains(r.Earlier, entry):
		return beforeAll, true
	case !r.hasTakenOver(id, v.offset):
		return beforeAll, false
	}
	return v, badEpoch == nil && badOffset == nil
}

// hasTakenOver reports whether a replayed record came from an entry that the request's entry has replaced since. The ids of
// those entries are not all kept, because a growing tail replaces its entry every few seconds.
func (r *Request) hasTakenOver(id origin, at types.Offset) bool {
	e := &r.Entry
	isOfPartition := id.topic == e.Topic && id.partition == strconv.Itoa(int(e.Partition))
	return e.AtKafka != nil && len(e.AtKafka.Replaces) > 0 && isOfPartition && e.From <= at && at < e.To
}

// leavesOut counts a record that could replace a newer value or revive a deleted key. k may be nil.
func (k *keyIndex) leavesOut(h *batch.Header, rec *batch.Record, out *Result) bool {
	switch {
	case k == nil, rec.Key == nil && !k.request.isOwnPartition():
		return false
	case k.leavesOutForOwnPartition(h, rec, out):
		return true
	case k.request.mayBeNewerElsewhere(rec.Key):
		k.request.noteOvertaken(rec.Offset, out)
		return true
	}
	return false
}

func (k *keyIndex) leavesOutForOwnPartition(h *batch.Header, rec *batch.Record, out *Result) bool {
	if !k.request.Settings.Compact {
		return k.leavesOutForOrder(h, rec, out)
	}
	if rec.Key == nil { // the topic has become compacted since, so the cleaner would have discarded it
		out.Superseded++
		out.Keyless++
		return true
	}
	state, from := k.keys[string(rec.Key)], k.newerFrom(rec.Offset)
	switch {
	case state.newest >= from, state.writtenInStay, state.copied.isAfter(version{h.PartitionLeaderEpoch, rec.Offset}):
		out.Superseded++
	case state.hasValue, k.request.Insist, !k.request.isOwnPartition():
		return false
	case k.divergence.Trimmed, k.start > from:
		out.Uncertain++
	case !k.mayHaveLostTombstone(from):
		return false
	case !state.endsDeleted && k.inPlace: // compaction removes a value only in favour of a newer record
		out.Superseded++
	case !state.endsDeleted:
		out.Uncertain++
	case rec.Value != nil: // the key ends deleted in either case
		out.Superseded++
	default:
		return false
	}
	return true
}
