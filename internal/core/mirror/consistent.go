package mirror

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/base/assert"
	"tidemark/internal/core/mutation"
	"tidemark/internal/core/types"
)

// TxnEnd is a transaction's marker in one partition (docs/internals/adr/0011).
type TxnEnd struct {
	Producer types.ProducerID `json:"pid"`
	// Epoch is the marker's producer epoch; DataEpoch that of the data which it
	// ends, UnknownEpoch if the data lies below where the facts begin.
	Epoch     int16 `json:"epoch"`
	DataEpoch int16 `json:"dataEpoch"`
	// First is the first offset of the data, -1 if it lies below where the facts begin.
	First  types.Offset `json:"first"`
	At     types.Offset `json:"at"`
	Commit bool         `json:"commit,omitempty"`
	// KnownBy is when the marker was certainly committed at the source, Never if
	// that is not known; FirstAbsent when the first data certainly was not, -1 likewise.
	KnownBy     types.Millis `json:"knownBy"`
	FirstAbsent types.Millis `json:"firstAbsent"`
	// Last is the offset of the last data batch, or the marker's own if the transaction has no
	// data here. FirstKnown is when the first data was committed at the source; LastAbsent and
	// Absent are when Last and the marker were not yet. All four are 0 if unknown.
	Last       types.Offset `json:"last,omitempty"`
	FirstKnown types.Millis `json:"firstKnown,omitempty"`
	LastAbsent types.Millis `json:"lastAbsent,omitempty"`
	Absent     types.Millis `json:"absent,omitempty"`
	// Inputs are the consumer offsets that the transaction commits in this partition.
	Inputs []Input `json:"-"`
}

// TxnOpen is a transaction without a marker.
type TxnOpen struct {
	Producer    types.ProducerID `json:"pid"`
	Epoch       int16            `json:"epoch"`
	First       types.Offset     `json:"first"`
	FirstKnown  types.Millis     `json:"firstKnown"`
	FirstAbsent types.Millis     `json:"firstAbsent"`
	// Last and LastAbsent are as in TxnEnd.
	Last       types.Offset `json:"last,omitempty"`
	LastAbsent types.Millis `json:"lastAbsent,omitempty"`
	// Inputs are as in TxnEnd.
	Inputs []Input `json:"-"`
}

// UnknownEpoch stands for a producer epoch that the facts don't tell.
const UnknownEpoch int16 = -1

// TxnFacts are what a mirrored partition's leader knows of its transactions.
type TxnFacts struct {
	types.TopicPartition
	Start types.Offset `json:"start"`
	End   types.Offset `json:"end"`
	// CompleteAt is the latest time at which the source certainly had nothing
	// committed beyond End, -1 if none is known.
	CompleteAt types.Millis `json:"completeAt"`
	// Below From nothing is listed; all of it was committed at the source by FromKnown.
	From      types.Offset `json:"from"`
	FromKnown types.Millis `json:"fromKnown"`
	// Ends are the markers from From on, by offset.
	Ends []TxnEnd  `json:"ends,omitempty"`
	Open []TxnOpen `json:"open,omitempty"`
	// Cleaned is how far this log's own compaction has reached.
	Cleaned types.Offset `json:"cleaned,omitempty"`
	// Older are, of producers that may have ended transactions below From, the
	// highest epoch that such a one can have.
	Older map[types.ProducerID]int16 `json:"older,omitempty"`
	// LastMarkers has those of the Older producers whose markers end well below From.
	LastMarkers []LastMarker `json:"lastMarkers,omitempty"`
	// OlderInputs are the consumer offsets that transactions committed below From.
	OlderInputs []Input `json:"-"`
	// Group is set if the facts have only one group's transactions in a partition of OffsetsTopic.
	Group string `json:"-"`
}

// HasTransactions reports whether the partition is known to hold a part of a transaction.
func (f *TxnFacts) HasTransactions() bool { return len(f.Ends)+len(f.Open)+len(f.Older) > 0 }

