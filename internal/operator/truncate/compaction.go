package truncate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/stoppedkafka"
)

// Kafka's cleaner may have removed a key's value in favour of one in the tail. No file says whether it has, because a
// stop can interrupt it at any segment. So the standby is asked what it has in the replica's gaps.

const gapsPerRequest = 10_000

var errUnavailable = errors.New("the standby cannot read the partition")

func errSwapping(l *stoppedkafka.Log) error {
	return fmt.Errorf("%w %s: the cleaner was replacing its segments", stoppedkafka.ErrUnreadable, l.TopicPartition)
}

// checkCompaction sets the obstacle of a replica that would lack something after its truncation.
func (p *Plan) checkCompaction(ctx context.Context, c *candidate) error {
	lost, err := c.lacksSpanning()
	if err == nil && !lost && (c.mayHaveCompactedTail() || p.mayHaveDroppedTail(c)) {
		lost, err = p.lacksValues(ctx, c)
	}
	if errors.Is(err, errUnavailable) {
		c.obstacle = status.ObstacleUnavailable
		return nil
	}
	if lost {
		c.obstacle = status.ObstacleCompacted
	}
	return err
}

// lacksSpanning reports whether the cleaner has removed all of a transaction that is open at the point. It would be
// open again only at the other replicas, and the return would not abort it if this one leads.
func (c *candidate) lacksSpanning() (bool, error) {
	if c.tail == nil || !c.log.MayBeCompactedFrom(c.end, c.response.Compacted) {
		return false, nil
	}
	for _, open := range c.response.Aborted {
		found := open.FirstOffset < c.log.Start
		err := c.log.Batches(open.FirstOffset, c.end, func(h *batch.Header, _ []byte) error {
			found = found || h.ProducerID == open.Producer
			return nil
		})
		if err != nil || !found {
			return err == nil, err
		}
	}
	return false, nil
}

// mayHaveCompactedTail covers the transactions that commit in the tail, because they are aborted afterwards.
func (c *candidate) mayHaveCompactedTail() bool {
	return c.tail != nil && c.tail.commits && c.log.MayBeCompactedFrom(c.tail.header.From, c.response.Compacted)
}

// mayHaveDroppedTail reports whether the replica may have had a tail, and lost it as the follower of a truncated one.
func (p *Plan) mayHaveDroppedTail(c *candidate) bool {
	stillHasIt := c.tail != nil && (c.covered || c.log.EpochBefore(c.end+1) == c.response.Epoch)
	wasChecked := slices.Contains(p.earlier.Directories, c.log.LogDir()) && p.earlier.HasTruncated(c.log.TopicPartition)
	return c.response.Compacted && c.response.FirstSavedAt > 0 && !stillHasIt && !wasChecked
}

// lacksValues reports whether the replica lacks a key's last record below the point, which the standby has.
func (p *Plan) lacksValues(ctx context.Context, c *candidate) (bool, error) {
	if c.log.IsSwapping() {
		return false, errSwapping(c.log)
	}
	missing := map[string]status.GapRecord{}
	var gaps []status.LogGap
	err := eachGap(c.log, c.end, func(gap status.LogGap) (err error) {
		gaps = append(gaps, gap)
		if len(gaps) == gapsPerRequest {
			err = p.addMissing(ctx, c, gaps, missing)
			gaps = nil
		}
		return err
	})
	if err == nil {
		err = p.addMissing(ctx, c, gaps, missing)
	}
	if err == nil && len(missing) > 0 {
		err = dropHarmless(c.log, c.end, missing)
	}
	return err == nil && len(missing) > 0, err
}

// eachGap visits the ranges below an offset that have no record, in order.
func eachGap(l *stoppedkafka.Log, end types.Offset, visit func(status.LogGap) error) error {
	next := l.Start
	present := func(from, to types.Offset) (err error) {
		if next < from {
			err = visit(status.LogGap{From: next, To: from})
		}
		next = max(next, to)
		return err
	}
	var scratch batch.Scratch
	err := l.Batches(l.Start, end, func(h *batch.Header, raw []byte) error {
		if !h.IsCompacted() {
			return present(h.BaseOffset, h.NextOffset())
		}
		return eachRecord(raw, &scratch, func(r *batch.Record) error { return present(r.Offset, r.Offset+1) })
	})
	if err != nil {
		return err
	}
	return present(end, end)
}

func eachRecord(raw []byte, scratch *batch.Scratch, visit func(*batch.Record) error) error {
	it := batch.Records(raw, scratch)
	for it.Next() {
		if err := visit(&it.Record); err != nil {
			return err
		}
	}
	if err := it.Err(); err != nil {
		return fmt.Errorf("%w: %w", stoppedkafka.ErrUnreadable, err)
	}
	return nil
}

// addMissing updates each key's last record that only the standby has.
func (p *Plan) addMissing(
	ctx context.Context, c *candidate, gaps []status.LogGap, missing map[string]status.GapRecord,
) error {
	for len(gaps) > 0 {
		replica := c.query()
		replica.Gaps = gaps
		q := status.TruncationQuery{ClusterID: p.files.ClusterID, Replicas: []status.ReplicaEnd{replica}}
		found, err := p.standby.CompareReplicas(ctx, p.mirror, q)
		if err != nil {
			return err
		}
		if len(found.Points) != 1 || found.Points[0].Obstacle != "" || found.Points[0].GapsEnd <= gaps[0].From {
			return errUnavailable
		}
		for _, r := range found.Points[0].InGaps {
			missing[r.Key] = r
		}
		done := found.Points[0].GapsEnd
		gaps = slices.DeleteFunc(gaps, func(gap status.LogGap) bool { return gap.To <= done })
		if len(gaps) > 0 {
			gaps[0].From = max(gaps[0].From, done)
		}
	}
	return nil
}

// dropHarmless removes the records after which the log has another of their key that is committed below an offset,
// and the tombstones before which it has no value.
func dropHarmless(l *stoppedkafka.Log, end types.Offset, missing map[string]status.GapRecord) error {
	last := map[string]status.GapRecord{} // of the missing keys, in the log
	undecided := map[types.ProducerID][]status.GapRecord{}
	note := func(r status.GapRecord) {
		if other, found := last[r.Key]; !found || other.Offset < r.Offset {
			last[r.Key] = r
		}
	}
	var scratch batch.Scratch
	err := l.Batches(l.Start, end, func(h *batch.Header, raw []byte) error {
		if h.IsControl() {
			if marker, err := batch.ParseMarker(raw); err == nil && marker.Kind == batch.Commit {
				for _, r := range undecided[h.ProducerID] {
					note(r)
				}
			}
			delete(undecided, h.ProducerID)
			return nil
		}
		return eachRecord(raw, &scratch, func(record *batch.Record) error {
			r := status.GapRecord{Offset: record.Offset, Key: status.GapKey(record.Key), Tombstone: record.Value == nil}
			switch _, isMissing := missing[r.Key]; {
			case !isMissing || record.Key == nil:
			case h.IsTransactional():
				undecided[h.ProducerID] = append(undecided[h.ProducerID], r)
			default:
				note(r)
			}
			return nil
		})
	})
	maps.DeleteFunc(missing, func(key string, r status.GapRecord) bool {
		own, found := last[key]
		return found && own.Offset > r.Offset || r.Tombstone && (!found || own.Tombstone)
	})
	return err
}
