package history

import (
	"math"
	"path/filepath"

	"tidemark/internal/core/types"
)

// usage is an amount of disk space.
type usage struct{ bytes, inodes int64 }

func (u usage) plus(o usage) usage  { return usage{u.bytes + o.bytes, u.inodes + o.inodes} }
func (u usage) minus(o usage) usage { return usage{u.bytes - o.bytes, u.inodes - o.inodes} }
func (u usage) any() bool           { return u.bytes > 0 || u.inodes > 0 }

// Below these amounts of free space, or a tenth of a smaller disk, no removed segment is kept.
const (
	minFreeBytes  = 10 << 30
	minFreeInodes = 100_000
)

// makeRoom gives up history, oldest first, in each directory that is over a limit. History that
// undoes a destructive change goes last, and only for the fixed limit or a nearly full disk.
func (s *Store) makeRoom() {
	for i, dir := range s.o.LogDirs {
		used := s.removals.usage(dir)
		if !used.any() && (i > 0 || len(s.journal.files) < 2) {
			continue
		}
		if i == 0 {
			used = used.plus(usage{s.journal.size(), int64(len(s.journal.files))})
		}
		excess, urgent := s.shortage(dir, used)
		if excess.any() {
			freed := s.free(dir, i == 0, excess, false)
			freed = freed.plus(s.free(dir, i == 0, urgent.minus(freed), true))
			s.o.Logger.Debug("history gave way", "dir", dir, "bytes", freed.bytes, "inodes", freed.inodes)
		}
	}
}

// shortage returns how much history a directory should give up, and how much of that it must.
func (s *Store) shortage(dir string, used usage) (excess, urgent usage) {
	free, err := s.o.FS.FreeBytes(dir)
	if err != nil {
		return usage{}, usage{} // the directory is offline
	}
	total, _ := s.o.TotalBytes(dir) // 0 if unknown
	urgent.bytes = min(total/10, minFreeBytes) - free
	if limit := s.o.Config.Mirror.HistoryMaxBytes; limit >= 0 {
		urgent.bytes = max(urgent.bytes, used.bytes-limit)
	}
	excess.bytes = max(urgent.bytes, (used.bytes-free)/2)
	if free, total := s.o.Inodes(dir); total > 0 {
		urgent.inodes = min(total/10, minFreeInodes) - free
		excess.inodes = max(urgent.inodes, (used.inodes-free)/2)
	}
	return excess, urgent
}

// free deletes the oldest history of a directory until it has freed the wanted amount.
func (s *Store) free(dir string, hasJournal bool, wanted usage, protectedToo bool) (freed usage) {
	lacking := func() bool { return wanted.minus(freed).any() }
	if !lacking() {
		return usage{}
	}
	needed, oldest := s.protected()
	if protectedToo {
		needed, oldest = nil, math.MaxInt64
	}
	dropJournal := func(before types.Millis) {
		// Its few files are worth far more than their inodes.
		for j := s.journal; hasJournal && freed.bytes < wanted.bytes && len(j.files) > 1 && j.files[1].start <= min(before, oldest); {
			freed = freed.plus(usage{j.files[0].size, 1})
			s.dropJournalFile()
		}
	}
	for _, removal := range s.removals.all() {
		dropJournal(removal.dated)
		if !lacking() {
			break
		}
		info := &s.replica(removal.partition).info
		from, isNeeded := needed[mirroredName{info.Mirror, info.Topic}]
		isProtected := isNeeded && removal.dated+2*s.Interval() > from
		if removal.logDir == filepath.Clean(dir) && !isProtected {
			freed = freed.plus(removal.usage)
			s.giveUp(removal, LimitSpace)
		}
	}
	dropJournal(math.MaxInt64)
	return freed
}

// protected returns, for each topic, the earliest time that undoes a destructive change or a
// restore at the source, and the earliest of all.
func (s *Store) protected() (needed map[mirroredName]types.Millis, oldest types.Millis) {
	needed, oldest = map[mirroredName]types.Millis{}, math.MaxInt64
	need := func(name mirroredName, from types.Millis) {
		if at, ok := needed[name]; !ok || from < at {
			needed[name] = from
		}
	}
	for _, n := range s.notices {
		need(mirroredName{n.Mirror, n.Topic}, n.Before)
		oldest = min(oldest, n.Before)
	}
	for _, r := range s.sourceRestores() {
		for _, topic := range r.Replaced {
			need(mirroredName{r.Mirror, topic}, r.Started)
		}
		oldest = min(oldest, r.Started)
	}
	return needed, oldest
}
