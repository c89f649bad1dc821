// Package refetch restores records that the source still has below a mirrored replica's log
// start. It downloads a new copy of the log while the present one keeps serving and mirroring.
package refetch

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

// Request selects the replicas of one node. Leaders must be refetched before followers,
// because a follower deletes whatever lies below its leader's log start.
type Request struct {
	Topics    []string `json:"topics,omitempty"`
	Followers bool     `json:"followers,omitempty"`
	DryRun    bool     `json:"dryRun,omitempty"`
	// Compacted asks for a comparison and repair of compacted topics instead. It runs in the background.
	Compacted bool `json:"compacted,omitempty"`
}

// Result is one replica that was missing records, or could not be examined.
type Result struct {
	Topic     string         `json:"topic"`
	Partition int32          `json:"partition"`
	Node      types.BrokerID `json:"node"`
	// From and To (exclusive) are the offsets that were missing, or that will be compared.
	From  types.Offset `json:"from"`
	To    types.Offset `json:"to"`
	Bytes int64        `json:"bytes"`
	Error string       `json:"error,omitempty"`
}

// Client reads from the source.
type Client interface {
	Metadata(ctx context.Context, topics []string) (*source.Metadata, error)
	source.LogReader
}

// Replica is one local log to restore.
type Replica struct {
	types.TopicPartition
	// Start is its log start. Offsets below Wanted were left out on purpose.
	Start, Wanted types.Offset
	// IsTopic reports whether a topic id at the source is the mirrored topic's.
	IsTopic func(types.TopicID) bool
	// Own runs f as the log's owner. fault says why the partition is not being mirrored now.
	Own func(f func(l *log.Log, fault error) error) error
	// Changes, if set, is called just before the log gets its older records, and afterwards.
	Changes func() error
}

// Job refetches replicas one at a time, so that it needs room for one more log.
type Job struct {
	Source Client
	// Pace waits until the mirror's throttle allows more, after bytes were fetched.
	Pace   func(ctx context.Context, bytes int64)
	DryRun bool
}

const (
	fetchBytes = 4 << 20
	attempts   = 3
	retryPause = time.Second
)

// errMoved means that the source's leader or log start changed during the download.
var errMoved = errors.New("the source partition changed during the refetch")

// Run restores one replica. From equals To in the result if nothing was missing.
func (j Job) Run(ctx context.Context, r Replica) Result {
	res := Result{Topic: r.Topic, Partition: r.Partition, From: r.Start, To: r.Start}
	for attempt := 1; ; attempt++ {
		err := j.attempt(ctx, r, &res)
		if err == nil {
			return res
		}
		transient := errors.Is(err, errMoved) || errors.Is(err, log.ErrRefetchOvertaken) || source.IsRetriable(err)
		if !transient || attempt == attempts || clock.Sleep(ctx, retryPause) != nil {
			res.Error = err.Error()
			return res
		}
	}
}

func (j Job) attempt(ctx context.Context, r Replica, res *Result) error {
	leader, ask, err := j.locate(ctx, r)
	if err != nil {
		return err
	}
	if res.From = min(ask.Offset, r.Start); res.From == res.To || j.DryRun {
		return nil
	}
	var staged *log.Refetch
	err = r.Own(func(l *log.Log, fault error) error {
		if fault == nil {
			staged, fault = l.StartRefetch(ask.Offset)
		}
		return fault
	})
	if err != nil {
		return err
	}
	for res.Bytes = 0; err == nil && ask.Offset < staged.End; {
		err = j.copyNext(ctx, leader, &ask, staged, res)
	}
	if err == nil {
		err = staged.Seal()
	}
	defer staged.Discard()
	if err == nil && r.Changes != nil {
		err = r.Changes()
		defer r.Changes() //nolint:errcheck // the first call stands
	}
	return errors.Join(err, r.Own(func(l *log.Log, fault error) error {
		if fault != nil || err != nil {
			staged.Discard()
		}
		return errors.Join(fault, l.FinishRefetch(staged))
	}))
}

// locate returns the source's leader and the first fetch. Every fetch names that leader
// epoch, so the whole copy comes from one history.
func (j Job) locate(ctx context.Context, r Replica) (types.BrokerID, source.FetchPartition, error) {
	ask := source.FetchPartition{TopicPartition: r.TopicPartition, LastEpoch: types.NoLeaderEpoch, MaxBytes: fetchBytes}
	md, err := j.Source.Metadata(ctx, []string{r.Topic})
	if err != nil {
		return 0, ask, err
	}
	if len(md.Topics) != 1 || int(r.Partition) >= len(md.Topics[0].Partitions) || !r.IsTopic(md.Topics[0].ID) {
		return 0, ask, errors.New("the source no longer has this partition")
	}
	p := md.Topics[0].Partitions[r.Partition]
	offsets, err := j.Source.ListOffsets(ctx, p.Leader, []source.OffsetQuery{{TopicPartition: r.TopicPartition, CurrentEpoch: p.LeaderEpoch, Timestamp: source.Earliest}})
	first, found := offsets[r.TopicPartition]
	if err == nil && (!found || first.Code != 0) {
		err = fmt.Errorf("%w: %s", errMoved, first.Code)
	}
	ask.TopicID, ask.CurrentEpoch, ask.Offset = md.Topics[0].ID, p.LeaderEpoch, max(first.Offset, r.Wanted)
	return p.Leader, ask, err
}

// copyNext appends one fetch response to the copy and advances ask.
func (j Job) copyNext(ctx context.Context, leader types.BrokerID, ask *source.FetchPartition, staged *log.Refetch, res *Result) error {
	read, err := source.ReadRange(ctx, j.Source, leader, *ask, staged.End, nil)
	if errors.Is(err, source.ErrAnswer) || errors.Is(err, source.ErrNoBatch) {
		return fmt.Errorf("%w: %w", errMoved, err)
	}
	if err != nil {
		return err
	}
	ask.Offset = read.Next
	batches := read.Below(staged.End)
	res.Bytes += int64(len(batches))
	j.Pace(ctx, int64(read.Received))
	if len(batches) == 0 {
		return nil
	}
	return staged.Append(batches)
}
