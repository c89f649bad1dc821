package dirfiles

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"tidemark/internal/storage/vfs"
	"tidemark/internal/storage/vfs/faultfs"
)

const testDir = "d/t-0"

// memFS returns a disk with the log directory d.
func memFS(t *testing.T) *vfs.Mem {
	t.Helper()
	disk := vfs.NewMem()
	noError(t, errors.Join(disk.MkdirAll("d"), disk.SyncDir("/")))
	return disk
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func journalIn(t *testing.T, fsys vfs.FS, dirs ...string) *Journal {
	t.Helper()
	for _, dir := range dirs {
		noError(t, fsys.MkdirAll(dir))
	}
	j, err := OpenJournal(fsys, "d")
	noError(t, err)
	return j
}

// wantAfterCrash checks that every kind of power loss leaves one of the allowed contents.
func wantAfterCrash(t *testing.T, disk *vfs.Mem, dir string, allowed ...string) {
	t.Helper()
	for seed := range uint64(12) {
		keep := min(float64(seed), 0.5)
		got, err := ReadCheckpoint(disk.CrashClone(vfs.CrashConfig{Seed: seed, KeepBlock: keep, KeepEntry: keep}), dir, TimelineFile)
		if vfs.IgnoreAbsent(err) != nil || !slices.Contains(allowed, string(got)) {
			t.Fatalf("%s after crash %d: %.20q, %v; want one of %.20q", dir, seed, got, err, allowed)
		}
	}
}

// journalWorkload covers appends, compaction, write-back and release. After each step,
// a crash must leave the last acknowledged content or one attempted since.
func journalWorkload(t *testing.T, rule faultfs.Rule) bool {
	disk, dirs := memFS(t), []string{"d/a-0", "d/a-1"}
	faulty := faultfs.New(disk)
	j := journalIn(t, faulty, dirs...)
	injected := faulty.Inject(rule)
	allowed := map[string][]string{dirs[0]: {""}, dirs[1]: {""}}
	for i, step := range "0101W0C1R100W01" {
		var err error
		switch step {
		case 'W':
			err = j.WriteBack()
		case 'C':
			j.compactAt = 0
		case 'R':
			err = j.Release(dirs[1])
		default:
			dir, content := dirs[step-'0'], strings.Repeat(string(rune('a'+i)), 6000-100*i)
			allowed[dir] = append(allowed[dir], content)
			if err = j.Write(faulty, dir, TimelineFile, []byte(content)); err == nil {
				allowed[dir] = []string{content}
			}
		}
		for _, dir := range dirs {
			wantAfterCrash(t, disk, dir, allowed[dir]...)
		}
		if err != nil && injected.Fired() == 0 {
			t.Fatal(err)
		}
		if vfs.IsDiskFault(err) { // restart without a power loss
			j = journalIn(t, faulty)
		}
	}
	return injected.Fired() > 0
}

func TestJournalSurvivesAFaultAtEveryOperation(t *testing.T) {
	for _, rule := range []faultfs.Rule{{}, {Late: true}, {Err: syscall.ENOSPC, Short: 5000}} {
		rule.Kinds, rule.Times = faultfs.Mutating, 1
		if n := faultfs.Sweep(rule, func(r faultfs.Rule) bool { return journalWorkload(t, r) }); n < 40 {
			t.Errorf("only %d operations were failed", n)
		}
	}
}

func TestJournalRejectsWritesAfterAFailedSync(t *testing.T) {
	faulty := faultfs.New(memFS(t))
	j := journalIn(t, faulty, testDir)
	faulty.Inject(faultfs.Rule{Kinds: faultfs.Sync, Times: 1, Err: syscall.ENOSPC})
	for range 2 {
		if err := j.Write(faulty, testDir, TimelineFile, []byte("x")); !errors.Is(err, ErrOffline) || vfs.IsNoSpace(err) {
			t.Errorf("got %v, want ErrOffline", err)
		}
	}
}

func TestJournalKeepsACommitMadeDuringWriteBack(t *testing.T) {
	disk := memFS(t)
	faulty, gate, done := faultfs.New(disk), faultfs.NewGate(), make(chan error)
	j := journalIn(t, faulty, testDir)
	noError(t, j.Write(faulty, testDir, TimelineFile, []byte("old")))
	faulty.Inject(faultfs.Rule{Kinds: faultfs.Sync, Pattern: TimelineFile, Gate: gate})
	go func() { done <- j.WriteBack() }()
	<-gate.Arrived()
	noError(t, j.Write(faulty, testDir, TimelineFile, []byte("new")))
	gate.Release()
	noError(t, <-done)
	wantAfterCrash(t, disk, testDir, "new")
}

func TestJournalCommitsShareASync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memFS(t)
		counted := faultfs.New(disk)
		j := journalIn(t, counted)
		// Stand in for the first caller of a group, which waits for the previous write.
		group := &commitGroup[*journalRecord]{done: make(chan struct{})}
		j.commits.next = group
		results := make(chan error, 20)
		for i := range cap(results) {
			go func() { results <- j.Write(counted, fmt.Sprint("d/a-", i), TimelineFile, []byte("x")) }()
		}
		synctest.Wait()
		if len(results) > 0 {
			t.Error("a write returned before the sync")
		}
		group.err = j.commit(group.items)
		close(group.done)
		for i := range cap(results) {
			noError(t, <-results)
			wantAfterCrash(t, disk, fmt.Sprint("d/a-", i), "x")
		}
		if n := counted.Count(faultfs.Sync); n != 1 {
			t.Errorf("%d syncs, want 1", n)
		}
	})
}

func TestJournalDamageIsReported(t *testing.T) {
	key := journalKey{"a-0", TimelineFile}
	frame := func(key journalKey, content string) []byte {
		return encodeFrame([]*journalRecord{{key, []byte(content)}})
	}
	intact := slices.Concat(frame(key, "1"), frame(key, "2"), frame(key, "3"))
	for i := range intact {
		damaged := bytes.Clone(intact)
		damaged[i] ^= 1
		state, err := parseJournal("j", damaged)
		if last := i >= len(intact)/3*2; last != (err == nil) || last && string(state[key].content) != "2" {
			t.Errorf("byte %d damaged: %v, %v", i, state, err)
		}
	}
	for _, b := range [][]byte{nil, frame(journalKey{"../a-0", TimelineFile}, "x"), frame(journalKey{"a-0", "0.log"}, "x")} {
		if _, err := parseJournal("j", b); err == nil {
			t.Errorf("%q was accepted", b)
		}
	}
}
