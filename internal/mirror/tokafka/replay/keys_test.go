package replay

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
	"tidemark/test/fixture/must"
)

// keyed returns a batch for each word, at consecutive offsets. "k=v" is a record and "k=" a tombstone. The prefix "+"
// puts one in a transaction, which "commit" or "abort" ends. "_" is an offset that compaction has emptied.
func keyed(t *testing.T, from types.Offset, words string) (batches [][]byte) {
	t.Helper()
	for i, word := range strings.Fields(words) {
		var raw []byte
		switch word {
		case "_":
			batches = append(batches, nil)
			continue
		case "commit":
			raw = batch.NewMarker(batch.Commit, 7, 0, 0, 1)
		case "abort":
			raw = batch.NewMarker(batch.Abort, 7, 0, 0, 1)
		default:
			raw = keyedRecord(t, word)
		}
		batch.Stamp(raw, from+types.Offset(i), 0)
		batches = append(batches, raw)
	}
	return batches
}

func keyedRecord(t *testing.T, word string) []byte {
	t.Helper()
	var o batch.BuilderOptions
	word, transactional := strings.CutPrefix(word, "+")
	if transactional {
		o.Producer, o.Transactional = &batch.Producer{ID: 7}, true
	}
	orNull := func(text string) []byte {
		if text == "" {
			return nil
		}
		return []byte(text)
	}
	key, value, _ := strings.Cut(word, "=")
	b := batch.NewBuilder(o)
	b.Append(1, orNull(key), orNull(value))
	raw, err := b.Build()
	must.NoError(t, err)
	return raw
}

// keyedTail replays an entry that begins at offset 2. The topic has a=0 and b=0 below that, and then the newer words.
// All timestamps are equal, and older than delete.retention.ms.
func keyedTail(t *testing.T, tail, newer string) (Request, *heldLog) {
	t.Helper()
	batches, held := keyed(t, 2, tail), &heldLog{batches: keyed(t, 0, "a=0 b=0 "+newer)}
	return Request{
		Entry: vault.Entry{ID: "e", Topic: "t", From: 2, To: 2 + types.Offset(len(batches)), At: 1},
		Open: func(context.Context) (io.ReadCloser, error) {
			return io.NopCloser(bytes.NewReader(slices.Concat(batches...))), nil
		},
		Local: held, Settings: Settings{Compact: true, DeleteRetention: 3_600_000},
	}, held
}

// appended runs a replay, and returns the records that the log has gained.
func appended(t *testing.T, r Request, held *heldLog) (string, Result) {
	t.Helper()
	end := len(held.batches)
	out, err := Run(t.Context(), r)
	must.NoError(t, err)
	var words []string
	for it := batch.Iterate(slices.Concat(held.batches[end:]...)); it.Next(); {
		must.NoError(t, eachRecord(it.Raw, func(rec *batch.Record) error {
			words = append(words, string(rec.Key)+"="+string(rec.Value))
			return nil
		}))
	}
	return strings.Join(words, " "), out
}

// stayed describes a long stay with the given records, which has ended at a time. Its entry is the whole log.
func stayed(t *testing.T, words string, fencedAt types.Millis) func(*Request, *heldLog) {
	batches := keyed(t, 0, "a=0 b=0 "+words)
	end := types.Offset(len(batches))
	return func(r *Request, _ *heldLog) {
		stay := &meta.StayRecords{From: 2, To: end, KafkaEnd: end, CopiedAt: 1, FencedAt: fencedAt}
		r.Divergence = &meta.Divergence{Offset: 2, At: 1, Compacted: true, Stay: stay}
		r.Stay = &Request{Open: func(context.Context) (io.ReadCloser, error) {
			return io.NopCloser(bytes.NewReader(slices.Concat(batches...))), nil
		}}
	}
}

