package log

import (
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// CompactedByFile holds the lowest min.compaction.lag.ms and delete.retention.ms under which the log
// was compacted or copied a gap, since it was last marked as unchecked for them (R31).
const CompactedByFile = "compacted-by"

const compactedByFormat = "%d %d\n"

// Compaction returns the settings that decide what the cleaner may remove.
func (c Config) Compaction() types.Compaction {
	return types.Compaction{Known: true, Enabled: c.Compact, MinLagMs: c.MinCompactionLagMs, DeleteRetentionMs: c.DeleteRetentionMs}
}

// MayLack (R) reports whether compaction may have removed records that the settings keep.
func (l *Log) MayLack(settings types.Compaction) bool {
	used := l.compactedBy.Load()
	return used != nil && settings.KeepsMoreThan(*used)
}

// NoteSourceConfig (W) must follow Open and UpdateConfig on a mirrored log. Settings arrive later
// than records, so the log may have been compacted by settings that the source had already relaxed.
// It is then marked as unchecked, even if that returns an error.
func (l *Log) NoteSourceConfig() error {
	if !l.MayLack(l.cfg.Compaction()) || l.o.Rules.IgnoreRelaxedCompaction {
		return nil
	}
	if err := l.MarkUnchecked(); err != nil {
		l.markPending = true
		l.unchecked.Store(true) // after a restart, CompactedByFile sets the mark again
		return err
	}
	l.compactedBy.Store(nil)
	if l.cfg.Compact { // the log keeps its gaps if the comparison finds them at the source too
		return l.recordCompaction(l.cfg.Compaction())
	}
	return vfs.RemoveIfThere(l.fs, join(l.dir, CompactedByFile))
}

// recordCompaction durably notes the settings under which the log is about to lose or miss records.
func (l *Log) recordCompaction(settings types.Compaction) error {
	if used := l.compactedBy.Load(); used != nil {
		settings.MinLagMs, settings.DeleteRetentionMs = min(settings.MinLagMs, used.MinLagMs), min(settings.DeleteRetentionMs, used.DeleteRetentionMs)
		if settings == *used {
			return nil
		}
	}
	if err := l.usable(); err != nil {
		return err
	}
	name := join(l.dir, CompactedByFile)
	if err := writeFile(l.fs, name, fmt.Appendf(nil, compactedByFormat, settings.MinLagMs, settings.DeleteRetentionMs)); err != nil {
		return l.refuse("write "+CompactedByFile, err)
	}
	if err := errors.Join(vfs.SyncFile(l.fs, name), l.fs.SyncDir(l.dir)); err != nil {
		return l.fail("write "+CompactedByFile, err)
	}
	l.compactedBy.Store(&settings)
	return nil
}

// readCompactedBy takes a damaged file to name the settings that remove the most.
func (l *Log) readCompactedBy(names []string) error {
	if !slices.Contains(names, CompactedByFile) {
		return nil
	}
	const longest = 1 << 16
	text, err := vfs.ReadFile(l.fs, join(l.dir, CompactedByFile), longest)
	if err != nil {
		return err
	}
	used := types.Compaction{Known: true, Enabled: true}
	if _, err := fmt.Sscanf(string(text), compactedByFormat, &used.MinLagMs, &used.DeleteRetentionMs); err != nil || text[len(text)-1] != '\n' {
		used.MinLagMs, used.DeleteRetentionMs = 0, 0
	}
	l.compactedBy.Store(&used)
	return nil
}
