package log

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// batchesOutside returns the batches that lie in none of the ranges.
func batchesOutside(all []byte, ranges ...OffsetRange) (out []byte) {
	for it := batch.Iterate(all); it.Next(); {
		own := OffsetRange{it.Header.BaseOffset, it.Header.NextOffset()}
		if !slices.ContainsFunc(ranges, func(r OffsetRange) bool { return r.contains(own) }) {
			out = append(out, it.Raw...)
		}
	}
	return out
}

func refillFrom(t *testing.T, l *Log, all []byte) {
	t.Helper()
	r, err := l.StartRefill()
	mustDo(t, err)
	defer r.Discard()
	for _, d := range l.Damage() {
		mustDo(t, r.Add(batchesOutside(all, OffsetRange{0, d.From}, OffsetRange{d.To, unbounded})))
	}
	mustDo(t, r.Assemble())
	mustDo(t, l.FinishRefill(r, l.Damage()))
}

// A recovery point of 0 is what version 0.4.0 leaves after a crash.
func TestABadByteCostsOnlyItsBatch(t *testing.T) {
	original, want := closedStory(t)
	name := join(testDir, FileName(14, logSuffix)) // it has a transaction's records, its abort marker and two epochs
	for pos := range get(t, original, name) {
		if pos > 280 && pos < 680 {
			continue // more batches in the middle
		}
		for _, recoveryPoint := range []types.Offset{0, 40} {
			disk := original.CrashClone(vfs.CrashConfig{})
			data := get(t, disk, name)
			data[pos] ^= 0x40
			put(t, disk, name, data)
			l, _ := reopened(t, disk, false, recoveryPoint)
			found, err := l.Inspect(14) // recovery does not read what was synced
			mustDo(t, err)
			mustDo(t, l.RecordDamage(found))
			l.CloseUnclean()
			l, _ = reopened(t, disk.CrashClone(vfs.CrashConfig{}), false, recoveryPoint)
			if l.View().LogEnd != 40 || l.DamagedOffsets() != 1 {
				t.Errorf("byte %d, recovery point %d: log end %d, damage %v", pos, recoveryPoint, l.View().LogEnd, l.Damage())
				continue
			}
			if !slices.ContainsFunc(l.AbortedTxns(0, 40), func(a AbortedTxn) bool { return a == AbortedTxn{8, 12} }) {
				t.Fatalf("byte %d, recovery point %d: the aborted transaction is forgotten", pos, recoveryPoint)
			}
			kept := get(t, disk, join(testDir, l.Damage()[0].fileName(damagedSuffix)))
			if len(kept) < batch.HeaderSize || !bytes.Contains(data, kept) {
				t.Fatalf("byte %d: the damaged batch was not kept", pos)
			}
			refillFrom(t, l, []byte(want.Bytes))
			if d := cmp.Diff(want, pictureOf(t, l)); d != "" || l.Damage() != nil {
				t.Fatalf("byte %d, recovery point %d: damage %v after the refill\n%s", pos, recoveryPoint, l.Damage(), d)
			}
			l.CloseUnclean()
		}
	}
}

func TestARaisedEpochInTheLastBatchDoesNotEnterTheHistory(t *testing.T) {
	const epochPosition = 12
	original, want := closedStory(t)
	name := lastSegment(t, original)
	for pos := epochPosition; pos < epochPosition+4; pos++ {
		for _, clean := range []bool{true, false} {
			disk := original.CrashClone(vfs.CrashConfig{})
			data := get(t, disk, name)
			last := batchesOutside(data, OffsetRange{0, 39})
			data[len(data)-len(last)+pos] ^= 0x40
			put(t, disk, name, data)
			l, _ := reopened(t, disk, clean, 40)
			if latest, _ := l.View().History.Latest(); latest.Epoch != 3 || l.View().LogEnd != 40 {
				t.Fatalf("byte %d, clean %t: the log ends at %d in %v", pos, clean, l.View().LogEnd, latest)
			}
			kept := get(t, disk, join(testDir, OffsetRange{39, 40}.fileName(removedSuffix)))
			if !bytes.Equal(kept, data[len(data)-len(last):]) {
				t.Errorf("byte %d, clean %t: the damaged batch was not kept", pos, clean)
			}
			if !bytes.Equal(contents(t, l, 500), []byte(want.Bytes)) {
				t.Errorf("byte %d, clean %t: the log differs", pos, clean)
			}
			l.CloseUnclean()
		}
	}
}

