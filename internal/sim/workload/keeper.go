package workload

import (
	"slices"

	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// NoKeeper keeps nothing and says that it does.
type NoKeeper struct{}

// Keep implements log.Keeper.
func (NoKeeper) Keep(log.Removal) (string, error) { return "kept-nowhere", nil }

// CopyRemoval is a removal whose bytes outlive the log's files.
func CopyRemoval(r log.Removal) (log.Removal, error) {
	r.Ranges = slices.Clone(r.Ranges)
	for i := range r.Ranges {
		g := &r.Ranges[i]
		raw := make([]byte, g.Len)
		if _, err := g.File.ReadAt(raw, g.Pos); err != nil {
			return r, err
		}
		f, err := vfs.NewMem().Create("copy")
		if err != nil {
			return r, err
		}
		if _, err := f.WriteAt(raw, g.Pos); err != nil {
			return r, err
		}
		g.File, g.Whole = f, false
	}
	return r, nil
}
