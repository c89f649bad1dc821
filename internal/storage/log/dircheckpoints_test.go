package log

import (
	"fmt"
	"syscall"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs/faultfs"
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

func TestLowerStoresOneLogAndKeepsTheOthers(t *testing.T) {
	mem := memFS(t)
	first, dir := openWithCheckpoints(t, mem, nil)
	o := options(mem)
	o.Dir, o.TopicPartition, o.Checkpoints = "d/topic-1", types.TopicPartition{Topic: "topic", Partition: 1}, dir
	second, _, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(second.CloseUnclean)
	follow(t, first, spec{epoch: 1, n: 9})
	follow(t, second, spec{epoch: 1, n: 9})
	f := func(marks [2]types.Offset, write func() error, want string) {
		t.Helper()
		first.SetHighWatermark(marks[0])
		second.SetHighWatermark(marks[1])
		if err := write(); err != nil {
			t.Fatal(err)
		}
		if got := string(get(t, mem, "d/"+HighWatermarkFile)); got != "0\n2\n"+want {
			t.Errorf("the file holds %q, want %q", got, want)
		}
	}
	lowerSecond := func() error { return dir.Lower(second) }
	f([2]types.Offset{3, 4}, lowerSecond, "topic 0 3\ntopic 1 4\n") // a new log has all of them read
	f([2]types.Offset{5, 6}, lowerSecond, "topic 0 3\ntopic 1 6\n")
	f([2]types.Offset{7, 8}, dir.Write, "topic 0 7\ntopic 1 8\n")
}

func TestLostRecoveryPointsAreNoticed(t *testing.T) {
	for content, want := range map[string]bool{"": false, "garbage": false, "0\n0\n": true} {
		mem := memFS(t)
		mustDo(t, mem.MkdirAll(testDir))
		put(t, mem, "d/"+HighWatermarkFile, []byte("0\n0\n"))
		if content != "" {
			put(t, mem, "d/"+RecoveryPointFile, []byte(content))
		}
		c, _, err := OpenCheckpoints(mem, "d")
		if err != nil || c.HadRecoveryPoints != want {
			t.Errorf("%q does not give %t: %v", content, want, err)
		}
	}
}
