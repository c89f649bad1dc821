package replay

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"tidemark/internal/core/types"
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
