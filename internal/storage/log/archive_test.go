package log

import (
	"testing"

	"tidemark/internal/core/types"
)

type recordingArchiver struct{ removed []Version }

func (a *recordingArchiver) Removing(v Version) { a.removed = append(a.removed, v) }
func (*recordingArchiver) Deleting(Deletion)    {}

func TestARepairArchivesTheSegmentsThatItReplaces(t *testing.T) {
	l, r := missedAbort(t, memFS(t))
	archiver := &recordingArchiver{}
	l.SetArchiver(archiver)
	if err := l.FinishRepair(r, 20); err != nil {
		t.Fatal(err)
	}
	end := types.Offset(0)
	for _, v := range archiver.removed {
		for _, s := range v.Segments {
			if s.Base == end {
				end = s.End
			}
		}
	}
	if end != 21 {
		t.Errorf("archived up to offset %d: %+v", end, archiver.removed)
	}
}
