package logdir

import (
	"fmt"
	"math"
	"path/filepath"

	"tidemark/internal/core/meta"
	"tidemark/internal/storage/vfs"
)

// nodeRecordFile holds the revision at which this node last rewrote its own record in the metadata.
// No other node advances that record, so an older one proves a rollback however far the store has
// moved since, and whatever history it has compacted.
const nodeRecordFile = "node-record-checkpoint"

// nodeRecordOf returns the revision of this node's record in an image, if it has one.
func (s *Set) nodeRecordOf(image *meta.Image) (mark seenMark, exists bool) {
	entry, ok := image.NodeEntry(s.o.Config.NodeID)
	if !ok {
		return seenMark{}, false
	}
	mark.revision = entry.ModRevision
	if c, ok := image.Cluster(); ok {
		mark.restore = c.Record.RestoreID()
	}
	return mark, true
}

// SaveNodeRecord stores the revision of this node's record in each directory that has another one.
// Calls must not overlap.
func (s *Set) SaveNodeRecord(image *meta.Image) {
	if now, exists := s.nodeRecordOf(image); exists {
		s.saveNodeRecord(now)
	}
}

// rolledBack is the saved revision of a node that has seen the store go back. No store has a
// newer record, so only a restore lets the node start again.
const rolledBack meta.Revision = math.MaxInt64

// RecordRollback keeps the node from starting on the store that was rolled back behind image.
// The evidence may have been in memory only. It must not overlap with SaveNodeRecord.
func (s *Set) RecordRollback(image *meta.Image) {
	s.saveNodeRecord(seenMark{restore: markOf(image).restore, revision: rolledBack})
}

func (s *Set) saveNodeRecord(now seenMark) {
	for _, d := range s.dirs {
		if d.Failure() != nil || d.nodeRecord.restore == now.restore && d.nodeRecord.revision >= now.revision {
			continue
		}
		err := vfs.WriteAtomic(d.FS, filepath.Join(d.Path, nodeRecordFile), fmt.Appendf(nil, "1\n%s\n%d\n", now.restore, now.revision))
		if err == nil {
			d.nodeRecord = now
		}
		s.wroteIn(d, err, "cannot save the revision of this node's metadata record: the disk is full")
	}
}

// checkNodeRecord stops a node whose record in the metadata is older than one that it wrote.
// A missing record may also be the work of `cluster forget`. That node starts, but deletes nothing.
func (s *Set) checkNodeRecord(image *meta.Image) error {
	if s.o.TrustOldMetadata || s.o.IgnoreNodeRecord {
		return nil
	}
	now, exists := s.nodeRecordOf(image)
	for _, d := range s.dirs {
		switch saved := d.nodeRecord; {
		case saved.revision == rolledBack && saved.restore == markOf(image).restore:
			return &RefusedError{Dir: d.Path, Reason: "METADATA_WENT_BACK: the metadata store was rolled back " +
				"while this node was running. " + RollbackRemedy}
		case !exists && saved.revision > 0:
			d.trusts.Store(false)
		case saved.restore == now.restore && saved.revision > now.revision:
			return &RefusedError{Dir: d.Path, Reason: fmt.Sprintf("METADATA_WENT_BACK: this node wrote its metadata record at revision %d, but the store has the one from revision %d: "+
				"the store was rolled back to an earlier state, or it is another store. "+RollbackRemedy, saved.revision, now.revision)}
		}
	}
	return nil
}
