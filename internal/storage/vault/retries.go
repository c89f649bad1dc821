package vault

import (
	"cmp"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// retriesFile holds an entry's Retries.
const retriesFile = "retries.json"

// Retries is the standby's verdict on which records of a tail their producers have sent to it again.
type Retries struct {
	// Retried has the offsets of the records that the standby has accepted too, and Doubtful those for which it cannot
	// tell. Both are sorted. An offset that is in both is retried.
	Retried  []batch.Range `json:"retried,omitempty"`
	Doubtful []batch.Range `json:"doubtful,omitempty"`
	// Trimmed is set if the standby has deleted records from after the failover, which leaves all others in doubt.
	Trimmed bool `json:"trimmed,omitempty"`
	// Through is the offset up to which the standby's log has been read.
	Through types.Offset `json:"through"`
	// Final is set if that is the end of the log, and a return has copied the log to Kafka.
	Final bool `json:"final,omitempty"`
}

// doubtfulMax bounds the ranges in Retries.Doubtful. More are joined, which puts the records between them in doubt too.
const doubtfulMax = 10_000

// Add adds offsets to the verdict. It does not change the slices that it had.
func (r *Retries) Add(retried, doubtful []batch.Range) {
	r.Retried, r.Doubtful = union(r.Retried, retried), union(r.Doubtful, doubtful)
	if n := len(r.Doubtful); n > doubtfulMax {
		r.Doubtful = []batch.Range{{From: r.Doubtful[0].From, To: r.Doubtful[n-1].To}}
	}
}

func union(a, b []batch.Range) (joined []batch.Range) {
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(x, y batch.Range) int { return cmp.Compare(x.From, y.From) })
	for _, next := range all {
		if last := len(joined) - 1; last >= 0 && next.From <= joined[last].To {
			joined[last].To = max(joined[last].To, next.To)
		} else {
			joined = append(joined, next)
		}
	}
	return joined
}

// IsRetried reports whether the standby has accepted the record at an offset. r may be nil.
func (r *Retries) IsRetried(at types.Offset) bool { return r != nil && covers(r.Retried, at) }

// MayBeRetried reports whether that is in doubt for a record outside transactions. r may be nil.
func (r *Retries) MayBeRetried(at types.Offset) bool {
	return r != nil && (r.Trimmed || covers(r.Doubtful, at))
}

// IsFinal reports whether the verdict holds at Kafka. r may be nil.
func (r *Retries) IsFinal() bool { return r != nil && r.Final }

func covers(ranges []batch.Range, at types.Offset) bool {
	i, _ := slices.BinarySearchFunc(ranges, at, func(r batch.Range, at types.Offset) int { return cmp.Compare(r.To-1, at) })
	return i < len(ranges) && ranges[i].Contains(at)
}

// NoteRetries stores the verdict on an entry.
func (v *Vault) NoteRetries(id string, r Retries) error {
	return v.annotate(id, retriesFile, func(Entry) (any, func(*Entry)) { return r, func(e *Entry) { e.Retries = &r } })
}

// readRetries loads an entry's Retries. Without them, the entry is compared with a log again.
func (v *Vault) readRetries(e *Entry) {
	var err error
	e.Retries, err = readNote[Retries](v, e, retriesFile)
	if err != nil {
		v.opts.Logger.Warn("cannot read which records of a vault entry were retried", "entry", e.ID, "error", err)
	}
}