// TxnDepth limits TxnFacts to the end of a log: to records at most Ms older than its newest, and to Bytes.
// The zero value sets no limit.
type TxnDepth struct {
	Ms    types.Millis `json:"ms"`
	Bytes int64        `json:"bytes"`
}

// UnknownTransactions refuses a consistent cut that what is known doesn't allow to find.
const UnknownTransactions Reason = "TRANSACTIONS_UNKNOWN"

// CutOutOfReach refuses a promotion at a consistent cut that the leader's log doesn't reach.
const CutOutOfReach Reason = "CUT_OUT_OF_REACH"

// CutBelowCompaction refuses a consistent cut that leaves keys without a value which they had at it.
const CutBelowCompaction Reason = "CUT_BELOW_COMPACTION"

// NotInCut refuses the promotion of what a consistent failover's cut doesn't speak of.
const NotInCut Reason = "NOT_IN_CUT"

// BelowCompaction refuses a cut of a log below what its own compaction has reached: a
// record that lay below the cut may have gone because of a newer one above it, which the cut
// takes (docs/internals/adr/0027). Nil if that can't be, or if nothing is cut.
func BelowCompaction(cut, end, cleaned types.Offset) *Refusal {
	if cut >= end || cut >= cleaned {
		return nil
	}
	return &Refusal{CutBelowCompaction, fmt.Sprintf(
		"this log was compacted up to offset %d, above the consistent point at %d: keys written in between would lose the values they had at that point", cleaned, cut)}
}

// Evidence is what the source's transaction coordinators have shown. The zero value has none.
type Evidence struct {
	Ongoing []Ongoing
	// Commits may be nil.
	Commits CommitLookup
	Rules   mutation.ConsistentFailover
}

// Cuts is a consistent point.
type Cuts struct {
	// Ends has an offset for each partition.
	Ends        []types.Offset
	Rollbacks   []Rollback
	Completions []Completion
}

// ConsistentCuts returns the highest offsets at which provably no transaction is partly committed. A transaction
// is kept if all of its commit markers are, and dropped if none is. What is left of it is then open, and the
// promotion aborts it (R23).
//
// A commit marker is kept under three conditions:
//
//   - All records of its transaction are mirrored. Either every other partition was seen complete after the marker,
//     or the coordinator's list of the transaction's partitions names none that may lack them.
//   - It belongs to no transaction that has an open or a dropped part, and follows no dropped commit of its producer.
//     Before KIP-890, two parts count as one transaction unless the evidence separates them.
//   - Its transaction has consumed nothing that is missing or dropped.
//
// A producer's newest transaction is also kept if the source has decided to commit it and only markers are missing,
// unless the point truncates a partition in which it is open.
//
// Each cut is at a marker and drops the later markers of its partition, so the search continues until nothing changes.
// Cuts only fall, so the result does not depend on the order.
func ConsistentCuts(parts []TxnFacts, evidence Evidence) (Cuts, *Refusal) {
	c := cutter{
		rules: evidence.Rules, parts: parts, cuts: make([]types.Offset, len(parts)), causes: make([]cause, len(parts)),
		commits: commitsByProducer(parts), readers: readersByInput(parts), ongoing: ongoingByProducer(evidence.Ongoing),
		older: map[types.ProducerID][]int{}, completing: map[types.ProducerID][]part{},
	}
	for i := range parts {
		c.cuts[i] = parts[i].End
		for id := range parts[i].Older {
			c.older[id] = append(c.older[id], i)
		}
	}
	if len(parts) == 0 {
		return Cuts{Ends: c.cuts}, nil
	}
	var commits Commits
	if evidence.Commits != nil {
		commits = evidence.Commits(doubtfulProducers(parts))
	}
	c.dependencies = newDependencies(parts, commits)
	if refusal := c.search(); refusal != nil {
		return Cuts{}, refusal
	}
	return Cuts{Ends: c.cuts, Rollbacks: c.rollbacks(), Completions: c.completions()}, nil
}

