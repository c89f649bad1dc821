package logdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
)

// RollbackRemedy is what an operator does whose metadata went back.
const RollbackRemedy = "Its in-sync replica sets may be out of date. If it is the right store, " +
	"stop all nodes and run tidemark cluster restore --in-place with this node's settings. For an embedded quorum of several nodes, " +
	"run tidemark cluster reset on one instead, and tidemark cluster rejoin on the others. " +
	"Each partition then elects its most complete replica, and the mirrors wait for tidemark mirror resume"

// CheckMetadata compares the metadata with what this node's log dirs have
// followed. Metadata that came from a backup says so by its restore id: folders
// that it doesn't know are kept, and no mark of a clean shutdown counts. Metadata
// that is older than the folders, or has gone on from an older state (a registration
// tells that the folders should know), and doesn't say so stops the node: what it tells
// of in-sync replicas was true once, and nobody can see what is missing (R19).
// What the store still holds of its past says more than what is there now: at the
// revision that a folder has followed it must be what the folder followed then.
// The mark of a restore never goes away but by a later one, so that metadata
// without any is older than a folder that has followed some.
func (s *Set) CheckMetadata(ctx context.Context, store metastore.Store, image *meta.Image) error {
	now := markOf(image)
	for _, d := range s.dirs {
		seen := d.followed(now)
		parts, err := s.partsBefore(ctx, store, seen, now)
		if err != nil {
			return err
		}
		follows := seen.follows(now) && !parts
		newer, isNewer := d.newerLog(image)
		left := d.hasLeft(now)
		trusts := d.seen.follows(now) && !parts && !left
		d.trusts.Store(trusts && !isNewer)
		switch {
		case isNewer && (trusts || d.seen.unreadable) && !s.o.TrustOldMetadata:
			return &RefusedError{Dir: d.Path, Reason: "METADATA_WENT_BACK: " + newer + ": the metadata store was rolled back to an earlier state, or it is another store. " + RollbackRemedy}
		case left && now.restore != "" && !s.o.TrustOldMetadata:
			return &RefusedError{Dir: d.Path, Reason: fmt.Sprintf("METADATA_WENT_BACK: the metadata at revision %d came from restore %s, and this directory has followed a later one (%s): "+
				"the store was rolled back to before that restore, or it is another store. "+RollbackRemedy, now.revision, now.restore, d.entered.restore)}
		case follows && !trusts && !left: // it has entered metadata from this backup before
			s.tellRestore(image, d)
		case follows && !left || d.isNew() && d.entered.restore == "" || s.o.TrustOldMetadata:
		case seen.unreadable:
			s.o.Logger.Warn("cannot read this log dir's metadata checkpoint: unknown partition directories are set aside, not deleted", "dir", d.Path)
		case d.seen.restore+d.entered.restore != "" && neverRestored(image):
			return &RefusedError{Dir: d.Path, Reason: fmt.Sprintf("METADATA_WENT_BACK: the metadata at revision %d came from no backup, and this directory has followed metadata that did (restore %s): "+
				"the store was rolled back to before that restore, or it is another store. "+RollbackRemedy, now.revision, cmp.Or(d.entered.restore, d.seen.restore))}
		case seen.restore != now.restore || left: // or nobody can read which it came from
			s.tellRestore(image, d)
		case seen.revision <= now.revision:
			what := fmt.Sprintf("its content at revision %d differs from what this directory recorded", seen.revision)
			if o, ok := seen.stranger(now.offices); ok {
				what = fmt.Sprintf("a node registered in it at revision %d of which this directory knows nothing, though it has followed the store up to %d", o.taken, seen.revision)
			}
			return &RefusedError{Dir: d.Path, Reason: "METADATA_WENT_BACK: the metadata store's history differs from this directory's: " + what +
				"; the store was rolled back and has changed since, or it is another store. " + RollbackRemedy}
		default:
			return &RefusedError{Dir: d.Path, Reason: fmt.Sprintf("METADATA_WENT_BACK: the metadata store is at revision %d and this directory has followed it up to %d: "+
				"it was rolled back to an earlier state, or it is another store. "+RollbackRemedy,
				now.revision, seen.revision)}
		}
	}
	return s.checkNodeRecord(image)
}

