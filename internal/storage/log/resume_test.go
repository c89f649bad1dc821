package log

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

func mustDo(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func syncInBackground(t testing.TB, l *Log) {
	t.Helper()
	j, err := l.StartBackgroundSync()
	mustDo(t, err)
	mustDo(t, l.EndFlush(j, j.Sync()))
}

// meteredFS counts the bytes that are read from its files.
type meteredFS struct {
	vfs.FS
	read *int
}

type meteredFile struct {
	vfs.File
	read *int
}

func (c meteredFS) Open(name string) (vfs.File, error) {
	f, err := c.FS.Open(name)
	return meteredFile{f, c.read}, err
}

func (c meteredFS) OpenReadWrite(name string) (vfs.File, error) {
	f, err := c.FS.OpenReadWrite(name)
	return meteredFile{f, c.read}, err
}

func (f meteredFile) ReadAt(b []byte, pos int64) (int, error) {
	*f.read += len(b)
	return f.File.ReadAt(b, pos)
}

func TestWorkDoesNotGrowWithTheActiveSegment(t *testing.T) {
	const synced, end = 3000, 3100
	mem, read := memFS(t), 0
	o := options(meteredFS{mem, &read})
	o.Config = DefaultConfig()
	l, _ := mustOpen(t, o)
	for i := range types.Offset(end) {
		follow(t, l, spec{base: i, epoch: 1, size: 5000, pid: 7, seq: int32(i), ts: types.Millis(1 + i)})
		if i+1 == synced {
			syncInBackground(t, l)
		}
	}
	if n := len(l.active().entries.recent) + len(l.active().stamps.recent); n > 2*(recentEntries+end-synced) {
		t.Errorf("%d index entries are in memory", n)
	}
	readsLittle := func(what string, wantEnd types.Offset, do func() *Log) {
		t.Helper()
		read = 0
		got := do()
		// The log has 15 MB, of which 0.5 MB were written after the sync.
		if read > 800_000 || got.View().LogEnd != wantEnd || got.Producers()[0].LastSequence != int32(wantEnd-1) {
			t.Errorf("%s read %d bytes and left %+v with %+v", what, read, got.View(), got.Producers())
		}
	}
	o.RecoveryPoint = l.RecoveryPoint()
	l.CloseUnclean()
	readsLittle("a recovery", end, func() *Log {
		l, _ = mustOpen(t, o)
		return l
	})
	readsLittle("a truncation", end-10, func() *Log {
		_, err := l.Cut(end-10, CutReason{})
		mustDo(t, err)
		return l
	})
	mustDo(t, l.Roll())
	readsLittle("a fork", end-10, func() *Log {
		fork, _ := mustOpen(t, mustFork(t, l, o.FS, end-10))
		return fork
	})
	for name, clean := range map[string]bool{"d/clean-0": true, "d/crashed-0": false} {
		readsLittle("a restore", end-50, func() *Log {
			past := PastFork{End: end - 50, Epochs: l.history.Entries(), Parts: []PastSegment{{l.dir, l.Version().Segments[0]}}}
			mustDo(t, past.Link(o.FS, name))
			marks, err := past.Finish(o.FS, Fork{Dir: name, TopicID: types.TopicID{1}})
			mustDo(t, err)
			o.Dir, o.RecoveryPoint, o.CleanShutdown = name, marks.RecoveryPoint, clean
			restored, _ := mustOpen(t, o)
			return restored
		})
		mustVerify(t, mem, name)
	}
	mustVerify(t, mem, testDir)
}

func mustVerify(t *testing.T, fsys vfs.FS, dir string) {
	t.Helper()
	r, err := VerifyDir(fsys, dir)
	mustDo(t, errors.Join(append(r.Problems, err)...))
}

// A log that recovers from a snapshot must equal one that is given the same batches from the start.
func TestRecoveryFromSnapshotsEqualsAFullReplay(t *testing.T) {
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 0))
		mem := memFS(t)
		open := func() (*Log, *DirCheckpoints) {
			checkpoints, _, err := OpenCheckpoints(mem, "d")
			mustDo(t, err)
			o := options(mem)
			o.Config.SegmentBytes, o.Checkpoints = 9000, checkpoints
			o.RecoveryPoint = checkpoints.Get(testPartition).RecoveryPoint
			l, _ := mustOpen(t, o)
			checkpoints.Attach(l)
			return l, checkpoints
		}
		l, checkpoints := open()
		for range 120 {
			switch end := l.View().LogEnd; r.IntN(12) {
			case 0, 1:
				syncInBackground(t, l)
				mustDo(t, checkpoints.Write())
			case 2:
				mustDo(t, errors.Join(l.Flush(), checkpoints.Write()))
			case 3:
				_, err := l.Cut(max(0, end-types.Offset(r.IntN(20))), CutReason{})
				mustDo(t, err)
			case 4:
				synced := l.RecoveryPoint()
				interrupted := []func(){
					func() {}, func() {
						_, _ = l.StartBackgroundSync()
					}, func() { _, _ = l.BeginClose() }, func() { _ = l.Roll() },
				}
				interrupted[r.IntN(len(interrupted))]()
				l.CloseUnclean()
				if powerLoss := r.IntN(3) > 0; powerLoss {
					mem = mem.CrashClone(vfs.CrashConfig{Seed: r.Uint64(), KeepBlock: 0.6, KeepEntry: 0.8})
				}
				l, checkpoints = open()
				replayed, _ := mustOpen(t, options(memFS(t)))
				mustFollow(t, replayed, contents(t, l, 1<<20))
				if d := cmp.Diff(pictureOf(t, replayed), pictureOf(t, l)); d != "" || l.View().LogEnd < synced {
					t.Fatalf("seed %d: synced up to %d, ends at %d\n%s", seed, synced, l.View().LogEnd, d)
				}
				mustVerify(t, mem, testDir)
			default:
				appendRandom(t, l, r)
			}
		}
	}
}

func appendRandom(t *testing.T, l *Log, r *rand.Rand) {
	for range r.IntN(10) {
		end, producer := l.View().LogEnd, types.ProducerID(1+r.IntN(3))
		ts := types.Millis(1 + int(end) + r.IntN(60))
		if r.IntN(4) == 0 {
			kind := []batch.MarkerKind{batch.Abort, batch.Commit}[r.IntN(2)]
			mustFollow(t, l, stamped(batch.NewMarker(kind, producer, 0, 0, ts), end, 1))
		} else {
			follow(t, l, spec{base: end, epoch: 1, ts: ts, size: r.IntN(200), pid: producer, seq: int32(end), txn: true})
		}
	}
}