func TestAReplayKeepsNewerValuesAndDeletions(t *testing.T) {
	now := types.Millis(time.Now().UnixMilli())
	diverged := func(d meta.Divergence) func(*Request, *heldLog) {
		return func(r *Request, _ *heldLog) { r.Divergence = &d }
	}
	deliver := func(r *Request, _ *heldLog) { r.Deliver = true }
	inPlace := func(r *Request, _ *heldLog) {
		r.Deliver, r.Entry.Cause, r.Entry.AtKafka = true, vault.CauseSourceTail, &vault.AtKafka{}
	}
	for name, c := range map[string]struct {
		tail, newer, want     string
		change                func(*Request, *heldLog)
		superseded, uncertain int64
	}{
		"newer value":         {tail: "a=1 b=1 c=1", newer: "a=2", want: "b=1 c=1", superseded: 1},
		"newer tombstone":     {tail: "a=1 b=1", newer: "b=", want: "a=1", superseded: 1},
		"older tombstone":     {tail: "a= b=", newer: "b=2", want: "a=", superseded: 1},
		"several values":      {tail: "a=1 a= a=2 b=1 b=2", newer: "c=1 b=3", want: "a=1 a= a=2", superseded: 2},
		"newer transactions":  {tail: "a=1 b=1", newer: "+a=2 abort +b=2 commit", want: "a=1", superseded: 1},
		"no key":              {tail: "=1 a=1", want: "a=1", superseded: 1},
		"expired tombstone":   {tail: "a=1 b=1 b= c=1", newer: "_ c=2", want: "b=", superseded: 2, uncertain: 1},
		"tombstone and value": {tail: "a= a=1", newer: "_ c=2", uncertain: 2},
		"insisting": {tail: "a=1 c=1", newer: "_ c=2", want: "a=1", superseded: 1,
			change: func(r *Request, _ *heldLog) { r.Insist = true }},
		"recent compaction": {tail: "a=1", newer: "_ c=2", want: "a=1", change: diverged(meta.Divergence{Offset: 2, At: now})},
		"compacted before a renumbering": {tail: "a=1", newer: "c=2", uncertain: 1,
			change: diverged(meta.Divergence{Offset: 2, At: 1, Renumbered: true, Compacted: true})},
		"purged before a renumbering": {tail: "a=1", newer: "c=2", uncertain: 1,
			change: diverged(meta.Divergence{Offset: 2, At: now, Renumbered: true, Trimmed: true})},
		"renumbered": {tail: "a=1 b=1", want: "a=1", superseded: 1,
			change: diverged(meta.Divergence{Offset: 1, At: now, Renumbered: true})},
		"purged": {tail: "a=1 b=", newer: "a=2 c=2", uncertain: 2, change: func(_ *Request, l *heldLog) { l.start = 3 }},
		"a transaction that spans the divergence": {tail: "+a=1 +b=1 commit", newer: "b=2 a=2", want: "b=1", superseded: 1,
			change: diverged(meta.Divergence{Offset: 4, At: now})},
		"skipped":                         {tail: "a=1 b=1 b=2", newer: "a=1 b=1 b=2 _ a=3", want: "b=2", superseded: 2, change: deliver},
		"skipped, then deleted":           {tail: "a=1 b=1", newer: "_ b=1 _ c=1", want: "b=1", uncertain: 1, change: deliver},
		"skipped, and compacted in place": {tail: "a=1 b=1", newer: "_ b=1 _ c=1", want: "b=1", superseded: 1, change: inPlace},
		"skipped, and truncated":          {tail: "a=1 b=1", newer: "c=1 b=1 _ c=1", want: "b=1", uncertain: 1, change: inPlace},
		"deleted in the stay": {tail: "a=1 b=1", newer: "_ c=2", want: "b=1", superseded: 1,
			change: stayed(t, "a= c=2", 1)},
		"transactions in the stay": {tail: "a=1 b=1 c=1", newer: "_ _ _ _ _ d=1", want: "a=1 c=1", superseded: 1,
			change: stayed(t, "+a= abort +b= commit +c= d=1", 1)},
		"compacted after the cutover": {tail: "a=1 b=1", newer: "_ c=2 _ d=1", superseded: 1, uncertain: 1,
			change: stayed(t, "a= c=2", 1)},
		"compacted soon after the cutover": {tail: "a=1 b=1", newer: "_ c=2 _ d=1", want: "b=1", superseded: 1,
			change: stayed(t, "a= c=2", now)},
		"the stay is purged": {tail: "a=1 b=1", newer: "_ c=2", uncertain: 2, change: func(r *Request, l *heldLog) {
			stayed(t, "a= c=2", now)(r, l)
			r.Stay = nil
		}},
		"the stay is purged, and Kafka has its tombstones": {tail: "a=1 b=1", newer: "a= _ c=2", want: "b=1", superseded: 1,
			change: func(r *Request, l *heldLog) {
				stayed(t, "a= _ c=2", now)(r, l)
				r.Stay, r.Divergence.Stay.CopiedAt = nil, now
			}},
		"not compacted": {tail: "a=1", newer: "a=2", want: "a=1",
			change: func(r *Request, _ *heldLog) { r.Settings.Compact = false }},
		"another topic": {tail: "a=1 c=1", newer: "_ d=1", want: "c=1", superseded: 1,
			change: func(r *Request, _ *heldLog) { r.Topic = "other" }},
	} {
		t.Run(name, func(t *testing.T) {
			r, held := keyedTail(t, c.tail, c.newer)
			if c.change != nil {
				c.change(&r, held)
			}
			got, out := appended(t, r, held)
			if got != c.want || out.Superseded != c.superseded || out.Uncertain != c.uncertain {
				t.Errorf("wrote %q, want %q: %+v", got, c.want, out)
			}
			if isComplete(out) != (c.uncertain == 0) {
				t.Errorf("the entry must stay protected exactly if a record is uncertain: %+v", out)
			}
			if again, _ := appended(t, r, held); again != "" {
				t.Errorf("a repeat wrote %q", again)
			}
		})
	}
}

