// Package retries finds the records of a tail that their producers have sent again to the new primary, because the old
// one's response was lost.
//
// A retry has the producer id, the epoch and the sequence number of its original. Equal contents never prove a retry. They
// only raise a doubt where a producer's numbers cannot decide: it has none, or it has bumped its epoch, which renumbers
// the batches that are not acknowledged. Timestamps decide nothing, because brokers and some clients set them again at each
// attempt. Transactions are left out, because a failover aborts them.
package retries

import (
	"errors"
	"hash/maphash"
	"math"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

// Batches visits a sequence of batches in order. It can be called more than once, and returns the error of visit.
type Batches func(visit func(h *batch.Header, raw []byte) error) error

// Search compares a tail with the records that the new primary has accepted.
type Search struct {
	Tail, Newer Batches
	// IsCopy is set if Newer may have been copied under other producer ids, so that any equal record raises a doubt.
	IsCopy bool
}

// recordsAtOnce bounds the memory of a search. Newer is read once for each part of a tail of this size.
const recordsAtOnce = 1_000_000

// AddTo adds what the search finds to a verdict.
func (s Search) AddTo(verdict *vault.Retries) error { return s.addInParts(verdict, recordsAtOnce) }

func (s Search) addInParts(verdict *vault.Retries, size int) error {
	var retried, doubtful []batch.Range
	for from := types.Offset(0); from < math.MaxInt64; {
		p := newPart(s.IsCopy, from)
		if err := p.index(s.Tail, size); err != nil {
			return err
		}
		from = p.To
		if len(p.contents) == 0 {
			continue
		}
		if err := s.Newer(p.observe); err != nil {
			return err
		}
		if !p.hasFound {
			continue
		}
		err := p.eachRecord(s.Tail, func(h *batch.Header, r *batch.Record) {
			content := p.contentOf(h, r)
			switch {
			case p.sent[identityOf(h, r, content)]:
				retried = withOffset(retried, r.Offset)
			case p.contents[content] > rankOf(h): // it may have been sent again under other numbers
				doubtful = withOffset(doubtful, r.Offset)
			}
		})
		if err != nil {
			return err
		}
	}
	verdict.Add(retried, doubtful)
	return nil
}

// withOffset takes an offset above all ranges.
func withOffset(ranges []batch.Range, at types.Offset) []batch.Range {
	if last := len(ranges) - 1; last >= 0 && ranges[last].To == at {
		ranges[last].To++
		return ranges
	}
	return append(ranges, batch.Range{From: at, To: at + 1})
}

// CanBeRetried reports whether a producer may have sent a batch to both clusters.
func CanBeRetried(h *batch.Header) bool { return !h.IsTransactional() && !h.IsControl() }

// identity is what a record shares with its retry. It includes the contents, because a client that has forgotten a topic
// uses its sequence numbers again for other records.
type identity struct {
	producer types.ProducerID
	epoch    int16
	sequence int32
	content  uint64
}

func identityOf(h *batch.Header, r *batch.Record, content uint64) identity {
	return identity{h.ProducerID, h.ProducerEpoch, (h.BaseSequence + r.OffsetDelta) & math.MaxInt32, content}
}

// writer is what a part of the tail has of one producer.
type writer struct {
	firstEpoch int16
	// lowest and highest bound its sequence numbers.
	lowest, highest int32
}

// anyone stands for the producers that have no id, and for all producers of a copy.
const anyone types.ProducerID = -1

// rank orders the epochs of one producer. The zero value is below all of them.
type rank int32

// afterAll is the rank of a newer record that anyone has written.
const afterAll rank = math.MaxInt32

func rankOf(h *batch.Header) rank { return rank(max(h.ProducerEpoch, 0)) + 1 }

// part is the search for some offsets of a tail.
type part struct {
	batch.Range
	isCopy  bool
	seed    maphash.Seed
	scratch batch.Scratch

	writers map[types.ProducerID]writer
	// contents has a key for each of the part's records, with the highest rank of the newer records that are equal.
	contents map[uint64]rank
	// sent has the identities of those.
	sent     map[identity]bool
	hasFound bool
}

func newPart(isCopy bool, from types.Offset) *part {
	return &part{
		Range: batch.Range{From: from, To: math.MaxInt64}, isCopy: isCopy, seed: maphash.MakeSeed(),
		writers: map[types.ProducerID]writer{}, contents: map[uint64]rank{}, sent: map[identity]bool{},
	}
}

// index reads the part, which ends with the batch that gives it size records.
func (p *part) index(tail Batches, size int) error {
	return p.eachRecord(tail, func(h *batch.Header, r *batch.Record) {
		sequence := identityOf(h, r, 0).sequence
		w, isKnown := p.writers[p.writerOf(h)]
		if !isKnown {
			w = writer{firstEpoch: h.ProducerEpoch, lowest: sequence, highest: sequence}
		}
		p.writers[p.writerOf(h)] = writer{min(w.firstEpoch, h.ProducerEpoch), min(w.lowest, sequence), max(w.highest, sequence)}
		p.contents[p.contentOf(h, r)] = 0
		size--
		if size == 0 {
			p.To = h.NextOffset()
		}
	})
}

var errPartEnded = errors.New("the part has ended")

// eachRecord visits those of the part's records that can be retried.
func (p *part) eachRecord(tail Batches, visit func(*batch.Header, *batch.Record)) error {
	err := tail(func(h *batch.Header, raw []byte) error {
		switch {
		case h.BaseOffset >= p.To:
			return errPartEnded
		case h.BaseOffset < p.From, !CanBeRetried(h):
			return nil
		}
		records := batch.Records(raw, &p.scratch)
		for records.Next() {
			visit(h, &records.Record)
		}
		return records.Err()
	})
	if errors.Is(err, errPartEnded) {
		return nil
	}
	return err
}

func (p *part) writerOf(h *batch.Header) types.ProducerID {
	if p.isCopy || !h.HasProducer() {
		return anyone
	}
	return h.ProducerID
}

// contentOf hashes a record's writer, key, value and headers.
func (p *part) contentOf(h *batch.Header, r *batch.Record) uint64 {
	var sum maphash.Hash
	sum.SetSeed(p.seed)
	field := func(b []byte) {
		maphash.WriteComparable(&sum, len(b))
		maphash.WriteComparable(&sum, b == nil)
		_, _ = sum.Write(b) // never fails
	}
	maphash.WriteComparable(&sum, p.writerOf(h))
	field(r.Key)
	field(r.Value)
	for _, header := range r.Headers() {
		field([]byte(header.Key))
		field(header.Value)
	}
	return sum.Sum64()
}

// mayRepeat reports whether a newer batch can have a retry. For an idempotent producer, its header usually rules that out.
func (p *part) mayRepeat(h *batch.Header) bool {
	w, isKnown := p.writers[p.writerOf(h)]
	if !isKnown || !CanBeRetried(h) {
		return false
	}
	wraps := h.LastSequence() < h.BaseSequence
	overlaps := h.BaseSequence <= w.highest && w.lowest <= h.LastSequence()
	return p.writerOf(h) == anyone || h.ProducerEpoch > w.firstEpoch || overlaps || wraps
}

// observe takes a newer batch.
func (p *part) observe(h *batch.Header, raw []byte) error {
	if !p.mayRepeat(h) {
		return nil
	}
	own := rankOf(h)
	if p.writerOf(h) == anyone {
		own = afterAll
	}
	records := batch.Records(raw, &p.scratch)
	for records.Next() {
		r := &records.Record
		content := p.contentOf(h, r)
		found, isWanted := p.contents[content]
		if !isWanted {
			continue
		}
		id, w := identityOf(h, r, content), p.writers[p.writerOf(h)]
		if h.HasProducer() && w.lowest <= id.sequence && id.sequence <= w.highest {
			p.sent[id] = true
		}
		p.contents[content], p.hasFound = max(found, own), true
	}
	return records.Err()
}