func (c *cutter) search() *Refusal {
	c.sortOpenParts()
	if !c.rules.NoHorizon {
		if r := c.dropIncomplete(); r != nil {
			return r
		}
	}
	for i := range c.parts {
		if r := c.dropReadersOfMissing(i); r != nil {
			return r
		}
	}
	for len(c.work) > 0 {
		p := c.work[len(c.work)-1]
		c.work = c.work[:len(c.work)-1]
		if r := c.follow(p); r != nil {
			return r
		}
		if r := c.dropReaders(p); r != nil {
			return r
		}
	}
	return nil
}

// cutter looks for the highest consistent cut.
type cutter struct {
	rules   mutation.ConsistentFailover
	parts   []TxnFacts
	cuts    []types.Offset
	commits map[types.ProducerID][][]endAt // per partition, by offset
	readers map[types.TopicPartition][]reader
	ongoing map[types.ProducerID][]Ongoing
	older   map[types.ProducerID][]int // places in parts
	work    []part                     // given up, and not followed yet

	dependencies *dependencies
	// causes has the reason for the present cut of each partition.
	causes []cause
	// completing has the open parts that the promotion is to commit.
	completing map[types.ProducerID][]part
}

type endAt struct {
	part int
	end  *TxnEnd
	// nextKnown is when the producer had certainly written to the partition again, or Never.
	nextKnown types.Millis
}

// part is what one partition holds of a transaction that is given up.
type part struct {
	at       int
	producer types.ProducerID
	epoch    int16        // the least that its data can have
	absent   types.Millis // when one of its records certainly was not committed
	unmarked types.Millis // when its marker certainly was not
	end      *TxnEnd      // the marker that is truncated; nil if the part is open
	open     *TxnOpen
	cause    cause
}

// lower truncates a partition at a marker, and gives up the parts whose commit markers that removes.
func (c *cutter) lower(i int, at types.Offset, why cause) {
	if at >= c.cuts[i] {
		return
	}
	old := c.cuts[i]
	// Invariant I-340: a consistent cut lies within its partition's log and only falls.
	assert.That(at >= c.parts[i].From && old <= c.parts[i].End, "I-340: %s is cut at %d, between %d and %d", c.parts[i].TopicPartition, at, c.parts[i].From, old)
	c.cuts[i], c.causes[i] = at, why
	for _, o := range c.parts[i].Open {
		c.abandon(o.Producer, why)
	}
	ends := c.parts[i].Ends
	n, _ := slices.BinarySearchFunc(ends, at, func(e TxnEnd, o types.Offset) int { return int(max(min(e.At-o, 1), -1)) })
	dropped := map[types.ProducerID]bool{}
	for ; n < len(ends) && ends[n].At < old; n++ {
		e := &ends[n]
		if !e.Commit {
			continue // aborted here means aborted everywhere, with a marker or by the promotion
		}
		if dropped[e.Producer] {
			continue // whatever precedes the producer's first dropped part precedes this one too
		}
		dropped[e.Producer] = true
		least := e.DataEpoch
		if least == UnknownEpoch {
			least = e.Epoch - 1 // KIP-890: the marker's epoch is its data's, or one more
		}
		c.giveUp(part{
			at: i, producer: e.Producer, epoch: least, absent: max(e.FirstAbsent, e.LastAbsent), unmarked: e.Absent, end: e, cause: why,
		})
	}
}

func (c *cutter) giveUp(p part) {
	c.work = append(c.work, p)
	c.abandon(p.producer, p.cause)
}

// dropIncomplete truncates each partition at the first commit whose transaction may lack records in another partition.
func (c *cutter) dropIncomplete() *Refusal {
	stalest := c.stalestExcept(types.TopicPartition{Partition: -1})
	runnerUp := c.stalestExcept(c.parts[stalest].TopicPartition)
	for i := range c.parts {
		f, other := &c.parts[i], stalest
		if f.TopicPartition == c.parts[stalest].TopicPartition {
			other = runnerUp
		}
		if other < 0 {
			continue
		}
		if r := c.requireOlderWhole(i, other); r != nil {
			return r
		}
		for j := range f.Ends {
			if !f.Ends[j].Commit {
				continue
			}
			why, isMissing := c.missingPart(f.markerOf(&f.Ends[j]), other)
			if !isMissing {
				continue
			}
			if c.parts[why.part].CompleteAt < 0 { // every transaction that was ever committed would be dropped
				return c.cannotDetermine(i, why)
			}
			c.lower(i, f.Ends[j].At, why)
			break
		}
	}
	return nil
}

