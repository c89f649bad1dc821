package history

import (
	"math"
	"path/filepath"
	"slices"
	"strconv"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// expiryEvery is the longest time between two searches for expired history.
const expiryEvery types.Millis = 60_000

// expire removes the history that is older than its window.
func (s *Store) expire(image *meta.Image, now types.Millis) {
	longest := types.Millis(0)
	for _, w := range *s.windows.Load() {
		longest = max(longest, w.Longest())
	}
	s.nextExpiry = now + expiryEvery
	if longest > 0 {
		s.nextExpiry = now + min(expiryEvery, longest/10)
	}
	s.expireReplicas(image, now)
	for _, removal := range s.archive.all() {
		r := s.replica(removal.partition)
		// The mark that needs a removal is replaced at the next Record.
		if window := s.window(r.info.Mirror, r.info.Topic); now-removal.at-2*s.Interval() > window {
			s.giveUp(removal, "")
		}
	}
	s.expireSource()
	s.expireNotices(now)
	for key, value := range withPrefix(s.journal.state, gapKeys) {
		if end, _ := strconv.ParseInt(value, 10, 64); now-types.Millis(end) > longest {
			s.journal.set(gapKeys+key, "")
		}
	}
	for len(s.journal.files) > 1 && now-s.journal.files[1].start > longest {
		s.dropJournalFile()
	}
	if s.archive.deleteLeftovers(); longest == 0 {
		if err := s.journal.clear(); err != nil {
			s.o.Logger.Error("cannot delete a file of the history", "err", err)
		}
	}
}

// expireReplicas looks only at replicas that have left this node or have been failed over.
func (s *Store) expireReplicas(image *meta.Image, now types.Millis) {
	for _, r := range s.allReplicas() {
		r.mu.Lock()
		open := r.open
		r.mu.Unlock()
		if open.Log != nil {
			if !open.Record.IsMirror() && !s.wants(open, now) {
				s.forget(r)
			}
			continue
		}
		rec, _ := image.Partition(r.id.Topic, r.id.Number)
		if rec == nil || rec.Mirror == nil || !slices.Contains(rec.Replicas, s.o.Config.NodeID) {
			s.recordGone(r, now) // it left while the node was down
		}
		if window := s.window(r.info.Mirror, r.info.Topic); window == 0 || r.info.Gone > 0 && now-r.info.Gone > window {
			s.forget(r)
		}
	}
}

// giveUp deletes a removal, and with it the times before it.
func (s *Store) giveUp(removal *removal, limit string) {
	r := s.replica(removal.partition)
	if since := removal.at + 2*s.Interval(); r.info.Since > 0 && since > r.info.Since {
		r.info.Since, r.info.Limit = since, limit
		r.info.Truncations = slices.DeleteFunc(r.info.Truncations, func(t truncation) bool { return t.At < since })
		s.saveInfo(r)
	}
	s.archive.remove(removal)
}

func (s *Store) dropJournalFile() {
	if err := s.journal.dropOldest(); err != nil {
		s.o.Logger.Error("cannot delete a file of the history", "err", err)
	}
}

// makeRoom gives up history, oldest first, in each directory that is over a limit. History that
// undoes a destructive change goes last, and only for the fixed limit or a nearly full disk.
func (s *Store) makeRoom() {
	for i, dir := range s.o.LogDirs {
		if s.archive.size(dir) == 0 && (i > 0 || len(s.journal.files) < 2) {
			continue
		}
		free, err := s.o.FS.FreeBytes(dir)
		if err != nil {
			continue // the directory is offline
		}
		size := s.archive.size(dir)
		if i == 0 {
			size += s.journal.size()
		}
		urgent := s.minFree(dir) - free
		if limit := s.o.Config.Mirror.HistoryMaxBytes; limit >= 0 {
			urgent = max(urgent, size-limit)
		}
		if excess := max(urgent, (size-free)/2); excess > 0 {
			freed := s.free(dir, i == 0, excess, false)
			if freed += s.free(dir, i == 0, urgent-freed, true); freed > 0 {
				s.o.Logger.Debug("history gave way", "dir", dir, "bytes", freed)
			}
		}
	}
}

// minFree is the free space below which no removed segment is kept.
func (s *Store) minFree(dir string) int64 {
	total, _ := s.o.TotalBytes(dir) // 0 if unknown
	return min(total/10, 10<<30)
}

// free deletes the oldest history of a directory until it has freed so many bytes.
func (s *Store) free(dir string, hasJournal bool, bytes int64, protectedToo bool) (freed int64) {
	if bytes <= 0 {
		return 0
	}
	needed, oldest := s.neededByNotices()
	if protectedToo {
		needed, oldest = nil, math.MaxInt64
	}
	dropJournal := func(before types.Millis) {
		for j := s.journal; hasJournal && freed < bytes && len(j.files) > 1 && j.files[1].start <= min(before, oldest); {
			freed += j.files[0].size
			s.dropJournalFile()
		}
	}
	for _, removal := range s.archive.all() {
		if dropJournal(removal.at); freed >= bytes {
			break
		}
		info := &s.replica(removal.partition).info
		from, isNeeded := needed[info.Mirror+sep+info.Topic]
		if removal.logDir == filepath.Clean(dir) && !(isNeeded && removal.at+2*s.Interval() > from) {
			freed += removal.bytes
			s.giveUp(removal, LimitSpace)
		}
	}
	dropJournal(math.MaxInt64)
	return freed
}

// inGap reports whether the journal could not be written at a time.
func (s *Store) inGap(at types.Millis) bool {
	for key, value := range withPrefix(s.journal.state, gapKeys) {
		from, _ := strconv.ParseInt(key, 10, 64)
		to, _ := strconv.ParseInt(value, 10, 64)
		if types.Millis(from) <= at && at < types.Millis(to) {
			return true
		}
	}
	return s.failingSince > 0 && at >= s.failingSince
}
