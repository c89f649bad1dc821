package log

import (
	"errors"
	"io/fs"
	"slices"
	"sort"

	"tidemark/internal/storage/vfs"
)

// entry is an entry of the offset index or of the time index.
type entry[E any] interface {
	comparable
	appendTo(b []byte) []byte
	// The following ignore their receiver.
	decode(b []byte) E
	layout() (suffix string, size int)
	handle(s *segment) *lazyFile
}

// index is one of a segment's indexes. Its file grows by appending, and only the newest entries are in
// memory. Readers hold copies of the struct, so entries in recent are never overwritten.
type index[E entry[E]] struct {
	stored  int64 // entries in the file
	recent  []E   // the last entries of the index, stored or not
	pending int   // how many of those are not stored
}

// recentEntries is how many stored entries of an active segment stay in memory for readers at the log end.
const recentEntries = 64

func (x *index[E]) len() int64 { return x.stored + int64(x.pending) }

func (x *index[E]) add(e E) {
	x.recent = append(x.recent, e)
	x.pending++
}

// last returns the newest entry of an active segment.
func (x *index[E]) last() (e E, ok bool) {
	if len(x.recent) == 0 {
		return e, false
	}
	return x.recent[len(x.recent)-1], true
}

// search counts the leading entries for which below holds, and returns the last of them, or a zero entry.
// below is given an entry and its number.
func (x *index[E]) search(s *segment, below func(int64, E) bool) (last E, n int64, err error) {
	older := x.len() - int64(len(x.recent))
	if i := sort.Search(len(x.recent), func(i int) bool { return !below(older+int64(i), x.recent[i]) }); i > 0 {
		return x.recent[i-1], older + int64(i), nil
	}
	if older == 0 {
		return last, 0, nil
	}
	suffix, _ := last.layout()
	f, err := last.handle(s).get(s, suffix)
	if err != nil {
		return last, 0, err
	}
	return searchFile(f, older, below)
}

// searchBlock is how many bytes of an index file a search reads in its last step.
const searchBlock = 4096

// searchFile is a binary search over the first count entries of a file.
func searchFile[E entry[E]](f vfs.File, count int64, below func(int64, E) bool) (last E, n int64, err error) {
	buf := seekBuffers.Get().(*[]byte)
	defer seekBuffers.Put(buf)
	_, size := last.layout()
	for count-n > int64(searchBlock/size) {
		mid := n + (count-n)/2
		if err := readFull(f, (*buf)[:size], mid*int64(size)); err != nil {
			return last, 0, err
		}
		if e := last.decode(*buf); below(mid, e) {
			last, n = e, mid+1
		} else {
			count = mid
		}
	}
	block := (*buf)[:int(count-n)*size]
	if err := readFull(f, block, n*int64(size)); err != nil {
		return last, 0, err
	}
	for ; len(block) > 0 && below(n, last.decode(block)); block = block[size:] {
		last, n = last.decode(block), n+1
	}
	return last, n, nil
}

// prefix returns the index of the leading entries for which below holds. It does not change the file.
func (x *index[E]) prefix(s *segment, below func(int64, E) bool) (index[E], error) {
	last, n, err := x.search(s, below)
	if n == 0 || err != nil {
		return index[E]{}, err
	}
	if n <= x.stored {
		return index[E]{stored: n, recent: []E{last}}, nil
	}
	kept := len(x.recent) - int(x.len()-n)
	return index[E]{stored: x.stored, recent: slices.Clone(x.recent[:kept]), pending: int(n - x.stored)}, nil
}

// load makes the index that of the segment's file. ok is false if the file is missing or its end is torn.
func (x *index[E]) load(s *segment) (ok bool, err error) {
	var zero E
	suffix, size := zero.layout()
	f, err := s.fs.Open(s.path(suffix))
	if err != nil {
		return false, vfs.IgnoreAbsent(err)
	}
	defer f.Close()
	length, err := f.Size()
	if err != nil || length%int64(size) != 0 {
		return false, err
	}
	*x = index[E]{stored: length / int64(size)}
	if length == 0 {
		return true, nil
	}
	b := make([]byte, size)
	if err := readFull(f, b, length-int64(size)); err != nil {
		return false, err
	}
	x.recent = []E{zero.decode(b)}
	return x.recent[0] != zero, nil
}

// trim removes from the file whatever follows the stored entries.
func (x *index[E]) trim(s *segment) error {
	var zero E
	suffix, size := zero.layout()
	_, err := s.trimFile(suffix, x.stored*int64(size))
	return err
}

// store appends the pending entries to the file without a sync, and returns the index as it is then.
func (x *index[E]) store(s *segment) (index[E], error) {
	var zero E
	suffix, size := zero.layout()
	b := encodeEntries(make([]byte, 0, x.pending*size), x.recent[len(x.recent)-x.pending:])
	if err := s.writeAt(suffix, b, x.stored*int64(size)); err != nil {
		return *x, err
	}
	return index[E]{stored: x.len(), recent: slices.Clone(x.recent[max(0, len(x.recent)-recentEntries):])}, nil
}

func encodeEntries[E entry[E]](dst []byte, entries []E) []byte {
	for _, e := range entries {
		dst = e.appendTo(dst)
	}
	return dst
}

// trimFile shortens one of the segment's index files, if it exists and is longer.
func (s *segment) trimFile(suffix string, size int64) (shared bool, err error) {
	info, err := s.fs.Stat(s.path(suffix))
	if errors.Is(err, fs.ErrNotExist) && size == 0 {
		return false, nil
	}
	if err != nil || info.Size <= size {
		return info.Links > 1, err
	}
	s.unsynced = true
	if info.Links > 1 {
		return false, s.unshare(suffix, size)
	}
	f, err := s.fs.OpenReadWrite(s.path(suffix))
	if err != nil {
		return false, err
	}
	return false, errors.Join(f.Truncate(size), f.Close())
}

// writeAt makes b the end of an index file. No crash can damage the bytes before pos, on which recovery relies.
func (s *segment) writeAt(suffix string, b []byte, pos int64) error {
	shared, err := s.trimFile(suffix, pos)
	if err == nil && shared && len(b) > 0 {
		err = s.unshare(suffix, pos)
	}
	if err != nil {
		return err
	}
	f, err := s.fs.OpenReadWrite(s.path(suffix))
	if err != nil {
		return err
	}
	if len(b) > 0 {
		s.unsynced = true
		_, err = f.WriteAt(b, pos)
	}
	return errors.Join(err, f.Close())
}

// unshare replaces a hard-linked index file by a copy of its first size bytes.
func (s *segment) unshare(suffix string, size int64) error {
	name := s.path(suffix)
	shared, err := s.fs.Open(name)
	if err != nil {
		return err
	}
	defer shared.Close()
	if err := vfs.CopySynced(s.fs, name+vfs.TempSuffix, shared, 0, size); err != nil {
		return err
	}
	if err := s.fs.Rename(name+vfs.TempSuffix, name); err != nil {
		return err
	}
	switch suffix {
	case indexSuffix:
		return s.reopen(&s.index, suffix)
	case timeSuffix:
		return s.reopen(&s.times, suffix)
	}
	return nil
}

// reopen points a handle to the file that now has its name. The old file stays open for readers.
func (s *segment) reopen(handle *lazyFile, suffix string) error {
	f, err := s.fs.Open(s.path(suffix))
	if err != nil {
		return err
	}
	old := handle.p.Swap(&f)
	if old != nil {
		s.stale = append(s.stale, *old)
	}
	return nil
}
