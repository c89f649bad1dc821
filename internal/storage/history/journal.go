package history

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

const (
	// A file ends when its changes outgrow both rotateBytes and its snapshot, or at rotateAge.
	rotateBytes              = 4 << 20
	rotateAge   types.Millis = 6 * 3600 * 1000
	fileSuffix               = ".log" // keeps the files out of the disk reserve
)

// journal is a map of strings whose earlier states can be read back. Each file starts with a
// snapshot, followed by the changes.
type journal struct {
	fs  vfs.FS
	dir string

	state   map[string]string
	changed map[string]bool
	files   []journalFile // oldest first
	last    types.Millis  // of the newest frame

	open     vfs.File // the last of files, or nil
	writer   frameWriter
	snapshot int64 // its size
}

type journalFile struct {
	start types.Millis
	size  int64
}

// openJournal returns a usable journal also with errDamaged.
func openJournal(fsys vfs.FS, dir string) (*journal, error) {
	j := &journal{fs: fsys, dir: dir, state: map[string]string{}, changed: map[string]bool{}}
	names, err := fsys.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	slices.Sort(names)
	for _, name := range names {
		start, err := strconv.ParseInt(strings.TrimSuffix(name, fileSuffix), 10, 64)
		if info, errStat := fsys.Stat(filepath.Join(dir, name)); err == nil && errStat == nil {
			j.files = append(j.files, journalFile{types.Millis(start), info.Size})
		}
	}
	if len(j.files) == 0 {
		return j, nil
	}
	state, last, err := j.reader().stateAt(math.MaxInt64)
	if state == nil {
		return nil, err
	}
	j.state, j.last = state, max(last, j.files[len(j.files)-1].start)
	return j, err
}

func fileName(dir string, start types.Millis) string {
	return filepath.Join(dir, fmt.Sprintf("%020d%s", start, fileSuffix))
}

// set changes a key; an empty value deletes it.
func (j *journal) set(key, value string) {
	if j.state[key] == value {
		return
	}
	j.changed[key] = true
	if j.state[key] = value; value == "" {
		delete(j.state, key)
	}
}

func (j *journal) setJSON(key string, value any) {
	text, _ := json.Marshal(value) // only plain structs are stored
	j.set(key, string(text))
}

// withPrefix yields the entries whose keys start with prefix, without it.
func withPrefix(state map[string]string, prefix string) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for key, value := range state {
			if rest, ok := strings.CutPrefix(key, prefix); ok && !yield(rest, value) {
				return
			}
		}
	}
}

// commit writes the changes, without a sync. With heartbeat it writes a frame also if there are
// none. After an error the next call starts a new file.
func (j *journal) commit(at types.Millis, heartbeat bool) error {
	if len(j.changed) == 0 && !heartbeat {
		return nil
	}
	var err error
	if n := len(j.files) - 1; j.open == nil || at-j.files[n].start > rotateAge || j.files[n].size-j.snapshot > max(rotateBytes, j.snapshot) {
		err = j.rotate(at)
	} else {
		err = j.append(j.writer.frame(at, slices.Collect(maps.Keys(j.changed)), j.state))
	}
	if err != nil {
		return errors.Join(err, j.close())
	}
	j.changed, j.last = map[string]bool{}, at
	return nil
}

func (j *journal) append(b []byte) error {
	file := &j.files[len(j.files)-1]
	_, err := j.open.WriteAt(b, file.size)
	if err == nil {
		file.size += int64(len(b))
	}
	return err
}

func (j *journal) rotate(at types.Millis) error {
	if err := errors.Join(j.close(), j.fs.MkdirAll(j.dir)); err != nil {
		return err
	}
	name := fileName(j.dir, at)
	f, err := j.fs.Create(name)
	if err != nil {
		return err
	}
	j.open, j.writer, j.files = f, frameWriter{map[string]uint64{}}, append(j.files, journalFile{start: at})
	snapshot := append([]byte(journalMagic), j.writer.frame(at, slices.Collect(maps.Keys(j.state)), j.state)...)
	j.snapshot = int64(len(snapshot))
	if err = j.append(snapshot); err == nil {
		err = errors.Join(f.Sync(), j.fs.SyncDir(j.dir), j.fs.SyncDir(filepath.Dir(j.dir)))
	}
	if err != nil {
		j.files = j.files[:len(j.files)-1]
		return errors.Join(err, j.fs.Remove(name))
	}
	return j.dropFilesAfter(at)
}

// rewind has the next commit begin a file, whose time may be earlier than the last frame's.
func (j *journal) rewind() {
	_ = j.close() // its newest frames are no longer read
	j.last = 0
}

// dropFilesAfter removes the files that a clock which was ahead has begun.
func (j *journal) dropFilesAfter(at types.Millis) (err error) {
	j.files = slices.DeleteFunc(j.files, func(f journalFile) bool {
		if f.start > at {
			err = errors.Join(err, j.fs.Remove(fileName(j.dir, f.start)))
		}
		return f.start > at
	})
	return err
}

func (j *journal) sync() error {
	if j.open == nil {
		return nil
	}
	return j.open.Sync()
}

func (j *journal) close() error {
	if j.open == nil {
		return nil
	}
	err := errors.Join(j.open.Sync(), j.open.Close())
	j.open = nil
	return err
}

// clear removes all keys and files.
func (j *journal) clear() error {
	err := j.close()
	for len(j.files) > 0 {
		err = errors.Join(err, j.dropOldest())
	}
	clear(j.state)
	clear(j.changed)
	return err
}

// dropOldest removes the oldest file, which must not be open.
func (j *journal) dropOldest() error {
	name := fileName(j.dir, j.files[0].start)
	j.files = j.files[1:]
	return j.fs.Remove(name)
}

func (j *journal) size() (bytes int64) {
	for _, f := range j.files {
		bytes += f.size
	}
	return bytes
}

// start is the earliest time that can be read, or 0.
func (j *journal) start() types.Millis {
	if len(j.files) == 0 {
		return 0
	}
	return j.files[0].start
}

// journalReader reads earlier states while the journal is written.
type journalReader struct {
	fs    vfs.FS
	dir   string
	files []journalFile
}

func (j *journal) reader() journalReader { return journalReader{j.fs, j.dir, slices.Clone(j.files)} }

// stateAt returns the state at a time, and when it last changed. That is 0 before the journal began.
func (r journalReader) stateAt(at types.Millis) (map[string]string, types.Millis, error) {
	for _, f := range slices.Backward(r.files) {
		if f.start > at {
			continue
		}
		name := fileName(r.dir, f.start)
		data, err := vfs.ReadFile(r.fs, name, math.MaxInt32)
		if err != nil {
			return nil, 0, err
		}
		state, last, err := replay(data, at)
		if err != nil {
			return state, last, fmt.Errorf("%s: %w", name, err)
		}
		if last > 0 { // otherwise a crash interrupted the snapshot
			return state, last, nil
		}
	}
	return map[string]string{}, 0, nil
}
