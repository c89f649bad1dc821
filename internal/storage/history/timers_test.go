package history

import (
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

func TestAJournalFileEndsAfterSixHours(t *testing.T) {
	j, err := openJournal(vfs.NewMem(), "journal")
	if err != nil {
		t.Fatal(err)
	}
	for i, at := range []types.Millis{1, 1 + rotateAge, 2 + rotateAge} {
		if err := j.commit(at, true); err != nil || len(j.files) != max(i, 1) {
			t.Errorf("at %d: %d files, %v", at, len(j.files), err)
		}
	}
}
