// Package repair compares an unchecked log with the log that it copies from, its upstream, and
// replaces it if they differ (R31). The upstream is the leader for a follower, and the source for
// the leader of a mirrored partition.
//
// A cleaner removes a tombstone or a marker only after the records that it applies to. So a log
// is right if, read after the gaps were copied, the upstream still has all its batches. For the
// same reason a repair downloads from the newest offset to the oldest: a copy made in the other
// direction could take a record and then miss its tombstone again.
package repair

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/log"
)

// Client reads from upstream brokers.
type Client = source.LogReader

// Upstream is a leader whose epoch history the log is known to share.
type Upstream struct {
	Broker  types.BrokerID
	Epoch   types.LeaderEpoch
	TopicID types.TopicID
	// End is its last known high watermark.
	End types.Offset
	// Local is set for a leader in this cluster. It withholds nothing from a replica, so a
	// repeated empty response means that no batch follows.
	Local bool
	// Compaction, if known, has such a leader reject the comparison if it may lack records that these settings keep.
	Compaction types.Compaction
}

// ErrNoUpstream is returned by Replica.Own while the replica copies from nobody.
var ErrNoUpstream = errors.New("the replica is not copying from a leader")

// ErrKept ends the work on a log that differs from its upstream and whose Replica.Keeps is true.
var ErrKept = errors.New("the log differs, and a repair would remove records that must be kept")

// Replica is one local log.
type Replica struct {
	Client Client
	// Own runs f as the log's owner, and must not return while f runs.
	Own func(f func(l *log.Log, up Upstream) error) error
	// Pace waits until a throttle allows more, after bytes were fetched.
	Pace func(ctx context.Context, bytes int)
	// Keeps, if not nil, reports whether the log must not be replaced. hasMore says that it has batches which the
	// upstream lacks.
	Keeps func(hasMore bool) bool
	// Save, if not nil, gets the log and its copy before that replaces it. The copy has the upstream's batches of a range. It
	// returns the ids of the vault entries that it has made, and an error stops the repair.
	Save func(own, copied *log.Log, config log.Config, from, to types.Offset) ([]string, error)
	// Report receives the outcome of each attempt.
	Report func(Result, error)
}

// Result describes a finished comparison.
type Result struct {
	// From and To (exclusive) are the offsets that were compared.
	From, To types.Offset
	// Repaired is set if they differed and were replaced.
	Repaired bool
	// Saved is what Replica.Save has returned.
	Saved []string
	// Bytes were fetched.
	Bytes int64
}

const (
	fetchBytes = 4 << 20
	// catchUpTimeout bounds how long a finished download waits for the log to catch up.
	catchUpTimeout = time.Minute
	catchUpPoll    = 50 * time.Millisecond
)

// job is one attempt to compare a log, and to repair it.
type job struct {
	Replica
	Result
	log   *log.Log
	up    Upstream
	check log.Check
	// high and stable are the highest marks that the upstream has reported.
	high, stable types.Offset
}

// own is Replica.Own for as long as the upstream and the log stay the same.
func (j *job) own(f func() error) error {
	return j.Own(func(l *log.Log, up Upstream) error {
		if l != j.log || up.Broker != j.up.Broker || up.Epoch != j.up.Epoch || l.Overtakes(j.check) {
			return log.ErrCheckOvertaken
		}
		return f()
	})
}

func (j *job) run(ctx context.Context) error {
	j.From, j.To = j.log.View().LogStart, j.check.End
	own := &ownBatches{log: j.log}
	starts, equal, err := j.compare(ctx, own)
	if err != nil {
		return err
	}
	// The marker of a transaction whose records are gone upstream may be gone too.
	if open := j.log.OpenTransactions(); equal && (len(open) == 0 || open[0].FirstOffset >= j.From) {
		return j.own(func() error { return j.log.MarkChecked(j.check) })
	}
	if j.Keeps != nil && j.Keeps(own.hasMore) {
		return ErrKept
	}
	var staged *log.Repair
	var config log.Config
	err = j.own(func() (err error) {
		config = j.log.Config()
		staged, err = j.log.StartRepair(j.check)
		return err
	})
	if err != nil {
		return err
	}
	defer staged.Discard()
	if err := j.download(ctx, starts, staged); err != nil {
		return err
	}
	if err := staged.Assemble(j.From); err != nil {
		return err
	}
	if err := j.awaitHighWatermark(ctx); err != nil {
		return err
	}
	if err := staged.CatchUp(); err != nil {
		return err
	}
	if j.Save != nil {
		j.Saved, err = j.Save(j.log, staged.Copy(), config, j.From, j.To)
	}
	if err != nil {
		return fmt.Errorf("save the records that the repair would remove: %w", err)
	}
	err = j.own(func() error { return j.log.FinishRepair(staged, j.stable) })
	j.Repaired = err == nil
	return err
}