// requireOlderWhole fails if a marker below a partition's facts would have to be dropped.
func (c *cutter) requireOlderWhole(i, stalest int) *Refusal {
	f := &c.parts[i]
	if c.before(f.FromKnown, c.parts[stalest].CompleteAt) {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(f.Older)) {
		if why, isMissing := c.missingPart(f.olderMarkersOf(id), stalest); isMissing {
			return c.cannotDetermine(i, why)
		}
	}
	return nil
}

func (c *cutter) missingPart(m marker, stalest int) (cause, bool) {
	if c.before(m.known, c.parts[stalest].CompleteAt) {
		return cause{}, false
	}
	why, isMissing := c.dependencies.missingPart(m, stalest)
	if c.rules.IgnoresListedPartitions {
		isMissing = why.isUnlisted
	}
	return why, isMissing
}

func (c *cutter) cannotDetermine(i int, why cause) *Refusal {
	stale := &c.parts[why.part]
	return &Refusal{UnknownTransactions, fmt.Sprintf(
		"cannot determine whether the transactions in %s are complete, because %s was %s: "+
			"leave its topic out, or fail over with --no-consistent",
		c.parts[i].TopicPartition, stale.TopicPartition, sinceWhen(stale.CompleteAt))}
}

// stalestExcept returns the part of another partition that was seen complete longest ago, or -1 if there is none.
func (c *cutter) stalestExcept(except types.TopicPartition) int {
	stalest := -1
	for j := range c.parts {
		if c.parts[j].TopicPartition != except && (stalest < 0 || c.parts[j].CompleteAt < c.parts[stalest].CompleteAt) {
			stalest = j
		}
	}
	return stalest
}

// before reports whether what was known by the one time had happened at the
// other. Within one millisecond the order isn't known.
func (c *cutter) before(known, at types.Millis) bool {
	return known < at || c.rules.LooseTimes && known == at
}

func sinceWhen(at types.Millis) string {
	if at < 0 {
		return "never seen caught up by this node"
	}
	return "last seen caught up before the retained transaction history begins"
}

// follow drops the other parts of a part's transaction, and the producer's commits after a dropped one.
func (c *cutter) follow(p part) *Refusal {
	if c.rules.NoFollow {
		return nil
	}
	ordered := map[types.TopicPartition]bool{c.parts[p.at].TopicPartition: true} // their older markers are all earlier
	for _, list := range c.commits[p.producer] {
		i := list[0].part
		if i == p.at {
			continue
		}
		n, _ := slices.BinarySearchFunc(list, c.cuts[i], func(e endAt, o types.Offset) int { return cmp.Compare(e.end.At, o) })
		for n > 0 && !c.isEarlier(list[n-1], p) {
			n--
		}
		if n > 0 {
			ordered[c.parts[i].TopicPartition] = true
		}
		for n < len(list) && c.isApart(c.parts[i].markerOf(list[n].end), p) {
			n++
		}
		if n < len(list) {
			c.lower(i, list[n].end.At, p.cause)
		}
	}
	for _, i := range c.older[p.producer] {
		q := &c.parts[i]
		older := q.olderMarkersOf(p.producer)
		switch {
		case ordered[q.TopicPartition], c.ongoingBetween(older.known, p), c.rules.OneEpochOne, q.Older[p.producer] < p.epoch:
			continue
		case c.before(older.known, p.absent), c.sameOpen(i, p), c.isApart(older, p):
			continue
		}
		return &Refusal{UnknownTransactions, fmt.Sprintf(
			"producer %d (epoch %d) has a transaction in %s that may have ended in %s below offset %d; "+
				"determining that needs transaction.version=2 at the source; "+
				"leave these topics out, or fail over with --no-consistent",
			p.producer, p.epoch, c.parts[p.at].TopicPartition, q.TopicPartition, q.From)}
	}
	return nil
}

