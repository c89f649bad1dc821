package monitor

import (
	"context"
	"fmt"
	"time"

	"tidemark/internal/core/meta"
)

const (
	spaceWarnPercent = 70
	spaceWarnEvery   = time.Hour
	// historyMax leaves a margin above hourly compaction, which keeps up to two hours.
	historyMax = 3 * time.Hour
)

// Etcd is an external etcd cluster. Tidemark never compacts one: other applications may
// depend on its history.
type Etcd interface {
	// Usage returns the database size and quota of the fullest member, in bytes.
	Usage(ctx context.Context) (size, quota int64, err error)
	// HasRevision reports whether a revision has not been compacted yet.
	HasRevision(ctx context.Context, revision meta.Revision) (bool, error)
}

// Store monitors the size and history of an external etcd.
type Store struct {
	Etcd Etcd

	warnedAt  time.Time
	sample    meta.Revision // already superseded at sampledAt
	sampledAt time.Time
}

// Poll takes the time and the store's current revision. It can return events with an error.
func (s *Store) Poll(ctx context.Context, now time.Time, revision meta.Revision) ([]Event, error) {
	var events []Event
	if now.Sub(s.sampledAt) >= historyMax {
		if s.sample > 0 {
			kept, err := s.Etcd.HasRevision(ctx, s.sample)
			if err != nil {
				return nil, err
			}
			if kept {
				events = append(events, Event{MetadataHistory, fmt.Sprintf(
					"etcd keeps more than %.0f hours of history and may fill its quota, which blocks failover; run it with --auto-compaction-retention=5m", historyMax.Hours()), true})
			}
		}
		s.sample, s.sampledAt = revision-1, now
	}
	size, quota, err := s.Etcd.Usage(ctx)
	if err == nil && size*100 >= quota*spaceWarnPercent && now.Sub(s.warnedAt) >= spaceWarnEvery {
		s.warnedAt = now
		events = append(events, Event{MetadataSpace, fmt.Sprintf(
			"etcd uses %d MiB of its %d MiB quota, at which elections and failover stop; run `etcdctl compact %d`, `etcdctl defrag --cluster` and `etcdctl alarm disarm`, and set --auto-compaction-retention=5m",
			size>>20, quota>>20, revision), true})
	}
	return events, err
}