func TestCopiesOfEarlierRecordsAreNotNewer(t *testing.T) {
	r, held := keyedTail(t, "a=1 a=2 a=3", "")
	for _, step := range []struct {
		only batch.Range
		want string
	}{{batch.Range{From: 3, To: 4}, "a=2"}, {batch.Range{From: 2, To: 5}, "a=3"}} {
		r.Only = &step.only
		if got, out := appended(t, r, held); got != step.want {
			t.Errorf("%+v wrote %q, want %q: %+v", step.only, got, step.want, out)
		}
	}
	successor, _ := keyedTail(t, "a=4", "")
	successor.Local, successor.Entry.ID = held, "successor"
	if got, _ := appended(t, successor, held); got != "" {
		t.Errorf("%q replaced the value of an unrelated entry", got)
	}
	successor.Earlier = []string{"e"}
	if got, _ := appended(t, successor, held); got != "a=4" {
		t.Errorf("wrote %q after an earlier entry", got)
	}
}

// busyLog has a producer that gets ahead of each append, which checks nothing, as at Kafka.
// An append fails once the log has failAt offsets.
type busyLog struct {
	*heldLog
	t      *testing.T
	words  []string
	failAt int
}

func (l *busyLog) Append(ctx context.Context, raw []byte, _ func() error) (types.Offset, error) {
	if len(l.batches) == l.failAt {
		return 0, io.ErrClosedPipe
	}
	if len(l.words) > 0 {
		l.batches = append(l.batches, keyed(l.t, types.Offset(len(l.batches)), l.words[0])...)
		l.words = l.words[1:]
	}
	return l.heldLog.Append(ctx, raw, nil)
}

