package log

import (
	"errors"
	"io/fs"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// Archiver is told what a log is about to lose. The log's owner calls it, and ignores its failures.
type Archiver interface {
	// Removing is called while the segments still have their names. Their files are not written again.
	Removing(Version)
	// Deleting is called before the log start follows another log's.
	Deleting(Deletion)
}

// Version is a run of a log's segments at one moment.
type Version struct {
	Dir      string        `json:"-"`
	Segments []SegmentFile `json:"segments"`
	// High was the high watermark. Compaction had rewritten the segments that begin below Cleaned.
	High    types.Offset `json:"high"`
	Cleaned types.Offset `json:"cleaned"`
	// Transactional is set if the log knew a transactional producer.
	Transactional bool `json:"transactional,omitempty"`
}

// SegmentFile describes one segment. End is the next one's base offset, or the log end.
type SegmentFile struct {
	Base types.Offset `json:"base"`
	End  types.Offset `json:"end"`
	Size int64        `json:"size"`
	// Active means that its index files were not up to date.
	Active bool `json:"active,omitempty"`
}

// Deletion is a rise of the log start that passes records.
type Deletion struct {
	From, To types.Offset
	// Newest is the timestamp of the last batch that goes.
	Newest types.Millis
	// Remaining is at least the size of the records that stay.
	Remaining int64
}

// SetArchiver (W) sets the log's archiver; nil removes it.
func (l *Log) SetArchiver(a Archiver) { l.archiver = a }

// Version (R) lists the present segments.
func (l *Log) Version() Version {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.versionLocked(0, len(l.segs))
}

func (l *Log) versionLocked(from, to int) Version {
	v := Version{Dir: l.dir, High: l.marks.high, Cleaned: l.cleaned}
	for i := from; i < to; i++ {
		s, end := l.segs[i], l.marks.end
		if i+1 < len(l.segs) {
			end = l.segs[i+1].base
		}
		if end > s.base {
			v.Segments = append(v.Segments, SegmentFile{Base: s.base, End: end, Size: s.size, Active: !s.sealed})
		}
	}
	for _, p := range l.producers.Producers() {
		v.Transactional = v.Transactional || p.CoordinatorEpoch >= 0 || p.TxnFirstOffset >= 0
	}
	return v
}

// archive offers the first n segments to the archiver.
func (l *Log) archive(n int) {
	if l.archiver == nil {
		return
	}
	l.mu.Lock()
	v := l.versionLocked(0, n)
	l.mu.Unlock()
	if len(v.Segments) > 0 {
		l.archiver.Removing(v)
	}
}

// reportDeletion tells the archiver that the log start is about to rise to o.
func (l *Log) reportDeletion(o types.Offset) {
	o = min(o, l.marks.end)
	if l.archiver == nil || o <= l.marks.start {
		return
	}
	last, ok, err := l.batchBefore(o)
	if err != nil || !ok || last.LastOffset() < l.marks.start {
		return
	}
	d := Deletion{From: l.marks.start, To: o, Newest: last.MaxTimestamp}
	if o < l.marks.end {
		rest := l.segs[l.segmentAt(o):]
		first := rest[0].look()
		below, _ := first.floor(o) // 0 if the index cannot be read
		for _, s := range rest {
			d.Remaining += s.size
		}
		d.Remaining -= below
	}
	l.archiver.Deleting(d)
}

// Link gives the segment's files in one directory a second name in another, and returns the new
// names. The data comes last, so success means that the directory was not removed meanwhile.
func (s SegmentFile) Link(fsys vfs.FS, from, to string) (names []string, err error) {
	suffixes := []string{snapshotSuffix, indexSuffix, timeSuffix, txnSuffix, logSuffix}
	if s.Active {
		suffixes = []string{snapshotSuffix, logSuffix}
	}
	for _, suffix := range suffixes {
		name := FileName(s.Base, suffix)
		switch err := fsys.Link(join(from, name), join(to, name)); {
		case err == nil:
			names = append(names, join(to, name))
		case suffix == logSuffix || !errors.Is(err, fs.ErrNotExist):
			return nil, err
		}
	}
	return names, nil
}
