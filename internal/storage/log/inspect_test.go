package log

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// inspectAll does what the scrub does, and counts the segments in which it found something.
func inspectAll(t *testing.T, l *Log) (unclean int) {
	t.Helper()
	for at := l.View().LogStart; at < l.View().LogEnd; {
		found, err := l.Inspect(at)
		mustDo(t, err)
		mustDo(t, l.RecordDamage(found))
		if !found.IsClean() {
			unclean++
		}
		at = found.Next
	}
	return unclean
}

// lookups is the result of every search in the story's indexes.
func lookups(l *Log) (out []string) {
	for o := range types.Offset(40) {
		chunk, err := l.Read(o, ReadLimit{To: min(o+3, 40), MaxBytes: 300, MinOne: true})
		at, _, timeErr := l.OffsetForTimestamp(types.Millis(1000+o), 40)
		out = append(out, fmt.Sprint(chunk.FirstOffset, chunk.Bytes, err, at, timeErr, l.AbortedTxns(o, o+1)))
		chunk.Release()
	}
	return out
}

func flipInPlace(t *testing.T, disk vfs.FS, name string, bit int) {
	t.Helper()
	f, err := disk.OpenReadWrite(name)
	mustDo(t, err)
	_, err = f.WriteAt([]byte{get(t, disk, name)[bit/8] ^ 1<<(bit%8)}, int64(bit/8))
	mustDo(t, err)
	mustDo(t, f.Sync())
	mustDo(t, f.Close())
}

func TestAFlippedBitInADerivedFileIsRepaired(t *testing.T) {
	original, want := closedStory(t)
	intact, _ := reopened(t, original.CrashClone(vfs.CrashConfig{}), true, 40)
	wantLookups := lookups(intact)
	if n := inspectAll(t, intact); n > 0 {
		t.Fatalf("%d segments of an intact log are reported", n)
	}
	for _, file := range mustList(t, original) {
		isTested := strings.HasPrefix(file, FileName(14, "")) || strings.HasPrefix(file, FileName(35, "")) ||
			file == FileName(40, snapshotSuffix) || file == epoch.CheckpointFile
		if !isTested || strings.HasSuffix(file, logSuffix) {
			continue
		}
		name := join(testDir, file)
		for bit := range 8 * len(get(t, original, name)) {
			if testing.Short() && bit%3 != 0 {
				continue
			}
			for _, when := range []string{"running", "stopped", "crashed"} {
				disk := original.CrashClone(vfs.CrashConfig{})
				if when != "running" {
					flipInPlace(t, disk, name, bit)
				}
				l, _ := reopened(t, disk, when != "crashed", 40)
				if when == "running" {
					flipInPlace(t, disk, name, bit)
				}
				for o := range types.Offset(40) {
					chunk, err := l.Read(o, ReadLimit{To: 40, MaxBytes: 1, MinOne: true})
					if err == nil && (chunk.FirstOffset != o || chunk.Bytes == 0) {
						t.Fatalf("%s, bit %d, %s: a read at %d begins at %d", file, bit, when, o, chunk.FirstOffset)
					}
					chunk.Release()
				}
				inspectAll(t, l)
				if d := cmp.Diff(want, pictureOf(t, l)) + cmp.Diff(wantLookups, lookups(l)); d != "" || l.Damage() != nil {
					t.Fatalf("%s, bit %d, %s: damage %v\n%s", file, bit, when, l.Damage(), d)
				}
				mustDo(t, l.Close())
				l, _ = reopened(t, disk, true, 40)
				if d := cmp.Diff(wantLookups, lookups(l)); d != "" || inspectAll(t, l) > 0 {
					t.Fatalf("%s, bit %d, %s: the repair has not lasted\n%s", file, bit, when, d)
				}
				l.CloseUnclean()
			}
		}
	}
}

func TestAFlippedBitOutsideTheChecksumIsFound(t *testing.T) {
	original, want := closedStory(t)
	for _, offset := range []types.Offset{0, 9, 10, 13, 14, 20, 39} { // at the borders of segments and epochs
		for bit := range 8 * magicPosition {
			disk := original.CrashClone(vfs.CrashConfig{})
			l, _ := reopened(t, disk, true, 40)
			chunk, err := l.Read(offset, ReadLimit{To: 40, MaxBytes: 1, MinOne: true})
			mustDo(t, err)
			flipInPlace(t, disk, chunk.Slices[0].File.Name(), 8*int(chunk.Slices[0].Pos)+bit)
			chunk.Release()
			inspectAll(t, l)
			if d := l.Damage(); len(d) != 1 || d[0] != (OffsetRange{offset, offset + 1}) {
				t.Fatalf("offset %d, bit %d: damage %v", offset, bit, d)
			}
			refillFrom(t, l, []byte(want.Bytes))
			if d := cmp.Diff(want, pictureOf(t, l)); d != "" || inspectAll(t, l) > 0 {
				t.Fatalf("offset %d, bit %d, after the refill:\n%s", offset, bit, d)
			}
			l.CloseUnclean()
		}
	}
}

func TestARaisedBaseOffsetDoesNotMoveTheLogEnd(t *testing.T) {
	for _, clean := range []bool{true, false} {
		disk, _ := closedStory(t)
		name := lastSegment(t, disk)
		data, last := get(t, disk, name), 0
		for it := batch.Iterate(data); it.Next(); {
			last = len(data) - len(it.Raw)
		}
		flipInPlace(t, disk, name, 8*(last+6))
		l, r := reopened(t, disk, clean, 40)
		if l.View().LogEnd != 39 || !r.BelowMark {
			t.Errorf("clean %v: log end %d, %+v", clean, l.View().LogEnd, r)
		}
		l.CloseUnclean()
	}
}
