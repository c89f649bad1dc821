package verify

import (
	"fmt"
	"strings"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/logread"
)

// feed adds a log written as words, one per offset: "k" is a value, "-k" a tombstone, "." a gap,
// and "COMMIT" or "ABORT" a marker. A suffix "@E" puts a record in a transaction of producer epoch E.
func feed(t *testing.T, c *keyComparison, s side, words string) {
	t.Helper()
	for i, word := range strings.Fields(words) {
		var raw []byte
		switch word {
		case ".":
			continue
		case "COMMIT":
			raw = batch.NewMarker(batch.Commit, 1, 0, 0, 0)
		case "ABORT":
			raw = batch.NewMarker(batch.Abort, 1, 0, 0, 0)
		default:
			key, epoch, inTxn := strings.Cut(word, "@")
			o, value := batch.BuilderOptions{Transactional: inTxn}, []byte(fmt.Sprint(i))
			if inTxn {
				o.Producer = &batch.Producer{ID: 1, Epoch: int16(epoch[0] - '0')}
			}
			if key[0] == '-' {
				key, value = key[1:], nil
			}
			b := batch.NewBuilder(o)
			b.Append(0, []byte(key), value)
			raw, _ = b.Build()
		}
		batch.Stamp(raw, types.Offset(i), 0)
		records := map[types.Offset]batch.Record{}
		if err := logread.RecordsOf(raw, records); err != nil {
			t.Fatal(err)
		}
		if err := c.add(s, raw, records); err != nil {
			t.Fatal(err)
		}
	}
}

func TestKeysAreComparedByTheirLastCommittedValue(t *testing.T) {
	const to = 4 // later offsets are beyond the compared range
	for name, c := range map[string]struct{ here, source, want string }{
		"compacted at the source":       {"a a b -b", ". a . .", ""},
		"compacted here":                {". a . .", "a a b -b", ""},
		"aborted and cleaned":           {"a@0 ABORT b c", ". . b c", ""},
		"replaced beyond the range":     {"a b c d", ". b c d a", ""},
		"committed beyond the range":    {"a b c a@0", ". b c a@0 COMMIT", ""},
		"open on both sides":            {"a b c d@0", "a b c d@0", ""},
		"aborted beyond the range":      {"a b c d@0", "a b c . ABORT", ""},
		"missed tombstone":              {"a b . c", "a . . c", "1 live key here that the source does not have, the first at offset 1"},
		"missed abort, then a commit":   {"a@0 . b@0 COMMIT", ". . b@0 COMMIT", "1 live key here"},
		"missed abort, still open":      {"a@0 . b c", ". . b c", "transaction at offset 0"},
		"missed abort, key rewritten":   {"a@0 . a@1 COMMIT", ". . a@1 COMMIT", "transaction at offset 0"},
		"aborted tombstone taken":       {"a -a@0 . COMMIT", "a . . .", "1 live key at the source missing here, the first at offset 0"},
		"an aborted write hides no key": {"a . b c a@0 ABORT", ". . b c a@0 ABORT", "1 live key here"},
	} {
		keys := newKeyComparison(0, to)
		feed(t, keys, here, c.here)
		feed(t, keys, atSource, c.source)
		if got := keys.difference(0, false); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
