package dirfiles

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"path"
	"slices"
	"sync"

	"tidemark/internal/base/probe"
	"tidemark/internal/storage/vfs"
)

// JournalFile is the name of a log directory's Journal.
const JournalFile = "checkpoint-journal"

const (
	maxCheckpointBytes = 64 << 20
	// journalSlack is how far a journal may grow beyond twice its compacted size.
	journalSlack = 16 << 20
)

var probeJournalRecovered = probe.New("log: checkpoints are recovered from the journal")

// Journal makes the epoch and timeline checkpoints of a log directory's partitions durable with
// shared syncs. Its records override the partitions' own files until WriteBack updates those.
// It is safe for concurrent use, with one writer for each partition.
//
// Locks are taken in the order files, commits.Writing, mu.
type Journal struct {
	fs  vfs.FS
	dir string

	// files keeps WriteBack from writing a released record into a recreated directory.
	files sync.RWMutex

	commits   GroupCommit[*journalRecord] // its writing lock guards the following
	size      int64                       // where the next frame goes; 0: the file must be replaced
	compactAt int64
	exists    bool
	failure   error // after an I/O error the file's content is unknown

	mu      sync.Mutex   // guards the following, which change only under commits.Writing too
	state   journalState // durable records
	version int64
}

// ReadJournal loads a log directory's journal for reading only. The directory may be in use.
func ReadJournal(fsys vfs.FS, dir string) (*Journal, error) {
	j := &Journal{fs: fsys, dir: dir, state: journalState{}}
	b, err := vfs.ReadFile(fsys, j.path(), 1<<32)
	if err != nil {
		return j, vfs.IgnoreAbsent(err)
	}
	j.exists = true
	j.state, err = parseJournal(j.path(), b)
	return j, err
}

// OpenJournal opens the journal of a locked log directory.
func OpenJournal(fsys vfs.FS, dir string) (*Journal, error) {
	j, err := ReadJournal(fsys, dir)
	if err == nil && j.exists {
		probeJournalRecovered.Reached()
		err = vfs.SyncFile(fsys, j.path())
	}
	if err != nil {
		return nil, err
	}
	// A killed process may have left the journal's replacement or removal unsynced.
	return j, fsys.SyncDir(dir)
}

// ReadCheckpoint returns the current epoch or timeline checkpoint of the partition directory dir,
// for callers that have no Journal.
func ReadCheckpoint(fsys vfs.FS, dir, file string) ([]byte, error) {
	j, err := ReadJournal(fsys, path.Dir(path.Clean(dir)))
	if err != nil {
		return nil, err
	}
	return j.Read(fsys, dir, file)
}

func (j *Journal) path() string { return path.Join(j.dir, JournalFile) }

// Version changes with every commit. records counts the files that WriteBack would update.
func (j *Journal) Version() (version int64, records int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.version, len(j.state)
}

func (j *Journal) lookup(key journalKey) *journalRecord {
	if j == nil {
		return nil
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.state[key]
}

// Read returns a checkpoint of the partition directory dir, from the journal or else from fsys.
// j may be nil.
func (j *Journal) Read(fsys vfs.FS, dir, file string) ([]byte, error) {
	if r := j.lookup(journalKeyOf(dir, file)); r != nil {
		return bytes.Clone(r.content), nil
	}
	return vfs.ReadFile(fsys, path.Join(dir, file), maxCheckpointBytes)
}

// Write replaces a checkpoint atomically and durably, and keeps content. j may be nil.
func (j *Journal) Write(fsys vfs.FS, dir, file string, content []byte) error {
	if j == nil {
		return vfs.WriteAtomic(fsys, path.Join(dir, file), content)
	}
	return j.commits.Do(&journalRecord{journalKeyOf(dir, file), content}, j.commit)
}

func (j *Journal) commit(records []*journalRecord) error {
	err := j.change(func(fsys vfs.FS) error {
		if j.size == 0 || j.size > j.compactAt {
			return j.replace(fsys, append(j.records(), records...))
		}
		return j.append(fsys, encodeFrame(records))
	})
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.state.apply(records...)
	j.version++
	return nil
}

// change runs a write to the journal file. A full disk can be retried; an I/O error is final.
func (j *Journal) change(write func(vfs.FS) error) error {
	if j.failure != nil {
		return j.failure
	}
	// Watched marks a failed sync as an I/O error even if its cause is a full disk.
	err := write(vfs.Watched{FS: j.fs, Note: func(err error) error { return err }})
	if vfs.IsDiskFault(err) {
		j.failure = errors.Join(ErrOffline, err)
		return j.failure
	}
	return err
}

func (j *Journal) append(fsys vfs.FS, frame []byte) error {
	f, err := fsys.OpenReadWrite(j.path())
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(frame, j.size); err == nil {
		err = f.SyncData()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		j.size += int64(len(frame))
	}
	return err
}

// replace makes records the whole journal. An empty journal has no file.
func (j *Journal) replace(fsys vfs.FS, records []*journalRecord) error {
	j.size, j.exists = 0, true
	if len(records) == 0 {
		err := errors.Join(vfs.RemoveIfThere(fsys, j.path()), fsys.SyncDir(j.dir))
		j.exists = err != nil
		return err
	}
	frame := encodeFrame(records)
	if err := vfs.WriteAtomic(fsys, j.path(), frame); err != nil {
		return err
	}
	j.size = int64(len(frame))
	j.compactAt = 2*j.size + journalSlack
	return nil
}

// records returns the current records, sorted by partition.
func (j *Journal) records() []*journalRecord {
	j.mu.Lock()
	records := slices.Collect(maps.Values(j.state))
	j.mu.Unlock()
	slices.SortFunc(records, func(a, b *journalRecord) int {
		return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.file, b.file))
	})
	return records
}
