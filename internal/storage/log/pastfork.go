package log

import (
	"fmt"
	"slices"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// restoredSuffix names an empty file, <offset>.restored. It says that the file of the segment
// which ends at that offset may continue with batches that are not part of this log. That lets
// a fork end inside a segment without a copy.
const restoredSuffix = ".restored"

// PastFork is a fork of a log as it was at an earlier time.
type PastFork struct {
	Start, End types.Offset
	Epochs     []epoch.Entry
	// Parts cover the offsets from Start to End, in order. Nothing writes to their files.
	Parts []PastSegment

	unsynced []string
}

// PastSegment is a segment and the directory that has its files.
type PastSegment struct {
	Dir string
	SegmentFile
}

// Link creates the fork's directory and links the segments into it. The caller must keep
// other files from taking their names meanwhile.
func (p *PastFork) Link(fsys vfs.FS, dir string) error {
	if err := fsys.MkdirAll(dir); err != nil {
		return err
	}
	for _, part := range p.Parts {
		names, err := part.Link(fsys, part.Dir, dir)
		if err != nil {
			return err
		}
		info, err := fsys.Stat(names[len(names)-1])
		if err != nil {
			return err
		}
		if info.Size < part.Size {
			return fmt.Errorf("segment %d in %s has %d of its %d bytes", part.Base, part.Dir, info.Size, part.Size)
		}
		p.unsynced = append(p.unsynced, names...)
	}
	if len(p.Parts) == 0 {
		return nil
	}
	if err := linkDamage(fsys, p.Parts[len(p.Parts)-1].Dir, dir); err != nil {
		return err
	}
	return p.linkLastSnapshot(fsys, dir)
}

// linkLastSnapshot links the snapshot closest to the fork's end, so that Open need not read all of the last segment.
func (p *PastFork) linkLastSnapshot(fsys vfs.FS, dir string) error {
	last := p.Parts[len(p.Parts)-1]
	names, err := fsys.List(last.Dir)
	if err != nil {
		return err
	}
	for _, name := range slices.Backward(names) {
		if at, suffix, _ := parseFileName(name); suffix == snapshotSuffix && at > last.Base && at <= p.End {
			p.unsynced = append(p.unsynced, join(dir, name))
			return fsys.Link(join(last.Dir, name), join(dir, name))
		}
	}
	return nil
}

// isNewRestore reports whether the log ends where it was restored to. The indexes of its last full
// segment may then still be those of the original, which a recovery shortens.
func (l *Log) isNewRestore(names []string) bool {
	end := l.active().base
	return len(l.segs) > 1 && l.o.RecoveryPoint == end && slices.Contains(names, FileName(end, restoredSuffix))
}

// Finish writes the fork's own files and syncs its directory. The caller syncs the parent.
func (p *PastFork) Finish(fsys vfs.FS, o Fork) (Marked, error) {
	history, err := epoch.FromEntries(p.Epochs)
	if err != nil {
		return Marked{}, err
	}
	history.TruncateFromEnd(p.End)
	files := map[string][]byte{
		FileName(p.End, logSuffix):      nil,
		FileName(p.End, restoredSuffix): nil,
		epoch.CheckpointFile:            epoch.FormatCheckpoint(history.Entries()),
		TimelineFile:                    o.Timelines,
		PartitionMetadataFile:           FormatPartitionMetadata(o.TopicID),
	}
	for name, data := range files {
		if err := writeFile(fsys, join(o.Dir, name), data); err != nil {
			return Marked{}, err
		}
		if len(data) > 0 {
			p.unsynced = append(p.unsynced, join(o.Dir, name))
		}
	}
	for _, name := range p.unsynced {
		if err := vfs.SyncFile(fsys, name); err != nil {
			return Marked{}, err
		}
	}
	return Marked{RecoveryPoint: p.End, HighWatermark: p.End, LogStart: p.Start}, fsys.SyncDir(o.Dir)
}

// markRestoredEnd finds the segment whose file may be longer than the segment.
func (l *Log) markRestoredEnd(names []string) {
	for _, name := range names {
		if end, suffix, ok := parseFileName(name); ok && suffix == restoredSuffix {
			if i := slices.IndexFunc(l.segs, func(s *segment) bool { return s.base == end }); i > 0 {
				l.segs[i-1].limit = end
			}
		}
	}
}

// excludes reports whether a batch in the segment's file lies beyond the end of a restored log.
func (s *segment) excludes(lastOffset types.Offset) bool { return s.limit > 0 && lastOffset >= s.limit }

// findLimit lowers the size of a sealed segment to where its own batches end.
func (s *segment) findLimit() error {
	if s.limit == 0 {
		return nil
	}
	defer s.closeFiles()
	p := s.look()
	f, err := p.file()
	if err != nil {
		return err
	}
	pos, err := p.floor(s.limit - 1)
	if err != nil {
		return err
	}
	_, at, ok, err := find(f, pos, s.size, s.limit)
	if ok {
		s.size = at
	}
	return err
}
