// Package judge decides whether a cluster holds what its clients were promised.
//
// A Ledger records every acknowledged write. A Client reads a cluster through the Kafka
// protocol, as an application would. A record may be absent only if the topic's settings allow
// retention or compaction to remove it. The package shares no code with the product.
package judge

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Record is a record as a consumer sees it. A nil Value is a tombstone.
type Record struct {
	Offset     int64
	Key, Value []byte
	// Header is the value of the record's only header, or empty if it has none.
	Header    string
	Timestamp int64
}

// Outcome is the state of a transaction. Records outside transactions count as committed.
type Outcome int

// The outcomes of a transaction.
const (
	Committed Outcome = iota
	Aborted
	Open
)

// Upper bounds of the bytes that a log needs besides keys and values.
const (
	recordOverhead = 12
	batchOverhead  = 61
	markerSize     = 78
)

type entry struct {
	Record
	// latest is the highest acceptable timestamp. It exceeds Timestamp until a log append time has been read.
	latest  int64
	txn     int // 0 outside transactions
	outcome Outcome
	marker  int64 // the offset of the marker that decided the transaction
	// size bounds the record's bytes in the log, and trailer those of the markers that follow it.
	size, trailer int64
	// expired is set once retention or DeleteRecords may have removed the record.
	expired bool
	// forfeited is set for a tombstone whose loss was announced.
	forfeited bool
	// written is a time before the record was written, and settled that of the first check after its transaction ended.
	written, settled time.Time
	// acknowledged is a time after the record was written.
	acknowledged time.Time
	// tombstoneExpired is set once compaction may have removed a tombstone.
	tombstoneExpired bool
	// overtaken is set if the source may have compacted the record before it was mirrored.
	overtaken bool
	// omitted is set if a renumbering has left the record out. Its Offset is then that of the next one.
	omitted bool
}

// Partition is the expected content of one partition.
type Partition struct {
	// End is the log end offset.
	End     int64
	entries []entry
	// confirmed is the end offset when the standby last reported a complete copy.
	confirmed int64
	// forgotten is how far below that a crash may have moved the consistent point.
	forgotten int64
	// compacted is the end offset when the topic last had a compacting policy.
	compacted int64
	// deleted is the highest offset passed to DeleteRecords.
	deleted int64
	// filled is the offset below which a return may have left gaps in place of expired records.
	filled int64
	// promoted is the offset at which the last failover took the log.
	promoted int64
	// start is the log start that CheckLog has last seen.
	start int64
	// lacking is the offset below which a restore has left out records.
	lacking int64
	// aged is the latest time for which retention and compaction have been considered.
	aged    time.Time
	commits map[string][]commit // by group, oldest first
	// offsetsUnknown is set if groups may have offsets from before those in commits.
	offsetsUnknown bool
	// optionalMarkers counts the transactions that a failover need not abort, because their records may be gone.
	optionalMarkers int64
	// transactionalInput is set if a group commits its offsets here in transactions. The manual
	// says that a standby deletes the records of such a partition later than its source.
	transactionalInput bool
}

// Topic is the expected state of one topic.
type Topic struct {
	// Settings are the values in force.
	Settings map[string]string
	// Announced holds values that a preview said would replace those in Settings. They excuse no loss of records.
	Announced  map[string]string
	Partitions []*Partition
	// excluded and ownMaxAge, if it is not 0, are a standby's Choices.
	excluded  []string
	ownMaxAge int64
	// unchecked is set if the log may have missed tombstones and abort markers.
	unchecked bool
}

// Ledger is the expected state of a cluster, by topic name.
type Ledger map[string]*Topic

// NewTopic returns an empty topic.
func NewTopic(partitions int, settings map[string]string) *Topic {
	t := &Topic{Settings: settings, Announced: map[string]string{}}
	t.Grow(partitions)
	return t
}

// Grow adds empty partitions up to a total.
func (t *Topic) Grow(partitions int) {
	var aged time.Time
	if len(t.Partitions) > 0 {
		aged = t.Partitions[0].aged
	}
	for len(t.Partitions) < partitions {
		t.Partitions = append(t.Partitions, &Partition{commits: map[string][]commit{}, aged: aged})
	}
}

// Names returns the topic names in order.
func (l Ledger) Names() []string { return slices.Sorted(maps.Keys(l)) }

// Clone returns an independent copy.
func (l Ledger) Clone() Ledger {
	clone := Ledger{}
	for name, t := range l {
		clone[name] = t.Clone()
	}
	return clone
}

