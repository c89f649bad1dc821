package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// Producers choose a key's partition by the topic's partition count. Once that has changed, a key's newer records can be
// in any partition. A replay in order then reads the other partitions too, and leaves such keys in the vault. It does so
// in a compacted topic as well, because equal keys in two partitions need not be the same row.

// ErrKeysElsewhere is the error of a replay into a Log that cannot read the topic's other partitions. It has written nothing.
var ErrKeysElsewhere = errors.New("newer records with their keys can be in other partitions, " +
	"which only `tidemark vault replay` compares")

// KeySearch finds the partitions that have newer records with the keys of some entries of one topic. The jobs of those
// entries share it, so that each partition is read once.
type KeySearch struct {
	entries []Held

	once sync.Once
	err  error
	mu   sync.Mutex // guards the next two while the search runs
	// found has an element for each key of the entries, with the partitions that have a newer record.
	found map[string][]int32
	// incomplete are the partitions from which retention or compaction may have removed newer records.
	incomplete []int32
}

// NewKeySearch returns a search that begins when the first job needs it.
func NewKeySearch(entries ...Held) *KeySearch {
	return &KeySearch{entries: entries, found: map[string][]int32{}}
}

// siblings are the partitions of a destination's topic, in any of which the entry's keys can have newer records.
type siblings struct {
	search     *KeySearch
	partitions int32
	// divergences says for the first partitions where their newer records begin.
	divergences []meta.Divergence
	// keyPartitions is as in status.SavedTail.
	keyPartitions int32
}

// haveChanged reports whether the partition count is known to have changed, and is not only unknown.
func (s *siblings) haveChanged() bool { return s.keyPartitions > 0 && s.keyPartitions != s.partitions }

// siblingsOf returns nil if the entry's keys can only be in its own partition.
func (j *Job) siblingsOf() *siblings {
	own := j.tail()
	isSettled := own.KeyPartitions == j.Partitions && !j.IsDirected && !j.IsPlaced()
	if j.Topic != j.Entry.Topic || j.Partitions <= 1 || isSettled {
		return nil
	}
	s := &siblings{search: j.Search, partitions: j.Partitions, divergences: own.Siblings, keyPartitions: own.KeyPartitions}
	if j.IsPlaced() {
		s.divergences = own.Repartitioned
	}
	if s.search == nil {
		s.search = NewKeySearch(Held{Entry: j.Entry, Open: j.Open})
	}
	return s
}

// searchSiblings completes the search, if the request depends on it.
func (r *Request) searchSiblings(ctx context.Context) error {
	if !r.InOrder || r.lacksKeys || r.siblings == nil {
		return nil
	}
	if r.Local != nil && r.LocalSibling == nil {
		return ErrKeysElsewhere
	}
	s := r.siblings.search
	s.once.Do(func() { s.err = s.run(ctx, *r) })
	return s.err
}

// mayBeNewerElsewhere reports whether another partition has, or may have had, a newer record with a key.
func (r *Request) mayBeNewerElsewhere(key []byte) bool {
	if !r.InOrder || r.siblings == nil || key == nil {
		return false
	}
	s, isOther := r.siblings.search, func(n int32) bool { return n != r.Partition }
	partitions, wasSought := s.found[string(key)]
	return !wasSought || slices.ContainsFunc(partitions, isOther) || slices.ContainsFunc(s.incomplete, isOther)
}

func (s *KeySearch) run(ctx context.Context, r Request) error {
	oldest, err := s.readKeys(ctx, r)
	if err != nil {
		return err
	}
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(placementLanes)
	for n := range r.siblings.partitions {
		if len(s.entries) == 1 && n == r.Partition && r.belongs == nil {
			continue // the replay reads its own partition
		}
		readers.Go(func() error {
			if err := s.searchPartition(ctx, r, n, oldest); err != nil {
				return fmt.Errorf("compare the keys with partition %d: %w", n, err)
			}
			return nil
		})
	}
	return readers.Wait()
}

