package replay

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
	"tidemark/test/fixture/must"
)

// checkingLog has a producer that gets ahead of each append, and runs the check after it, as a leader does.
type checkingLog struct {
	*heldLog
	t     *testing.T
	words []string
}

func (l *checkingLog) Append(ctx context.Context, raw []byte, check func() error) (types.Offset, error) {
	if len(l.words) > 0 {
		l.batches = append(l.batches, keyed(l.t, types.Offset(len(l.batches)), l.words[0])...)
		l.words = l.words[1:]
	}
	if err := check(); err != nil {
		return 0, err
	}
	return l.heldLog.Append(ctx, raw, nil)
}

func TestALeaderNeverOverwritesAValueThatArrivesDuringAReplay(t *testing.T) {
	for name, c := range map[string]struct {
		arriving   []string
		want       string
		superseded int64
	}{
		"another key":           {[]string{"d=2"}, "d=2 a=1 b=1 c=1", 0},
		"a value, then another": {[]string{"a=2", "b="}, "a=2 b= c=1", 2},
		"all keys":              {[]string{"a=2 b=2 c=2"}, "a=2 b=2 c=2", 3},
		"a commit":              {[]string{"+a=2", "", "commit"}, "a=2 \x00\x00\x00\x01 b=1 c=1", 1},
		"an abort":              {[]string{"+a=2", "", "abort"}, "a=2 \x00\x00\x00\x00 a=1 b=1 c=1", 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, held := keyedTail(t, "a=1 b=1 c=1", "")
				r.Local = &checkingLog{heldLog: held, t: t, words: c.arriving}
				got, out := appended(t, r, held)
				got = strings.ReplaceAll(got, "=\x00\x00\x00\x00\x00\x00", "") // the markers' values
				if got != c.want || out.Superseded != c.superseded || out.Repeated > 0 {
					t.Errorf("the log has gained %q, want %q: %+v", got, c.want, out)
				}
			})
		})
	}
}

func TestALogThatKeepsItsTombstonesLeavesNoKeyUncertain(t *testing.T) {
	r, held := keyedTail(t, "a=1 b=1", "_ b=")
	r.KeepsTombstones = true
	if got, out := appended(t, r, held); got != "a=1" || out.Uncertain > 0 {
		t.Errorf("%q: %+v", got, out)
	}
}

// stayAfterTail returns the replay of an entry with timestamp 100 into a log that has 1,000 batches with later ones.
func stayAfterTail(t *testing.T) (Request, *heldLog) {
	r, held := tailAt(t, 0, 100, "tail"), &heldLog{}
	for n := range 1000 {
		appendAt(t, held, types.Millis(101+n))
	}
	r.Local, r.NewestSaved = held, 100
	return r, held
}

// appendAt appends a batch with tailAt's record for each timestamp.
func appendAt(t *testing.T, held *heldLog, timestamps ...types.Millis) {
	b := batch.NewBuilder(batch.BuilderOptions{})
	for _, ts := range timestamps {
		b.Append(ts, nil, []byte("tail"), batch.RecordHeader{Key: "own", Value: []byte("header")})
	}
	raw, err := b.Build()
	must.NoError(t, err)
	_, err = held.Append(t.Context(), raw, nil)
	must.NoError(t, err)
}

func TestADeliveryDecodesNoBatchThatIsNewerThanTheTail(t *testing.T) {
	r, held := stayAfterTail(t)
	allocations := testing.AllocsPerRun(1, func() {
		_, err := Run(t.Context(), r)
		must.NoError(t, err)
	})
	if allocations > 500 || len(held.batches) != 1001 {
		t.Errorf("the second run has made %.0f allocations, and the log ends at %d", allocations, len(held.batches))
	}
}

func TestADeliveryHoldsARecordWhoseLateRetryMayShareABatchWithNewRecords(t *testing.T) {
	r, held := stayAfterTail(t)
	appendAt(t, held, 5000, 100)
	r.InOrder, r.Entry.Cause = true, vault.CauseSourceTail
	if got, out := appended(t, r, held); got != "" || out.Retried != 0 || out.Unchecked != 1 {
		t.Errorf("%q: %+v", got, out)
	}
}

// unreadLog fails every read.
type unreadLog struct{ *heldLog }

func (unreadLog) Read(_, _ types.Offset) ([]byte, error) { return nil, errors.New("the log was read") }

func TestATailWithNothingToDeliverNeedsNoRead(t *testing.T) {
	r, held := keyedTail(t, "+a=1 abort", "a=2")
	r.Local = unreadLog{held}
	if got, out := appended(t, r, held); got != "" || out.Aborted != 1 {
		t.Errorf("%q: %+v", got, out)
	}
}

func TestAReplayKeepsTheCodecOfItsEntry(t *testing.T) {
	const records = 10_000
	for codec := batch.None; codec.Valid(); codec++ {
		b := batch.NewBuilder(batch.BuilderOptions{Codec: codec})
		for n := range records {
			b.Append(100, nil, fmt.Append(nil, "order ", n))
		}
		raw, err := b.Build()
		must.NoError(t, err)
		r, held := tailAt(t, 0, 100, ""), &heldLog{}
		r.Entry.To = records
		r.Local = held
		r.Open = func(context.Context) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(raw)), nil }
		_, err = Run(t.Context(), r)
		must.NoError(t, err)

		h, err := batch.ParseHeader(held.batches[0])
		must.NoError(t, err)
		growth := (len(slices.Concat(held.batches...)) - len(raw)) / records
		t.Logf("%s: a record grows by %d bytes", codec, growth)
		_, hasClientCodec := clientCodecs[codec]
		if h.Compression() != codec || !hasClientCodec || codec != batch.None && growth > 24 {
			t.Errorf("%s is written as %s; the client has it: %t", codec, h.Compression(), hasClientCodec)
		}
	}
}