// isApart reports whether a part is open, and provably belongs to another transaction than a marker does.
func (c *cutter) isApart(m marker, p part) bool {
	return p.open != nil && c.dependencies.areApart(m, p)
}

// isEarlier reports whether a marker certainly ended an earlier transaction of
// its producer than the part belongs to.
func (c *cutter) isEarlier(e endAt, p part) bool {
	most := e.end.DataEpoch
	if most == UnknownEpoch {
		most = e.end.Epoch
	}
	if c.rules.OneEpochOne && most <= p.epoch && e.end.Epoch == most {
		return true
	}
	return most < p.epoch || c.before(e.end.KnownBy, p.absent) || c.sameOpen(e.part, p) ||
		c.before(e.nextKnown, p.unmarked) || c.ongoingBetween(e.end.KnownBy, p)
}

// sameOpen reports whether partition i has the open part's transaction open as
// well: then every marker of the producer there is an earlier one's.
func (c *cutter) sameOpen(i int, p part) bool {
	if p.open == nil {
		return false
	}
	return slices.ContainsFunc(c.parts[i].Open, func(o TxnOpen) bool {
		return o.Producer == p.producer && c.before(o.FirstKnown, c.parts[p.at].CompleteAt) && c.before(p.open.FirstKnown, c.parts[i].CompleteAt)
	})
}

// Shift turns times of another node's clock into this one's: it is ahead of
// ours by at least least and at most most (both may be negative), so that what was known counts as known later, and what was absent as absent earlier.
func (f *TxnFacts) Shift(least, most types.Millis) {
	known := func(t types.Millis) types.Millis {
		if t == Never {
			return t
		}
		return t - least
	}
	absent := func(t types.Millis) types.Millis {
		if t < 0 {
			return t
		}
		return max(t-most, -1)
	}
	f.CompleteAt, f.FromKnown = absent(f.CompleteAt), known(f.FromKnown)
	for i := range f.LastMarkers {
		f.LastMarkers[i].KnownBy = known(f.LastMarkers[i].KnownBy)
	}
	for i := range f.Ends {
		f.Ends[i].KnownBy, f.Ends[i].FirstAbsent = known(f.Ends[i].KnownBy), absent(f.Ends[i].FirstAbsent)
		e := &f.Ends[i]
		e.FirstKnown, e.LastAbsent, e.Absent = known(cmp.Or(e.FirstKnown, Never)), absent(cmp.Or(e.LastAbsent, -1)), absent(cmp.Or(e.Absent, -1))
	}
	for i := range f.Open {
		f.Open[i].FirstKnown, f.Open[i].FirstAbsent = known(f.Open[i].FirstKnown), absent(f.Open[i].FirstAbsent)
		f.Open[i].LastAbsent = absent(cmp.Or(f.Open[i].LastAbsent, -1))
	}
}

// CutsID names a consistent point and the log ends that it was found for, in 12 hexadecimal digits. A point below
// compaction cannot be had without its id, so that id covers only the truncations which need consent. It then holds
// while other applications keep writing.
func CutsID(parts []TxnFacts, cuts []types.Offset) string {
	h := sha256.New()
	needsConsent := false
	for i := range parts {
		if r := BelowCompaction(cuts[i], parts[i].End, parts[i].Cleaned); r != nil {
			needsConsent = true
			fmt.Fprintln(h, parts[i].TopicPartition, cuts[i], r.Reason)
		}
	}
	if !needsConsent {
		for i := range parts {
			fmt.Fprintln(h, parts[i].TopicPartition, parts[i].End, cuts[i])
		}
	}
	return hex.EncodeToString(h.Sum(nil)[:6])
}