func TestLostSectorsAreTornWritesUnlessTheSegmentIsOld(t *testing.T) {
	harms := map[string]func(data []byte) []byte{
		"zeros":      func(data []byte) []byte { return append(make([]byte, sectorSize), data[sectorSize:]...) },
		"empty file": func([]byte) []byte { return nil },
	}
	for harm, apply := range harms {
		for age, wantEnd := range map[time.Duration]types.Offset{time.Minute: 7, time.Hour: 40} {
			disk, want := closedStory(t)
			name := join(testDir, FileName(7, logSuffix))
			written, err := disk.Stat(name)
			mustDo(t, err)
			disk.SetClock(func() time.Time { return written.ModTime.Add(age) })
			put(t, disk, name, apply(get(t, disk, name)))
			put(t, disk, join("d", HighWatermarkFile), []byte("0\n0\n"))
			later := get(t, disk, join(testDir, FileName(21, logSuffix)))
			l, _ := reopened(t, disk, false, 0)
			lacks := append(l.Damage(), OffsetRange{wantEnd, unbounded})
			if l.View().LogEnd != wantEnd || !bytes.Equal(contents(t, l, 500), batchesOutside([]byte(want.Bytes), lacks...)) {
				t.Errorf("%s after %s: log end %d, damage %v", harm, age, l.View().LogEnd, l.Damage())
			}
			isKept := func(name string) bool { return bytes.Equal(get(t, disk, join(testDir, name)), later) }
			if !slices.ContainsFunc(mustList(t, disk), isKept) {
				t.Errorf("%s after %s: a later segment was deleted", harm, age)
			}
			l.CloseUnclean()
		}
	}
}

func TestAClockJumpDoesNotMakeATornWriteAHole(t *testing.T) {
	for _, left := range [][]byte{nil, make([]byte, sectorSize)} {
		disk, _ := closedStory(t)
		name := join(testDir, FileName(7, logSuffix))
		written, err := disk.Stat(name)
		mustDo(t, err)
		put(t, disk, name, left)
		disk.SetClock(func() time.Time { return written.ModTime.Add(time.Hour) })
		put(t, disk, join("d", HighWatermarkFile), []byte("0\n0\n"))
		o := options(disk)
		o.HighWatermark, o.RecentRecoveryPoint = 40, true
		l, _ := mustOpen(t, o)
		if l.View().LogEnd != 7 || len(l.Damage()) > 0 {
			t.Errorf("with %d bytes left: log end %d, damage %v", len(left), l.View().LogEnd, l.Damage())
		}
		l.CloseUnclean()
	}
}

func TestDamageEndsWithItsOffsets(t *testing.T) {
	removals := map[string]func(*Log) error{
		"truncation": func(l *Log) error { _, err := l.Cut(5, CutReason{}); return err },
		"deletion":   func(l *Log) error { _, err := l.DeleteRecords(14); return err },
	}
	for how, remove := range removals {
		disk, _ := closedStory(t)
		name := join(testDir, FileName(7, logSuffix))
		data := get(t, disk, name)
		data[70]++
		put(t, disk, name, data)
		l, _ := reopened(t, disk, false, 0)
		fork, _ := mustOpen(t, mustFork(t, l, disk, 40))
		end, _ := fork.UndamagedEnd(3, 40)
		if _, err := fork.UndamagedEnd(7, 40); end != 7 || !errors.Is(err, ErrDamaged) {
			t.Errorf("a fork is undamaged up to %d, and then %v", end, err)
		}
		before := l.DamagedOffsets()
		mustDo(t, remove(l))
		if before != 1 || l.Damage() != nil {
			t.Errorf("%d damaged offsets before a %s, and %v after it", before, how, l.Damage())
		}
		l.CloseUnclean()
	}
}