// partsBefore reports whether the store's history parts from the one that a dir has
// followed at or below the revision up to which it did. The store is asked for what
// it was then; if it doesn't hold that any more (the embedded one does for minutes),
// it can't tell, and the registrations and this node's record decide.
func (s *Set) partsBefore(ctx context.Context, store metastore.Store, seen, now seenMark) (bool, error) {
	if !seen.digest.known || seen.restore != now.restore || seen.revision > now.revision || s.o.TrustOldMetadata {
		return false, nil
	}
	then := now
	if seen.revision < now.revision {
		kvs, err := store.RangeAt(ctx, meta.KeysOf(s.clusterID).Root(), seen.revision)
		switch {
		case errors.Is(err, metastore.ErrCompacted):
			return false, nil
		case err != nil:
			return false, err
		}
		for i := range kvs {
			if strings.HasPrefix(kvs[i].Key, meta.KeysOf(s.clusterID).Root()+"partitions/") {
				kvs[i].Value = nil // its revisions are enough, and reading it takes most of the time
			}
		}
		image, _ := meta.Load(s.clusterID, kvs, seen.revision)
		then = markOf(image)
	}
	return then.digest != seen.digest || !then.offices.same(seen.offices), nil
}

// isNew reports a log dir that has followed no metadata yet.
func (d *Dir) isNew() bool {
	return d.seen.restore == "" && d.seen.revision == 0 && !d.seen.unreadable && !d.holdsPartitions()
}

// RecordRestore notes metadata from a backup before this node takes part in what comes of it.
func (s *Set) RecordRestore(image *meta.Image) {
	for _, d := range s.dirs {
		if d.Failure() != nil {
			continue
		}
		s.wroteIn(d, d.writeEntered(markOf(image)), "cannot record that the metadata was restored from a backup: the disk is full")
	}
}

func (d *Dir) holdsPartitions() bool {
	for name := range d.found {
		if _, ok := ParsePartitionDir(name); ok {
			return true
		}
	}
	return false
}

// neverRestored reports metadata whose cluster record can be read and names no restore.
func neverRestored(image *meta.Image) bool {
	c, ok := image.Cluster()
	return ok && c.Record.Restore == nil
}

func (s *Set) tellRestore(image *meta.Image, d *Dir) {
	c, ok := image.Cluster()
	if !ok || c.Record.Restore == nil {
		s.o.Logger.Error("cannot read the cluster record to check for a restore; unknown partition directories are set aside, not deleted", "dir", d.Path)
		return
	}
	r := c.Record.Restore
	s.o.Logger.Warn("the metadata came from a backup: newer topics are set aside as stray directories, and each partition waits for all its replicas before electing a leader",
		"dir", d.Path, "followedTo", d.seen.revision, "backupRevision", r.Revision,
		"backupTaken", time.UnixMilli(int64(r.TakenAt)).UTC().Format(time.RFC3339), "restored", time.UnixMilli(int64(r.At)).UTC().Format(time.RFC3339))
}

// CleanSince is the registration that the last process of all log dirs closed
// cleanly. One of metadata from before a restore counts for nothing: its number may come again.
func (s *Set) CleanSince() types.BrokerEpoch {
	for _, d := range s.dirs {
		if !d.trusts.Load() {
			return types.NoBrokerEpoch
		}
	}
	return s.CleanShutdownEpoch()
}

// RefuseLostMetadata stops a node whose folders hold partitions while the store
// knows nothing of the cluster: serving them as strays would throw them away.
func (s *Set) RefuseLostMetadata() error {
	for _, d := range s.dirs {
		for name := range d.found {
			if _, ok := ParsePartitionDir(name); ok {
				return &RefusedError{Dir: d.Path, Reason: fmt.Sprintf(
					"it holds partitions (%s, ...) but the metadata store has no cluster %s; restore the metadata (tidemark cluster restore FILE; without a backup, where this was the only node, --from-folders), or start with an empty directory", name, s.clusterID)}
			}
		}
	}
	return nil
}
