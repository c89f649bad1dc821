package coordinator

import (
	"context"
	"sync"
	"sync/atomic"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/coordinator/statelog"
	"tidemark/internal/broker/ids"
	"tidemark/internal/config"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/mutation"
	"tidemark/internal/core/types"
)

// Options are what a coordinator works with. Fields are required unless they say otherwise.
type Options struct {
	statelog.Node
	Config Config
	// Current returns the broker's configuration in force, whose limits replace those of Config. It may be nil.
	Current func() *config.Broker
	// Fresh waits until the image knows all that was written before the call, and gives it.
	// It fails with ctx, and while the metadata store can't be reached.
	Fresh func(ctx context.Context) (*meta.Image, error)
	// HighWatermark returns that of a local replica which matches its leader. Mirrored
	// offsets do not pass it, because a clean election can lose the records above it.
	HighWatermark func(id types.TopicID, partition int32) (types.Offset, bool)
	// PromotedEnd asks a partition's leader for its log end, without what a consistent failover truncates. It may be nil.
	PromotedEnd func(context.Context, types.TopicPartition) (types.Offset, error)
	// Rules switches rules off; only the simulator sets it.
	Rules Rules
	// Random fills b with what nobody can guess; nil: the system's.
	Random func(b []byte)
}

// Rules are the rules that the simulator and tests can disable.
type Rules = mutation.GroupCoordinator

// Coordinator is the group coordinator of one node. Its methods may be called
// from any goroutine.
type Coordinator struct {
	o     Options
	topic *statelog.Topic
	// Loops are those of the offsets topic.
	*statelog.Loops[*loop]
	// topics is what the newest image that was looked at says of topics.
	topics     atomic.Pointer[topicsView]
	forgetting forgetting
	// promotedEnds has the last result of PromotedEnd for each promotedLog.
	promotedEnds sync.Map
}

var _ api.Groups = (*Coordinator)(nil)

// New makes a coordinator that leads nothing yet.
func New(o Options) *Coordinator {
	o.Node = o.WithContext()
	if o.Random == nil {
		o.Random = ids.System
	}
	o.Config.Group.Consumer.Rules = o.Rules.Members
	c := &Coordinator{o: o, topic: offsetsTopic(o)}
	c.Loops = statelog.NewLoops(o.Context, func(partition int32, epoch types.LeaderEpoch) *loop { return newLoop(c, partition, epoch) })
	return c
}

func (c *Coordinator) logOptions() statelog.LogOptions {
	return statelog.LogOptions{
		Node: c.o.Node, Topic: OffsetsTopic, BufferBytes: c.o.Config.LoadBufferBytes, ReloadAfterFailure: c.o.Config.ReloadAfterFailure, Unfenced: c.o.Rules.NoFence,
	}
}

// DeletedTopic is a topic that was deleted.
type DeletedTopic = group.DeletedTopic

// TopicsDeleted has the committed offsets of deleted topics removed. It waits
// for room in the queues of the loops, not for the removal.
func (c *Coordinator) TopicsDeleted(ctx context.Context, topics []DeletedTopic) {
	for _, l := range c.All() {
		l.post(ctx, group.ForgetTopics{Topics: topics})
	}
}

// Drain implements api.Groups.
func (c *Coordinator) Drain() {
	for _, l := range c.All() {
		l.post(l.Context, group.Unpark{Code: errcode.NotCoordinator})
	}
}
