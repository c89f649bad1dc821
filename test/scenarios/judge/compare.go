package judge

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
)

// Log is what a read_committed consumer finds in a partition.
type Log struct {
	Start, StableEnd, End int64
	Records               []Record
}

// Has reports whether the log has a record at an offset.
func (l Log) Has(offset int64) bool {
	return slices.ContainsFunc(l.Records, func(r Record) bool { return r.Offset == offset })
}

func (r Record) String() string {
	value := "tombstone"
	if r.Value != nil {
		value = fmt.Sprintf("%.12q", r.Value)
	}
	return fmt.Sprintf("offset %d (%q: %s)", r.Offset, r.Key, value)
}

func sameData(a, b Record) bool {
	return bytes.Equal(a.Key, b.Key) && (a.Key == nil) == (b.Key == nil) && bytes.Equal(a.Value, b.Value) && (a.Value == nil) == (b.Value == nil)
}

// CheckLog compares a partition's committed records and the last value of each key with the ledger.
// now is a time after the log was read.
func (t *Topic) CheckLog(partition int32, got Log, now time.Time) error {
	t.age(now)
	p := t.Partitions[partition]
	if got.End < p.End && got.End >= p.End-p.optionalMarkers {
		p.End = got.End
	}
	p.optionalMarkers, p.start = 0, got.Start
	if t.unchecked {
		p.excuseMissedCleaning(got)
	}
	if err := p.checkPresent(got); err != nil {
		return err
	}
	if err := p.checkLastValues(got); err != nil {
		return err
	}
	present := map[int64]bool{}
	for _, r := range got.Records {
		present[r.Offset] = true
	}
	missing := slices.DeleteFunc(p.required(got.Start), func(r Record) bool { return present[r.Offset] })
	switch {
	case len(missing) > 0:
		return fmt.Errorf("%d committed records are missing, first %v; the log has offsets %d to %d and is stable up to %d", len(missing), missing[0], got.Start, got.End, got.StableEnd)
	case got.End != p.End || got.StableEnd < p.StableEnd():
		return fmt.Errorf("the log ends at %d and is stable up to %d, want %d and %d", got.End, got.StableEnd, p.End, p.StableEnd())
	case got.Start < p.deleted && !p.transactionalInput:
		return fmt.Errorf("the log starts at %d, but the records below %d were deleted", got.Start, p.deleted)
	}
	return nil
}

// Unchecked returns a copy for a log that may have missed tombstones and abort markers. Deleted keys and
// aborted records may then be visible. Committed records must still be there.
func (t *Topic) Unchecked() *Topic {
	clone := t.Clone()
	clone.unchecked = true
	return clone
}

func (p *Partition) excuseMissedCleaning(got Log) {
	aborted := map[int]bool{}
	p.entries = slices.DeleteFunc(p.entries, func(e entry) bool { return e.overtaken && !got.Has(e.Offset) })
	for i := range p.entries {
		e := &p.entries[i]
		e.forfeited = e.Value == nil
		if e.outcome != Aborted {
			continue
		}
		aborted[e.txn] = true
		if got.Has(e.Offset) {
			e.outcome = Committed
		}
	}
	if got.End > p.End && got.End <= p.End+int64(len(aborted)) { // the promotion has aborted them again
		p.End = got.End
	}
}

// checkPresent checks that each record was committed, at that offset and with that content.
func (p *Partition) checkPresent(got Log) error {
	for _, r := range got.Records {
		i, found := slices.BinarySearchFunc(p.entries, r.Offset, func(e entry, offset int64) int {
			if e.isBelow(offset) {
				return -1
			}
			return int(e.Offset - offset)
		})
		if !found {
			return fmt.Errorf("%v was never written", r)
		}
		e := &p.entries[i]
		switch {
		case !sameData(e.Record, r) || e.Header != r.Header:
			return fmt.Errorf("%v with header %q was written as %v with header %q", r, r.Header, e.Record, e.Header)
		case e.outcome == Aborted:
			return fmt.Errorf("%v is visible, but its transaction was aborted", r)
		case e.outcome == Open:
			return fmt.Errorf("%v is visible, but its transaction is open", r)
		case r.Timestamp < e.Timestamp || r.Timestamp > e.latest:
			return fmt.Errorf("%v has the timestamp %d, want %d to %d", r, r.Timestamp, e.Timestamp, e.latest)
		}
		e.Timestamp, e.latest = r.Timestamp, r.Timestamp
	}
	return nil
}

// lastWrites returns each key's last committed record below an offset.
func (p *Partition) lastWrites(below int64) map[string]entry {
	last := map[string]entry{}
	for _, e := range p.entries {
		if e.Key != nil && e.outcome == Committed && e.isBelow(below) {
			last[string(e.Key)] = e
		}
	}
	return last
}

// checkLastValues checks that a consumer who builds a table from the log finds no outdated value.
func (p *Partition) checkLastValues(got Log) error {
	table := map[string]Record{}
	for _, r := range got.Records {
		if r.Key != nil {
			table[string(r.Key)] = r
		}
	}
	last := p.lastWrites(got.StableEnd)
	for _, key := range slices.Sorted(maps.Keys(table)) {
		if r, want := table[key], last[key]; r.Offset != want.Offset && !want.forfeited && (r.Value != nil || want.Value != nil) {
			return fmt.Errorf("the last value of a key is %v, want %v", r, want.Record)
		}
	}
	return nil
}

// required lists the committed records that a log with the given start offset must still have.
func (p *Partition) required(start int64) (records []Record) {
	stable := p.StableEnd()
	last := p.lastWrites(min(p.compacted, stable))
	for _, e := range p.entries {
		compactable := e.Offset < p.compacted && (e.Key == nil || e.Value == nil || last[string(e.Key)].Offset > e.Offset)
		if e.outcome == Committed && e.Offset < stable && !e.omitted && !compactable &&
			!(e.expired && e.Offset < max(start, p.filled)) {
			records = append(records, e.Record)
		}
	}
	return records
}

// CheckSaved checks that each record that a partition must have is in its successor or among the saved ones.
func (t *Topic) CheckSaved(partition int32, successor *Partition, saved []Record, now time.Time) error {
	t.age(now)
	kept := map[int64][]Record{}
	for _, r := range saved {
		kept[r.Offset] = append(kept[r.Offset], r)
	}
	for _, e := range successor.entries {
		if e.outcome == Committed && e.Offset >= successor.lacking {
			kept[e.Offset] = append(kept[e.Offset], e.Record)
		}
	}
	p := t.Partitions[partition]
	for _, r := range p.required(p.End) {
		if !slices.ContainsFunc(kept[r.Offset], func(k Record) bool { return sameData(k, r) }) {
			return fmt.Errorf("%v was deleted at Kafka and is not in the vault", r)
		}
	}
	return nil
}

// SameSetting compares two values of a setting, which clusters print in different notations.
func SameSetting(a, b string) bool {
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	return a == b || errA == nil && errB == nil && x == y
}

// CheckSettings compares the values in force with the ledger.
func (t *Topic) CheckSettings(got map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(t.Settings)) {
		want := cmp.Or(t.Announced[key], t.Settings[key])
		if value, known := got[key]; !known || !SameSetting(value, want) && !slices.Contains(t.excluded, key) {
			return fmt.Errorf("%s is %q, want %q", key, value, want)
		}
	}
	return nil
}
