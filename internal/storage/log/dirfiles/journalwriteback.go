package dirfiles

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"

	"tidemark/internal/base/probe"
	"tidemark/internal/storage/vfs"
)

var probeJournalWrittenBack = probe.New("log: the journal is written back to the checkpoint files")

// WriteBack updates and syncs the partitions' own files, then drops their records. Commits
// continue meanwhile. A record whose file cannot be written stays, and the error is returned.
// Calls must not overlap.
func (j *Journal) WriteBack() error {
	var files, dirs []string
	var skipped error
	done := map[*journalRecord]bool{}
	for _, r := range j.records() {
		dir := path.Join(j.dir, r.partition)
		switch err := j.overwrite(r); {
		case err == nil:
			files, dirs = append(files, path.Join(dir, r.file)), append(dirs, dir)
			done[r] = true
		case errors.Is(err, fs.ErrNotExist): // the partition was deleted
			done[r] = true
		case vfs.IsDiskFault(err):
			return err
		default:
			skipped = cmp.Or(skipped, err)
		}
	}
	if len(done) > 0 {
		probeJournalWrittenBack.Reached()
		if err := vfs.SyncPaths(j.fs, files, append(slices.Compact(dirs), j.dir)); err != nil {
			return err
		}
	} else if skipped != nil {
		return skipped
	}
	return cmp.Or(j.drop(done), skipped)
}

// overwrite writes a file in place, which is much cheaper than replacing it. If a crash tears
// the file, the journal still overrides it.
func (j *Journal) overwrite(r *journalRecord) error {
	j.files.Lock()
	defer j.files.Unlock()
	if j.lookup(r.journalKey) != r {
		return nil
	}
	name := path.Join(path.Join(j.dir, r.partition), r.file)
	if err := vfs.UnlinkShared(j.fs, name); err != nil {
		return err
	}
	f, err := j.fs.OpenReadWrite(name)
	if err != nil {
		return err
	}
	before, err := f.Size()
	if err == nil {
		_, err = f.WriteAt(r.content, 0)
	}
	if size := int64(len(r.content)); err == nil && size < before {
		err = f.Truncate(size)
	}
	return errors.Join(err, f.Close())
}

func (j *Journal) drop(done map[*journalRecord]bool) error {
	j.commits.Writing.Lock()
	defer j.commits.Writing.Unlock()
	if !j.exists {
		return nil
	}
	rest := slices.DeleteFunc(j.records(), func(r *journalRecord) bool { return done[r] })
	if err := j.change(func(fsys vfs.FS) error { return j.replace(fsys, rest) }); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	maps.DeleteFunc(j.state, func(_ journalKey, r *journalRecord) bool { return done[r] })
	return nil
}

// Release durably removes a partition directory's records, after updating its files if it exists.
// Call it before a directory takes that name, or is kept under another. j may be nil.
func (j *Journal) Release(dir string) error {
	if j == nil {
		return nil
	}
	j.files.RLock()
	defer j.files.RUnlock()
	found := false
	for _, file := range journaledFiles {
		if r := j.lookup(journalKeyOf(dir, file)); r != nil {
			found = true
			if err := vfs.IgnoreAbsent(vfs.WriteAtomic(j.fs, path.Join(dir, file), r.content)); err != nil {
				return err
			}
		}
	}
	if !found {
		return nil
	}
	return j.commits.Do(&journalRecord{journalKey: journalKeyOf(dir, "")}, j.commit)
}