// readKeys notes the entries' keys, and returns their oldest timestamp. It passes over an unreadable entry of another
// job, whose keys then count as changed.
func (s *KeySearch) readKeys(ctx context.Context, r Request) (oldest types.Millis, err error) {
	oldest = r.Entry.At
	firstIn := map[string]int32{}
	for _, e := range s.entries {
		isOwn := e.ID == r.Entry.ID
		if isOwn {
			e.Open = r.Open // the job has just read this copy
		}
		err := walk(ctx, &Request{Entry: e.Entry, Open: e.Open}, func(h *batch.Header, raw []byte) error {
			return eachRecord(raw, func(rec *batch.Record) error {
				if h.IsControl() || rec.Key == nil {
					return nil
				}
				key := string(rec.Key)
				if first, isKnown := firstIn[key]; !isKnown {
					firstIn[key], s.found[key] = e.Partition, nil
				} else if first != e.Partition && r.mayHaveKeysInOtherTails() {
					s.note(first, key)
					s.note(e.Partition, key)
				}
				oldest = min(oldest, rec.Timestamp)
				return nil
			})
		})
		if err != nil && isOwn {
			return 0, err
		}
	}
	return oldest, nil
}

// mayHaveKeysInOtherTails reports whether a key can have moved to another partition while Kafka accepted the tails. Nothing
// then shows which of its records is the newer one.
func (r *Request) mayHaveKeysInOtherTails() bool {
	return r.Entry.AtKafka != nil && r.belongs == nil && r.siblings.haveChanged()
}

// openSibling returns partition n of the request's topic for reading.
func openSibling(ctx context.Context, r Request, n int32) (destination, func(), error) {
	if r.Local == nil {
		r.Partition = n
		return openDestination(ctx, &r, new(Result))
	}
	held := r.LocalSibling(n)
	if held == nil {
		return nil, nil, ErrKeysElsewhere
	}
	return &localWriter{log: held}, func() {}, nil
}

func (s *KeySearch) searchPartition(ctx context.Context, r Request, n int32, oldest types.Millis) error {
	d, release, err := openSibling(ctx, r, n)
	if err != nil {
		return err
	}
	defer release()
	var from types.Offset
	if oldest > 0 {
		from, err = d.firstAt(ctx, oldest)
	}
	if err != nil {
		return err
	}
	known, isKnown := r.divergenceOfSibling(n)
	if isKnown { // positions decide where they can, because producers choose the timestamps
		from = min(from, known.Offset)
	}
	keys := newerKeys{sought: s, partition: n, open: map[int64][]string{}, countsReplayed: r.mayHaveKeysInOtherTails()}
	first, last, err := d.scan(ctx, from, keys.observe)
	if err != nil {
		return err
	}
	for _, undecided := range keys.open {
		s.note(n, undecided...)
	}
	hasGaps := known.Compacted || keys.read < int64(last+1-first)
	mayHaveExpired := types.Millis(time.Now().UnixMilli())-max(known.At, oldest) >= r.Settings.DeleteRetention
	mayLackTombstones := r.Settings.Compact && r.siblings.haveChanged() && hasGaps && mayHaveExpired
	if isKnown && (known.Trimmed || first > known.Offset) || mayLackTombstones {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.incomplete = append(s.incomplete, n)
	}
	return nil
}

// divergenceOfSibling returns where the newer records of a partition begin, if the entry's operation shows that.
func (r *Request) divergenceOfSibling(n int32) (d meta.Divergence, isKnown bool) {
	if all := r.siblings.divergences; int(n) < len(all) && all[n].TopicID == r.TopicID {
		return all[n], true
	}
	return d, r.siblings.haveChanged() && n >= r.siblings.keyPartitions
}

// note records that a partition has newer records with some keys.
func (s *KeySearch) note(partition int32, keys ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, key := range keys {
		if !slices.Contains(s.found[key], partition) {
			s.found[key] = append(s.found[key], partition)
		}
	}
}

func (s *KeySearch) seeks(key []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, isSought := s.found[string(key)]
	return isSought && key != nil
}

// newerKeys follows one partition's records for a search.
type newerKeys struct {
	sought    *KeySearch
	partition int32
	open      map[int64][]string // the keys in open transactions, by producer
	read      int64
	// countsReplayed is set if a record from another partition's tail can be newer.
	countsReplayed bool
}

func (k *newerKeys) observe(s stored) {
	k.read++
	_, isReplayed := originOf(s.Headers)
	switch {
	case s.control:
		if s.commits() {
			k.sought.note(k.partition, k.open[s.ProducerID]...)
		}
		delete(k.open, s.ProducerID)
	case isReplayed && !k.countsReplayed, !k.sought.seeks(s.Key):
	case s.transactional:
		k.open[s.ProducerID] = append(k.open[s.ProducerID], string(s.Key))
	default:
		k.sought.note(k.partition, string(s.Key))
	}
}
