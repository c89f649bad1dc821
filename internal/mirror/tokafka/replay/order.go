package replay

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

// Replaying a record after a newer record with the same key is right in a topic of events. In a topic of changes to a table, it
// resets the row to an old value. A broker cannot distinguish the two kinds of topic, so a replay in order leaves such
// overtaken records in the vault.

// followsKeys reports whether the replay depends on the destination's newer records of the entry's keys.
func (r *Request) followsKeys() bool { return r.Settings.Compact || r.InOrder && !r.lacksKeys }

var errHasKey = errors.New("a record has a key")

// lookForKeys sets lacksKeys. Without keys, the replay need not decode the destination's newer records.
func (r *Request) lookForKeys(ctx context.Context, fates map[types.Offset]fate) error {
	if !r.InOrder {
		return nil
	}
	err := eachSelected(ctx, r, fates, new(Result), func(_ *batch.Header, rec *batch.Record) error {
		if rec.Key != nil {
			return errHasKey
		}
		return nil
	})
	if errors.Is(err, errHasKey) {
		return nil
	}
	r.lacksKeys = true
	return err
}

// leavesOutForOrder counts a record if a destination that is not compacted has, or may have had, a newer one with its key.
func (k *keyIndex) leavesOutForOrder(h *batch.Header, rec *batch.Record, out *Result) bool {
	if rec.Key == nil {
		return false
	}
	r, state, from := k.request, k.keys[string(rec.Key)], k.newerFrom(rec.Offset)
	switch {
	case state.newest >= from, state.copied.isAfter(version{h.PartitionLeaderEpoch, rec.Offset}):
		r.noteOvertaken(rec.Offset, out)
	case r.hasLostNewer(k.start, from), r.lacksNewer:
		r.noteUnchecked(rec.Offset, out)
	default:
		return false
	}
	return true
}

// hasLostNewer reports whether a destination that can be read from start on has lost records from an offset on.
func (r *Request) hasLostNewer(start, from types.Offset) bool {
	if r.isSavedFromDestination() { // the entry has the offsets up to its end, unless the standby has reused them
		from = max(from, min(r.Entry.To, *cmp.Or(r.WritableFrom, &r.Entry.To)))
	}
	known := r.knownDivergence()
	return r.isOwnPartition() && (start > from || known != nil && known.Trimmed)
}

// mayHaveLostReplayed reports whether a destination has deleted offsets at which an interrupted replay may have written records
// with timestamps from oldest on. In a compacted topic, the keys decide.
func (r *Request) mayHaveLostReplayed(ctx context.Context, d destination, oldest types.Millis) (bool, error) {
	start := d.logStart()
	switch known, inferred := r.knownDivergence(), r.divergence(0); {
	case !r.InOrder, r.Settings.Compact, start == 0:
		return false, nil
	case known != nil:
		return r.Local == nil && start > max(known.Offset, r.ReturnEnd), nil
	case r.Insist:
		return false, nil
	case !inferred.Renumbered:
		return r.hasLostNewer(start, inferred.Offset), nil
	}
	// Nothing relates the offsets, so only a first record that is older than the entry shows that the log reaches back.
	first, err := d.firstAt(ctx, max(oldest, 1))
	return first <= start, err
}

// isTailAgain reports whether a rebuild has saved one of the entry's offsets as older, although it follows the failover point.
// An aborted append had kept that tail at Kafka, and only the tail's own entry has the verdict on its retries and keys.
func (r *Request) isTailAgain(at types.Offset) bool {
	known := r.knownDivergence()
	return r.InOrder && r.Entry.Cause == vault.CauseSourceOnly && r.ReturnEnd > 0 && known != nil && at >= known.Offset
}

// lacksNewer reports whether the standby or an earlier replay to this partition has found newer records missing. That still
// holds after a renumbering, whose offsets no longer show it. A promoted standby's own offsets do. verdict may be nil.
func (j *Job) lacksNewer(verdict *vault.Retries) bool {
	if verdict != nil {
		return verdict.Trimmed && j.isOwnPartition()
	}
	if j.Cluster == UnrelatedCluster || j.WritableFrom != nil {
		return false
	}
	return slices.ContainsFunc(j.Entry.Replays, func(earlier vault.Replay) bool {
		return earlier.Topic == j.Topic && earlier.Partition == j.Partition && earlier.Unchecked > 0
	})
}

// noteUnchecked counts a record as left out because the newer records are gone, or cannot decide about it.
func (r *Request) noteUnchecked(at types.Offset, out *Result) {
	out.Unchecked++
	r.noteOvertaken(at, out)
}

// noteOvertaken counts the entry's record at an offset as left out.
func (r *Request) noteOvertaken(at types.Offset, out *Result) {
	out.Overtaken++
	r.settled.set(at, false)
}

// originalOffset returns the offset in its entry of a record that is about to be written.
func originalOffset(written *kgo.Record) types.Offset {
	at, _ := strconv.ParseInt(lastHeader(written, HeaderOffset), 10, 64) // the replay has formatted it
	return types.Offset(at)
}

// settledMax is the most offsets that an entry may span if a replay is to store its progress. Their bitmap takes a third of a megabyte.
const settledMax = 2_000_000

// offsetSet has a bit for each offset of an entry. A nil set is empty, and stays so.
type offsetSet struct {
	from types.Offset
	mu   sync.Mutex // RunPlaced writes to several partitions at once
	bits []byte
}

// newOffsetSet returns the offsets of the records that any of the replays has written or found, or nil if the entry is too large.
func newOffsetSet(e *vault.Entry, replays []vault.Replay) *offsetSet {
	if e.To-e.From > settledMax {
		return nil
	}
	s := &offsetSet{from: e.From, bits: make([]byte, max(e.To-e.From+7, 0)/8)}
	for _, r := range replays {
		for i := range min(len(r.Settled), len(s.bits)) {
			s.bits[i] |= r.Settled[i]
		}
	}
	return s
}

func (s *offsetSet) covers(at types.Offset) bool {
	return s != nil && at >= s.from && (at-s.from)/8 < types.Offset(len(s.bits))
}

func (s *offsetSet) has(at types.Offset) bool {
	if !s.covers(at) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bits[(at-s.from)/8]&(1<<((at-s.from)%8)) != 0
}

func (s *offsetSet) set(at types.Offset, isMember bool) {
	if !s.covers(at) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	i, bit := (at-s.from)/8, byte(1)<<((at-s.from)%8)
	s.bits[i] &^= bit
	if isMember {
		s.bits[i] |= bit
	}
}

// progressSoFar returns the unfinished replays in order that the job continues. A job for a kept tail ignores the progress
// of a replay by id, which may only have found those records at their old offsets, behind the groups' positions.
func (j *Job) progressSoFar() []vault.Replay {
	if j.Insist || j.Cluster == UnrelatedCluster {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(j.Entry.Replays), func(r vault.Replay) bool {
		isSameWay := r.Topic == j.Topic && r.Partition == j.Partition && (r.Delivered || !j.isKept())
		return r.HasEnded() || !isSameWay
	})
}
