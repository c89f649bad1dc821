package vfs

import (
	"errors"
	"io/fs"
	"slices"
	"testing"
)

func TestEach(t *testing.T) {
	for name, fsys := range map[string]FS{"os": OS(), "memory": NewMem()} {
		calls := make([]int, 3*eachWorkers+1)
		if err := Each(fsys, len(calls), func(i int) error { calls[i]++; return nil }); err != nil || slices.Min(calls) != 1 || slices.Max(calls) != 1 {
			t.Errorf("%s: %v, calls %v", name, err, calls)
		}
		err := Each(fsys, len(calls), func(i int) error { return map[int]error{eachWorkers + 1: fs.ErrPermission}[i] })
		if !errors.Is(err, fs.ErrPermission) {
			t.Errorf("%s: one call failed, and Each returned %v", name, err)
		}
	}
}
