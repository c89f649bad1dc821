package archive

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// Hole is a range of offsets that a lost object held. To is the first offset after it.
type Hole struct {
	Partition catalog.PartitionID `json:"partition"`
	From      types.Offset        `json:"from"`
	To        types.Offset        `json:"to"`
	Damage    Damage              `json:"damage"`
	// Since is when the offsets were archived.
	Since types.Millis `json:"since"`
	// A download counts the transactions that were open at From. Undecided are those for whose marker the hole had no room.
	Aborted   int `json:"aborted,omitempty"`
	Undecided int `json:"undecided,omitempty"`
}

// withHole adds a hole to a partition's sorted list. A reader finds a lost manifest before the lost packs that precede it.
func withHole(holes []Hole, h Hole) []Hole {
	i, _ := slices.BinarySearchFunc(holes, h, func(a, b Hole) int { return cmp.Compare(a.From, b.From) })
	if i > 0 && holes[i-1].To == h.From {
		holes[i-1].To = h.To
		return holes
	}
	return slices.Insert(holes, i, h)
}

// Inventory finds the holes and the sizes of some partitions without reading their records, so it misses wrong contents.
func (ix *Index) Inventory(
	ctx context.Context, p *Point, ids []catalog.PartitionID,
) ([]Hole, map[catalog.PartitionID]int64, error) {
	some, found := *p, map[catalog.PartitionID][]Hole{}
	some.Partitions = map[catalog.PartitionID]catalog.Partition{}
	for _, id := range ids {
		some.Partitions[id] = p.Partitions[id]
	}
	sizes, err := ix.checkExtents(ctx, &some, func(h Hole) error {
		found[h.Partition] = withHole(found[h.Partition], h)
		return nil
	})
	var holes []Hole
	for _, id := range ids {
		holes = append(holes, found[id]...)
	}
	return holes, sizes, err
}

// holesFile marks a staged log that must not be resumed, because the next download would not know of its holes.
const holesFile = "holes"

func (s *stagedLog) noteHole(h Hole) error {
	s.ahead = withHole(s.ahead, h)
	if s.marked {
		return nil
	}
	s.marked = true
	if err := s.options.FS.MkdirAll(s.options.Dir); err != nil {
		return err
	}
	return vfs.WriteAtomic(s.options.FS, filepath.Join(s.options.Dir, holesFile), nil)
}

// passHoles aborts the transactions that run into the holes below an offset. Their markers may be lost,
// and the producer's next marker could then commit records that were aborted.
func (s *stagedLog) passHoles(below types.Offset) error {
	for ; len(s.ahead) > 0 && s.ahead[0].From < below; s.ahead = s.ahead[1:] {
		h := s.ahead[0]
		if err := s.abortIn(&h); err != nil {
			return err
		}
		s.holes = append(s.holes, h)
	}
	return nil
}

func (s *stagedLog) abortIn(h *Hole) error {
	if s.log == nil {
		return nil
	}
	for _, p := range s.log.Producers() {
		at := h.From + types.Offset(h.Aborted)
		switch {
		case p.TxnFirstOffset < 0:
		case at >= h.To:
			h.Undecided++
		default:
			marker := batch.NewMarker(batch.Abort, p.ID, p.Epoch, max(p.CoordinatorEpoch, 0), p.LastTimestamp)
			batch.Stamp(marker, at, s.log.View().LastEpoch)
			if err := s.write(marker); err != nil {
				return err
			}
			h.Aborted++
		}
	}
	return nil
}

// passLastHoles ends the log with an empty batch if its last records are lost. Consumers and followers
// would otherwise never reach its end.
func (s *stagedLog) passLastHoles() error {
	if len(s.ahead) == 0 {
		return nil
	}
	if err := s.passHoles(s.End); err != nil {
		return err
	}
	last := batch.BuilderOptions{BaseOffset: s.End - 1, LastOffset: new(s.End - 1)}
	if s.log != nil {
		v := s.log.View()
		if v.LogEnd >= s.End {
			return nil
		}
		last.LeaderEpoch = v.LastEpoch
	}
	empty, err := batch.NewBuilder(last).Build()
	if err != nil {
		return err
	}
	return s.write(empty)
}