// compare reads the upstream in ascending order, and returns the offset of each fetch.
func (j *job) compare(ctx context.Context, own *ownBatches) (starts []types.Offset, equal bool, err error) {
	equal = true
	for at := j.From; at < j.To; {
		batches, next, err := j.fetch(ctx, at, j.To)
		if err != nil {
			return nil, false, err
		}
		if j.From <= at {
			same, err := own.match(batches, at, min(next, j.To))
			if err != nil {
				return nil, false, err
			}
			starts, equal = append(starts, at), equal && same
		}
		at = next
	}
	return starts, equal, nil
}

// download stores the upstream's batches, newest first. Each stored range comes from one
// fetch, which reads one segment and so cannot overlap a change by the cleaner.
func (j *job) download(ctx context.Context, starts []types.Offset, staged *log.Repair) error {
	for end := j.To; end > j.From && len(starts) > 0; {
		at := max(starts[len(starts)-1], j.From)
		batches, next, err := j.fetch(ctx, at, end)
		switch {
		case err != nil:
			return err
		case j.From > at: // the upstream's log start has moved
		case next < end:
			starts = append(starts, next)
		default:
			if err := staged.Prepend(batches); err != nil {
				return err
			}
			starts, end = starts[:len(starts)-1], at
		}
	}
	return nil
}

// fetch returns the upstream's batches that hold offsets from at on and begin below end, as far as
// one response reaches, and the offset that follows the response. If the upstream no longer has
// offset at, it raises From instead.
func (j *job) fetch(ctx context.Context, at, end types.Offset) (batches []byte, next types.Offset, err error) {
	batches, next, err = j.fetchOnce(ctx, at, end)
	if errors.Is(err, errEmpty) {
		// A read that races with a deletion or a shutdown is empty too. The next one is then rejected.
		batches, next, err = j.fetchOnce(ctx, at, end)
	}
	if errors.Is(err, errEmpty) {
		return nil, end, nil
	}
	return batches, next, err
}

// errEmpty is an empty response from a leader in this cluster.
var errEmpty = errors.New("no batch follows")

func (j *job) fetchOnce(ctx context.Context, at, end types.Offset) (batches []byte, next types.Offset, err error) {
	tp := j.log.TopicPartition()
	// Messages in old formats have no leader epoch, and must get the one that they have here.
	view := j.log.View()
	epoch, _ := view.History.EpochForOffset(at)
	ask := source.FetchPartition{
		TopicPartition: tp, TopicID: j.up.TopicID, Offset: at, CurrentEpoch: j.up.Epoch, LastEpoch: epoch, OmitLastEpoch: true,
		LogStart: types.NoOffset, MaxBytes: fetchBytes, Check: types.CheckRead, Compaction: j.up.Compaction,
	}
	gapEnd := end
	if j.up.Local { // fetch confirms a gap, which may reach beyond this leader's high watermark
		gapEnd = types.NoOffset
	}
	read, err := source.ReadRange(ctx, j.Client, j.up.Broker, ask, gapEnd, nil)
	j.high, j.stable = max(j.high, read.HighWatermark), max(j.stable, read.LastStable)
	j.Bytes += int64(read.Received)
	j.Pace(ctx, read.Received)
	switch {
	case read.StartMoved:
		j.From = read.Next
	case j.up.Local && read.Received == 0 && errors.Is(err, source.ErrNoBatch):
		return nil, at, errEmpty
	case err != nil:
		return nil, at, fmt.Errorf("cannot read offset %d from broker %d: %w", at, j.up.Broker, err)
	}
	return read.Below(end), read.Next, nil
}

// awaitHighWatermark waits until the log has the records that replaced those which the download lacks.
func (j *job) awaitHighWatermark(ctx context.Context) error {
	for began := clock.Now(ctx); j.log.View().HighWatermark < j.high; {
		if clock.Since(ctx, began) > catchUpTimeout {
			return fmt.Errorf("the log did not reach offset %d within %s", j.high, catchUpTimeout)
		}
		if err := errors.Join(j.own(func() error { return nil }), clock.Sleep(ctx, catchUpPoll)); err != nil {
			return err
		}
	}
	return nil
}
