package history

import (
	"errors"
	"maps"
	"math"
	"slices"
	"testing"

	"tidemark/internal/core/types"
)

// journalFileOf returns a file with frames at the times 1 to 3, and the state at each time.
func journalFileOf() ([]byte, []map[string]string) {
	file, w, states := []byte(journalMagic), frameWriter{map[string]uint64{}}, []map[string]string{{}}
	for i, changes := range []map[string]string{{"a": "1", "b": "2"}, {"a": "", "c": "3"}, {"a": "4"}} {
		file = append(file, w.frame(types.Millis(i+1), slices.Sorted(maps.Keys(changes)), changes)...)
		state := maps.Clone(states[i])
		maps.Copy(state, changes)
		maps.DeleteFunc(state, func(_, value string) bool { return value == "" })
		states = append(states, state)
	}
	return file, states
}

func TestATornJournalYieldsAnEarlierState(t *testing.T) {
	file, states := journalFileOf()
	for n := range len(file) + 1 {
		state, last, err := replay(file[:n], math.MaxInt64)
		if err != nil || !maps.Equal(state, states[last]) || (last == 3) != (n == len(file)) {
			t.Errorf("%d bytes: %v at %d, %v", n, state, last, err)
		}
	}
}

func TestEveryFlippedByteIsReported(t *testing.T) {
	file, _ := journalFileOf()
	for i := range file {
		damaged := slices.Clone(file)
		damaged[i] ^= 0x10
		if state, _, err := replay(damaged, math.MaxInt64); !errors.Is(err, errDamaged) {
			t.Errorf("byte %d: %v, %v", i, state, err)
		}
	}
}

func FuzzReplay(f *testing.F) {
	file, _ := journalFileOf()
	f.Add(file)
	f.Fuzz(func(t *testing.T, data []byte) {
		d := decoder{rest: data}
		readFrame(&d, nil, func(_, _ string) {})
		if _, _, err := replay(data, math.MaxInt64); err != nil && !errors.Is(err, errDamaged) {
			t.Fatal(err)
		}
	})
}
