//go:build kafka

package scenarios

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive"
	"tidemark/internal/storage/archive/bucket"
	"tidemark/test/fixture/process"
	"tidemark/test/scenarios/judge"
)

const restoreFromArchive = "restore: from the archive"

func (m *restoring) awaitArchive() { m.archived = m.awaitArchived() }

// awaitArchived waits until the archive has all that the standby has now, and returns the time of that state.
func (r *run) awaitArchived() (at types.Millis) {
	for range 2 { // an upload that is under way may have read the groups earlier
		since := types.Millis(time.Now().UnixMilli())
		r.await("the archive is up to date", func() error {
			ix, err := archive.Choose(r.ctx, bucket.Directory(r.node.archiveDir), r.node.archiveID, "")
			if err != nil {
				return err
			}
			point, err := ix.PointAt(r.ctx, archive.Newest)
			if err != nil {
				return err
			}
			r.node.archiveID, at = ix.ID, point.Time
			if point.RewoundTo > 0 {
				return fmt.Errorf("the newest consistent point, of %d, precedes a group's last commit", point.RewoundTo)
			}
			return errorUnless(point.IsComplete() && point.Reached() > since, "complete: %v, up to %d", point.IsComplete(), point.Reached())
		})
	}
	return at
}

// compareWithArchive rebuilds the topic on an empty node, and compares it with the ledger and with its copy from the history.
func (m *restoring) compareWithArchive(prefix string) {
	n := process.NewNode(m.t, m.bin).SetCommand("serve").Set(nodeSettings...).Set(m.usersSetting(), archiveSetting(m.node.archiveDir), "log.cleaner.enable=false")
	n.StartReady()
	defer n.Kill()
	n.Run("archive", "rebuild", "--archive", m.node.archiveID, "--topic", m.topic, "--at", time.UnixMilli(int64(m.archived)).Format(time.RFC3339Nano))
	rebuilt := m.newSite("the rebuilt node", n.Addr)
	defer rebuilt.client.Close()
	want, _ := m.checkRestored(rebuilt, "")
	m.verify(rebuilt, "compared with the history", func() error {
		for number := range int32(len(want.Partitions)) {
			ours, errOurs := rebuilt.client.Read(m.ctx, m.topic, number, 0)
			theirs, errTheirs := m.tidemark.client.Read(m.ctx, prefix+m.topic, number, 0)
			if err := cmp.Or(errOurs, errTheirs, m.sameLog(number, ours, theirs)); err != nil {
				return fmt.Errorf("%s-%d: %w", m.topic, number, err)
			}
		}
		ours, errOurs := rebuilt.client.Settings(m.ctx, m.topic)
		theirs, errTheirs := m.tidemark.client.Settings(m.ctx, prefix+m.topic)
		overridden := []string{"min.compaction.lag.ms", "max.compaction.lag.ms"} // only a copy is kept from compaction
		if !strings.Contains(ours["cleanup.policy"], "delete") {
			overridden = append(overridden, "retention.ms", "retention.bytes") // a rebuild keeps limits that delete nothing
		}
		for _, key := range overridden {
			delete(ours, key)
			delete(theirs, key)
		}
		return cmp.Or(errOurs, errTheirs, errorUnless(maps.Equal(ours, theirs), "the settings are %v instead of %v", ours, theirs))
	})
	m.cover(restoreFromArchive)
}

// sameLog compares two restores. Retention may have run between their times. Compaction may have removed
// a record from only one of them, which the ledger has judged, so then only the records of both count.
func (m *restoring) sameLog(number int32, ours, theirs judge.Log) error {
	start, compacted := max(ours.Start, theirs.Start), m.covered["setting: policy changed"] || m.before.HasPolicy("compact")
	common := func(l, other judge.Log) []judge.Record {
		return slices.DeleteFunc(slices.Clone(l.Records), func(r judge.Record) bool { return r.Offset < start || compacted && !other.Has(r.Offset) })
	}
	a, b := common(ours, theirs), common(theirs, ours)
	trimmed := m.trims() || m.before.Clone().MayHaveTrimmed(number, m.moment)
	return errors.Join(
		errorUnless(ours.Start == theirs.Start || trimmed, "the log starts at %d instead of %d", ours.Start, theirs.Start),
		errorUnless(ours.End == theirs.End || trimmed, "the log ends at %d instead of %d", ours.End, theirs.End),
		errorUnless(len(a)+len(b) == 0 || reflect.DeepEqual(a, b), "the records are %v instead of %v", a, b))
}

// archiveSetting escapes the directory, which has a "#" in every batch but the first.
func archiveSetting(dir string) string {
	return "archive.url=" + (&url.URL{Scheme: "file", Path: dir}).String()
}
