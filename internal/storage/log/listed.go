package log

import (
	"io/fs"
	"path"
	"slices"
	"strings"

	"tidemark/internal/core/epoch"
	"tidemark/internal/storage/vfs"
)

// Preread is what has been read of a log's directory ahead of Open. Nothing but the journal's write-back may
// have changed the directory since. A nil field is unknown.
type Preread struct {
	// Names is the sorted listing.
	Names []string
	// The contents of partition.metadata, and of the two checkpoints as Journal.Read returns them.
	Metadata, Epochs, Timelines []byte
}

// take returns a file's content once.
func (p *Preread) take(file string) (content []byte) {
	switch file {
	case PartitionMetadataFile:
		content, p.Metadata = p.Metadata, nil
	case epoch.CheckpointFile:
		content, p.Epochs = p.Epochs, nil
	case TimelineFile:
		content, p.Timelines = p.Timelines, nil
	}
	return content
}

// listedFS remembers the listing of a log's directory while the log opens, until a name in it may have changed.
// Most logs open without a change, and would otherwise list it four times and look for files that it lacks.
// It is for one goroutine.
type listedFS struct {
	vfs.FS
	dir   string
	known Preread
}

func (l *listedFS) List(dir string) (names []string, err error) {
	if dir != l.dir {
		return l.FS.List(dir)
	}
	if l.known.Names == nil {
		l.known.Names, err = l.FS.List(dir)
	}
	return slices.Clone(l.known.Names), err
}

// lookup consults the listing for the files of segments only, because the journal writes others concurrently.
func (l *listedFS) lookup(name string) (exists, known bool) {
	dir, file := path.Split(name)
	if _, _, ofSegment := parseFileName(file); l.known.Names == nil || strings.TrimSuffix(dir, "/") != l.dir || !ofSegment {
		return false, false
	}
	_, exists = slices.BinarySearch(l.known.Names, file)
	return exists, true
}

// absent returns the error of an operation on a file that is known not to exist, or nil.
func (l *listedFS) absent(op, name string) error {
	if exists, known := l.lookup(name); known && !exists {
		return &fs.PathError{Op: op, Path: name, Err: fs.ErrNotExist}
	}
	return nil
}

// changing forgets what is known.
func (l *listedFS) changing() vfs.FS {
	l.known = Preread{}
	return l.FS
}

func (l *listedFS) Stat(name string) (vfs.Info, error) {
	if err := l.absent("stat", name); err != nil {
		return vfs.Info{}, err
	}
	return l.FS.Stat(name)
}

func (l *listedFS) ReadFile(name string, limit int64) ([]byte, error) {
	if err := l.absent("open", name); err != nil {
		return nil, err
	}
	if dir, file := path.Split(name); strings.TrimSuffix(dir, "/") == l.dir {
		content := l.known.take(file)
		if content != nil {
			return content, nil
		}
	}
	return vfs.ReadFile(l.FS, name, limit)
}

func (l *listedFS) Remove(name string) error {
	if err := l.absent("remove", name); err != nil {
		return err
	}
	return l.changing().Remove(name)
}

func (l *listedFS) OpenReadWrite(name string) (vfs.File, error) {
	if exists, _ := l.lookup(name); exists {
		return l.FS.OpenReadWrite(name)
	}
	return l.changing().OpenReadWrite(name)
}

func (l *listedFS) Create(name string) (vfs.File, error) { return l.changing().Create(name) }
func (l *listedFS) RemoveAll(name string) error          { return l.changing().RemoveAll(name) }
func (l *listedFS) Rename(from, to string) error         { return l.changing().Rename(from, to) }
func (l *listedFS) Link(from, to string) error           { return l.changing().Link(from, to) }
func (l *listedFS) MkdirAll(dir string) error            { return l.changing().MkdirAll(dir) }
