package etcd

import (
	"context"
	"errors"

	clientv3 "go.etcd.io/etcd/client/v3"

	"tidemark/internal/core/meta"
	"tidemark/internal/metastore"
)

// defaultQuotaBytes is etcd's default, assumed for a member that reports no quota.
const defaultQuotaBytes = 2 << 30

// Usage returns the database size and quota of the fullest member that responds, in bytes.
func (s *Store) Usage(ctx context.Context) (size, quota int64, err error) {
	for _, endpoint := range s.cli.Endpoints() {
		err = errors.Join(err, s.attempt(ctx, func(ctx context.Context) error {
			status, err := s.cli.Status(ctx, endpoint)
			if err != nil {
				return err
			}
			limit := status.DbSizeQuota
			if limit <= 0 {
				limit = defaultQuotaBytes
			}
			if quota == 0 || limit-status.DbSize < quota-size {
				size, quota = status.DbSize, limit
			}
			return nil
		}))
	}
	if quota == 0 {
		return 0, 0, errors.Join(metastore.ErrUnavailable, err)
	}
	return size, quota, nil
}

// HasRevision reports whether a revision has not been compacted yet.
func (s *Store) HasRevision(ctx context.Context, revision metastore.Revision) (bool, error) {
	err := s.attempt(ctx, func(ctx context.Context) error {
		_, err := s.cli.Get(ctx, meta.DefaultClusterKey, clientv3.WithRev(int64(revision)), clientv3.WithCountOnly())
		return err
	})
	if err == nil {
		return true, nil
	}
	if err = readError(err); errors.Is(err, metastore.ErrCompacted) {
		return false, nil
	}
	return false, err
}
