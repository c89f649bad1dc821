package etcd

import (
	"context"
	"errors"

	"tidemark/internal/metastore"
)

// RestoredAfter returns a revision that the store had reached when it was last restored from a snapshot. It is at most 1
// for a store that never was.
//
// Each revision takes an entry of the Raft log. A restore keeps the revision but begins a new log, so the revision then
// exceeds the log's index. Entries without a revision narrow that difference, and nothing else widens it.
func (s *Store) RestoredAfter(ctx context.Context) (metastore.Revision, error) {
	var failures error
	for _, endpoint := range s.cli.Endpoints() {
		var excess metastore.Revision
		err := s.attempt(ctx, func(ctx context.Context) error {
			first, err := s.cli.Status(ctx, endpoint)
			if err != nil {
				return err
			}
			second, err := s.cli.Status(ctx, endpoint) // a single response has the index of an earlier moment than the revision
			if err == nil && second.RaftIndex > 0 && second.Header.MemberId == first.Header.MemberId {
				excess = metastore.Revision(first.Header.Revision - int64(second.RaftIndex))
			}
			return err
		})
		if err == nil {
			return excess, nil
		}
		failures = errors.Join(failures, err)
	}
	return 0, failures
}
