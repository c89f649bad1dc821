package tasks

import (
	"testing"

	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/mirror/tokafka/replay/retries"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/must"
)

func TestOvertakenRecordsAreCountedByKey(t *testing.T) {
	// Each letter is a key, a dot is a record without one, and a plus is a record that exceeds the search.
	// Records differ in their values, except for those with the key R and the exclamation marks, which have no key.
	var serial byte
	of := func(keys string) retries.Batches {
		l := &testLog{t: t}
		for _, key := range []byte(keys) {
			serial++
			switch key {
			case 'R':
				l.record(batch.BuilderOptions{}, []byte{key}, nil)
			case '!':
				l.record(batch.BuilderOptions{}, nil, nil)
			case '.':
				l.record(batch.BuilderOptions{}, nil, []byte{serial})
			case '+':
				l.record(batch.BuilderOptions{}, nil, make([]byte, overtakenBytesMax))
			default:
				l.record(batch.BuilderOptions{}, []byte{key}, []byte{serial})
			}
		}
		return func(visit func(*batch.Header, []byte) error) error { return logcopy.EachBatch(l.log(), 0, visit) }
	}
	for newer, want := range map[string]int64{"": 0, ".x": 0, "aac": 3, "abcx": 4, "a+": 5, "R": 1, "!!Ra": 3} {
		got, err := countOvertaken([]retries.Batches{of("aba.!"), of("cR")}, of(newer))
		must.NoError(t, err)
		if got != want {
			t.Errorf("after %q, %d records are overtaken, want %d", newer, got, want)
		}
	}
}