// Clone returns an independent copy.
func (t *Topic) Clone() *Topic {
	clone := *t
	clone.Settings, clone.Announced, clone.Partitions = maps.Clone(t.Settings), maps.Clone(t.Announced), nil
	for _, p := range t.Partitions {
		c := *p
		c.entries, c.commits = slices.Clone(p.entries), map[string][]commit{}
		for group, commits := range p.commits {
			c.commits[group] = slices.Clone(commits)
		}
		clone.Partitions = append(clone.Partitions, &c)
	}
	return &clone
}

// Append adds an acknowledged record, which is open if txn is not 0. Its timestamp may be
// anything up to latest. startsBatch is set if it may be the first record of a batch.
func (p *Partition) Append(r Record, latest int64, txn int, startsBatch bool) {
	e := entry{Record: r, written: p.aged, latest: latest, txn: txn, size: int64(len(r.Key)+len(r.Value)+2*len(r.Header)) + recordOverhead}
	e.acknowledged = time.Now()
	if txn != 0 {
		e.outcome = Open
	}
	if startsBatch {
		e.size += batchOverhead
	}
	p.entries, p.End = append(p.entries, e), r.Offset+1
}

// Decide ends a transaction. If it has records here, its marker takes the next offset.
func (p *Partition) Decide(txn int, outcome Outcome) {
	marked := false
	for i := range p.entries {
		if e := &p.entries[i]; e.txn == txn {
			e.outcome, e.marker, marked = outcome, p.End, true
		}
	}
	if marked {
		p.End++
		p.entries[len(p.entries)-1].trailer += markerSize
	}
	p.decideCommits(txn, outcome)
}

// StableEnd returns the last stable offset.
func (p *Partition) StableEnd() int64 {
	if i := slices.IndexFunc(p.entries, func(e entry) bool { return e.outcome == Open }); i >= 0 {
		return p.entries[i].Offset
	}
	return p.End
}

// DeleteBefore records an acknowledged DeleteRecords request.
func (p *Partition) DeleteBefore(offset int64) {
	p.deleted = max(p.deleted, offset)
	p.expireBefore(offset)
}

func (p *Partition) expireBefore(offset int64) {
	for i := range p.entries {
		p.entries[i].expired = p.entries[i].expired || p.entries[i].Offset < offset
	}
}

// HasPolicy reports whether cleanup.policy includes "compact" or "delete".
func (t *Topic) HasPolicy(policy string) bool {
	return strings.Contains(t.Settings["cleanup.policy"], policy)
}

// Number returns a numeric setting, or -1 if the topic does not have it.
func (t *Topic) Number(key string) int64 {
	n, err := strconv.ParseInt(t.Settings[key], 10, 64)
	if err != nil {
		return -1
	}
	return n
}

// Configure replaces the settings. What the old ones could remove until now may stay absent.
func (t *Topic) Configure(settings map[string]string, now time.Time) {
	t.age(now)
	t.Settings = settings
	clear(t.Announced)
	t.excluded, t.ownMaxAge = nil, 0
}

// age notes what retention and compaction may have removed by now.
func (t *Topic) age(now time.Time) {
	maxAge, maxBytes := t.Number("retention.ms"), t.Number("retention.bytes")
	for _, p := range t.Partitions {
		p.aged = now
		if t.HasPolicy("compact") {
			p.compacted = p.End
		}
		tombstoneAge := time.Duration(t.Number("delete.retention.ms")) * time.Millisecond
		for i := range p.entries {
			e := &p.entries[i]
			e.tombstoneExpired = e.tombstoneExpired || e.Value == nil && t.HasPolicy("compact") && now.Sub(e.written) >= tombstoneAge
			e.expired = e.expired || t.ownMaxAge > 0 && now.UnixMilli()-e.Timestamp >= t.ownMaxAge
		}
		if !t.HasPolicy("delete") {
			continue
		}
		var following int64
		for i := len(p.entries) - 1; i >= 0; i-- {
			e := &p.entries[i]
			following += e.trailer
			e.expired = e.expired || maxAge >= 0 && now.UnixMilli()-e.Timestamp >= maxAge || maxBytes >= 0 && following >= maxBytes
			following += e.size
		}
	}
}

// MayHaveTrimmed reports whether retention or DeleteRecords may have removed any of a partition's records.
func (t *Topic) MayHaveTrimmed(partition int32, now time.Time) bool {
	t.age(now)
	return slices.ContainsFunc(t.Partitions[partition].entries, func(e entry) bool { return e.expired })
}

// Deleted returns the highest offset passed to DeleteRecords.
func (p *Partition) Deleted() int64 { return p.deleted }

// InheritDeletions forgets the DeleteRecords requests that old has not had.
func (t *Topic) InheritDeletions(old *Topic) {
	for n, p := range t.Partitions[:min(len(t.Partitions), len(old.Partitions))] {
		p.deleted = old.Partitions[n].deleted
	}
}
