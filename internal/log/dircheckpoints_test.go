package log

import (
	"fmt"
	"syscall"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/vfs/faultfs"
)

// A failed write leaves the marks unchanged, but the next one must still replace the file.
func TestCheckpointWriteIsRetriedWithUnchangedMarks(t *testing.T) {
	mem := memFS(t)
	ffs := faultfs.New(mem)
	l, dir := openWithCheckpoints(t, ffs, nil)
	follow(t, l, spec{epoch: 1, n: 9})
	for _, mark := range []types.Offset{3, 7} {
		l.SetHighWatermark(mark)
		ffs.Inject(faultfs.Rule{Kinds: faultfs.Rename, Pattern: "d/" + HighWatermarkFile + "*", Times: 1, Err: syscall.ENOSPC})
		if dir.Write() == nil {
			t.Fatal("the injected fault was not reported")
		}
		if err := dir.Write(); err != nil {
			t.Fatal(err)
		}
		if got, want := string(get(t, mem, "d/"+HighWatermarkFile)), fmt.Sprintf("0\n1\ntopic 0 %d\n", mark); got != want {
			t.Errorf("the file holds %q, want %q", got, want)
		}
	}
}
