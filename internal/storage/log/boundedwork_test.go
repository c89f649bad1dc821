package log

import (
	"slices"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs/faultfs"
)

// Each of these runs as one event of a shard, so its syncs must not grow with the log.
func TestAnEventSyncsAFixedNumberOfTimes(t *testing.T) {
	for name, event := range map[string]func(*Log) error{
		"a roll": func(l *Log) error {
			follow(t, l, spec{base: l.View().LogEnd, n: 1, epoch: 1, ts: 1000})
			return l.Roll()
		},
		"an election": func(l *Log) error { return l.AssignEpoch(2) },
		"a deletion of records": func(l *Log) error {
			_, err := l.DeleteRecords(types.NoOffset)
			return err
		},
		"retention": func(l *Log) error {
			r, err := l.EnforceLimits(1<<50, Limits{Age: true, OneSegment: true})
			if r.Segments != 1 || r.Left == 0 || r.LogStart != 2 {
				t.Errorf("retention has done %+v", r)
			}
			return err
		},
		"a purge of the history": func(l *Log) error {
			_, err := l.DeleteRecords(types.NoOffset)
			if err == nil {
				_, err = l.RemoveDeletedSegment()
			}
			return err
		},
		"the start of a background sync": func(l *Log) error {
			job, err := l.StartBackgroundSync()
			if err == nil {
				job.Release()
			}
			return err
		},
	} {
		syncs := func(segments int) int {
			fs := faultfs.New(memFS(t))
			o := options(fs)
			o.Config.RetentionMs = 1
			l, _ := mustOpen(t, o)
			dated(t, l, slices.Repeat([]types.Millis{1000}, segments)...)
			before := fs.Count(faultfs.Sync | faultfs.SyncDir)
			if err := event(l); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			return fs.Count(faultfs.Sync|faultfs.SyncDir) - before
		}
		if few, many := syncs(3), syncs(40); many != few || many > 4 {
			t.Errorf("%s syncs %d times with 3 segments, and %d times with 40", name, few, many)
		}
	}
}
