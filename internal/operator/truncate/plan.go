package truncate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/stoppedkafka"
)

const (
	replicasPerRequest = 500
	// lanes is how many requests, or reads of logs, run at once.
	lanes = 8
)

// Standby is the HTTP API of the cluster that has taken over.
type Standby interface {
	CompareReplicas(ctx context.Context, mirror string, q status.TruncationQuery) (status.TruncationPoints, error)
	UploadTails(ctx context.Context, mirror string, upload io.Reader) error
	TruncationStatus(ctx context.Context, mirror string) (status.TruncationStatus, error)
	ReportTruncation(ctx context.Context, mirror string, r status.TruncationReport) (status.TruncationStatus, error)
}

// Plan is what a truncation would do to one broker.
type Plan struct {
	Broker types.BrokerID `json:"broker"`
	// Replicas counts the broker's replicas of the partitions that were failed over.
	Replicas int `json:"replicas"`
	// Tails are to be removed, and Left are the replicas that stay as they are although they may have one.
	Tails []*Tail `json:"tails"`
	Left  []Left  `json:"left"`

	mirror  string
	standby Standby
	files   *stoppedkafka.Broker
	// earlier is the broker's last truncation, if there is one.
	earlier meta.TruncatedBroker
}

// Left is a replica that cannot be truncated.
type Left struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Obstacle is one of the status.Obstacle constants.
	Obstacle string `json:"obstacle"`
	Detail   string `json:"detail,omitempty"`
}

// candidate is a replica whose point is being found.
type candidate struct {
	log *stoppedkafka.Log
	// end is the highest offset up to which the log may agree. It is the point once settled is set.
	end     types.Offset
	settled bool
	// response is the standby's newest.
	response status.TruncationPoint
	// covered is set if the standby has a tail with the log's last record.
	covered  bool
	obstacle string
	detail   string
	tail     *Tail
}

// Prepare compares a broker's replicas with the standby, and reads their tails. It changes nothing.
func Prepare(ctx context.Context, files *stoppedkafka.Broker, standby Standby, mirror string) (*Plan, error) {
	p := &Plan{Broker: files.ID, Tails: []*Tail{}, Left: []Left{}, mirror: mirror, standby: standby, files: files}
	if err := p.compare(ctx, nil); err != nil { // a refusal comes before any log is read
		return nil, err
	}
	earlier, err := standby.TruncationStatus(ctx, mirror)
	if err != nil {
		return nil, err
	}
	for _, b := range earlier.Brokers {
		if b.Broker == files.ID {
			p.earlier = b
		}
	}
	var all []*candidate
	for _, l := range files.Logs {
		all = append(all, &candidate{log: l})
	}
	if err := inLanes(ctx, all, func(_ context.Context, c *candidate) error { return c.load() }); err != nil {
		return nil, err
	}
	for open := slices.Clone(all); len(open) > 0; {
		if err := inLanes(ctx, slices.Collect(slices.Chunk(open, replicasPerRequest)), p.compare); err != nil {
			return nil, err
		}
		open = slices.DeleteFunc(open, func(c *candidate) bool { return c.settled })
	}
	all = slices.DeleteFunc(all, func(c *candidate) bool { return !c.response.FailedOver })
	inspect := func(ctx context.Context, c *candidate) error {
		if err := c.inspect(); err != nil || c.obstacle != "" {
			return c.leaveIfUnreadable(err)
		}
		return c.leaveIfUnreadable(p.checkCompaction(ctx, c))
	}
	if err := inLanes(ctx, all, inspect); err != nil {
		return nil, err
	}
	p.Replicas = len(all)
	for _, c := range all {
		if c.obstacle != "" {
			p.Left = append(p.Left, Left{
				Topic: c.log.Topic, Partition: c.log.Partition, Obstacle: c.obstacle, Detail: c.detail,
			})
		} else if c.tail != nil {
			p.Tails = append(p.Tails, c.tail)
		}
	}
	return p, nil
}

// inLanes calls f for several items at once, and stops at the first error.
func inLanes[T any](ctx context.Context, items []T, f func(context.Context, T) error) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(lanes)
	for _, item := range items {
		group.Go(func() error {
			if err := running.Err(); err != nil {
				return err
			}
			return f(running, item)
		})
	}
	return group.Wait()
}

func (c *candidate) load() error {
	err := c.log.Load()
	c.end = c.log.End
	return c.leaveIfUnreadable(err)
}

// leaveIfUnreadable makes an obstacle of an error that concerns only the content of one log.
func (c *candidate) leaveIfUnreadable(err error) error {
	if !errors.Is(err, stoppedkafka.ErrUnreadable) {
		return err
	}
	c.obstacle, c.detail = status.ObstacleUnreadable, err.Error()
	return nil
}

// compare makes one round of the search for some replicas.
func (p *Plan) compare(ctx context.Context, open []*candidate) error {
	q := status.TruncationQuery{ClusterID: p.files.ClusterID, Replicas: []status.ReplicaEnd{}}
	for _, c := range open {
		q.Replicas = append(q.Replicas, c.query())
	}
	found, err := p.standby.CompareReplicas(ctx, p.mirror, q)
	if err != nil {
		return err
	}
	if len(found.Points) != len(open) {
		return fmt.Errorf("the standby has responded for %d of %d replicas", len(found.Points), len(open))
	}
	for i, c := range open {
		c.advance(q.Replicas[i].Epoch, found.Points[i])
	}
	return nil
}

func (c *candidate) query() status.ReplicaEnd {
	return status.ReplicaEnd{
		Topic: c.log.Topic, Partition: c.log.Partition, TopicID: c.log.TopicID,
		LogEnd: c.log.End, End: c.end, Epoch: c.log.EpochBefore(c.end),
	}
}

// advance applies the response for an epoch. If that names a lower one, the next round asks for what remains.
func (c *candidate) advance(asked types.LeaderEpoch, response status.TruncationPoint) {
	c.covered = c.covered || response.Covered
	c.response, c.settled = response, true
	switch l := c.log; {
	case !response.FailedOver, c.obstacle != "":
	case response.Obstacle != "":
		c.obstacle = response.Obstacle
	case response.End < l.Start:
		c.obstacle = status.ObstacleLogStart
	case response.Epoch >= asked:
		c.end = min(c.end, response.End)
	default:
		own := replica.Log{LogStart: l.Start, LogEnd: c.end, History: l.History}
		c.end = replica.CutPoint(&own, replica.EpochEnd{Epoch: response.Epoch, End: response.End})
		c.settled = false
	}
}