func TestAValueThatArrivesDuringAReplayStaysTheNewest(t *testing.T) {
	r, held := keyedTail(t, "a=1 b=1 c=1", "")
	r.Local = &busyLog{heldLog: held, t: t, words: []string{"a=2 b=", "a=3"}}
	got, out := appended(t, r, held)
	if got != "a=2 b= a=1 b=1 c=1 a=3 a=2 b= a=3" || out.Replayed != 3 || out.Repeated != 3 {
		t.Errorf("%q: %+v", got, out)
	}
}

func TestATransactionThatSurroundsAReplayedRecordStaysTheNewest(t *testing.T) {
	r, held := keyedTail(t, "c=1", "")
	watched := &watchedLog{heldLog: held, onScan: func(int) {
		if len(held.batches) == 4 {
			held.batches = append(held.batches, keyed(t, 4, "commit")...)
		}
	}}
	r.Local = &transactingLog{watchedLog: watched, t: t}
	if got, out := appended(t, r, held); !strings.HasSuffix(got, " c=2") || out.Repeated != 1 {
		t.Errorf("%q: %+v", got, out)
	}
}

// transactingLog has a producer whose transaction writes c=2 just before the first append.
type transactingLog struct {
	*watchedLog
	t *testing.T
}

func (l *transactingLog) Append(ctx context.Context, raw []byte, _ func() error) (types.Offset, error) {
	if len(l.batches) == 2 {
		l.batches = append(l.batches, keyed(l.t, 2, "+c=2")...)
	}
	return l.watchedLog.Append(ctx, raw, nil)
}

func TestARepeatRestoresWhatAnInterruptedReplayOverwrote(t *testing.T) {
	r, held := keyedTail(t, "a=1", "")
	r.Local = &busyLog{heldLog: held, t: t, words: []string{"a=2"}, failAt: 4}
	if _, err := Run(t.Context(), r); !errors.Is(err, io.ErrClosedPipe) {
		t.Fatal(err)
	}
	r.Local = held
	if got, out := appended(t, r, held); got != "a=2" {
		t.Errorf("%q: %+v", got, out)
	}
}

func TestAReplayWaitsForATransactionThatHasWrittenItsKey(t *testing.T) {
	r, held := keyedTail(t, "a=1", "+a=2")
	ctx, cancel := context.WithCancel(t.Context())
	r.Local = &watchedLog{heldLog: held, onScan: func(n int) {
		if n == 3 {
			cancel()
		}
	}}
	if _, err := Run(ctx, r); !errors.Is(err, context.Canceled) || len(held.batches) != 3 {
		t.Fatalf("the log has %d offsets: %v", len(held.batches), err)
	}
	r.Local = &watchedLog{heldLog: held, onScan: func(n int) {
		if n == 3 {
			held.batches = append(held.batches, keyed(t, 3, "commit")...)
		}
	}}
	if out, err := Run(t.Context(), r); err != nil || out.Replayed != 0 || out.Superseded != 1 {
		t.Errorf("%+v, %v", out, err)
	}
}

// watchedLog counts its scans, and notes the offsets that are read.
type watchedLog struct {
	*heldLog
	scans  int
	onScan func(n int)
	read   []types.Offset
}

func (l *watchedLog) Bounds() (start, committed, end types.Offset) {
	l.scans++
	l.onScan(l.scans)
	return l.heldLog.Bounds()
}

func (l *watchedLog) Read(from, to types.Offset) ([]byte, error) {
	l.read = append(l.read, from)
	return l.heldLog.Read(from, to)
}

func TestAReplayReadsNothingBelowTheDivergence(t *testing.T) {
	r, held := keyedTail(t, "a=1", "b=2")
	watched := &watchedLog{heldLog: held, onScan: func(int) {}}
	r.Local, r.Divergence = watched, &meta.Divergence{Offset: 2}
	if got, _ := appended(t, r, held); got != "a=1" || slices.Min(watched.read) != 2 {
		t.Errorf("wrote %q after reading from %v", got, watched.read)
	}
}
