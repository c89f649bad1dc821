package tasks

import (
	"testing"

	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/must"
)

func TestOvertakenRecordsAreCountedByKey(t *testing.T) {
	// Each letter is a key, a dot is a record without one, and a plus is a record that exceeds the search.
	of := func(keys string) batches {
		l := &testLog{t: t}
		for _, key := range []byte(keys) {
			switch key {
			case '.':
				l.record(batch.BuilderOptions{}, nil, nil)
			case '+':
				l.record(batch.BuilderOptions{}, nil, make([]byte, overtakenBytesMax))
			default:
				l.record(batch.BuilderOptions{}, []byte{key}, nil)
			}
		}
		return func(visit func(*batch.Header, []byte) error) error { return logcopy.EachBatch(l.log(), 0, visit) }
	}
	for newer, want := range map[string]int64{"": 0, ".x": 0, "aac": 3, "abcx": 4, "a+": 4} {
		got, err := countOvertaken([]batches{of("aba."), of("c")}, of(newer))
		must.NoError(t, err)
		if got != want {
			t.Errorf("after %q, %d records are overtaken, want %d", newer, got, want)
		}
	}
}
