package browse

import (
	"fmt"

	"tidemark/internal/broker/partition"
	"tidemark/internal/core/types"
)

// WritableLeader returns a partition that the node leads and that clients may write to, with its leader epoch.
func WritableLeader(node Node, tp types.TopicPartition) (*partition.Partition, types.LeaderEpoch, error) {
	image := node.Image()
	t, known := image.TopicByName(tp.Topic)
	p, held := node.PartitionByName(tp.Topic, tp.Partition)
	if !known || !held {
		return nil, 0, fmt.Errorf("%s is %w on this node: try again", tp, ErrUnavailable)
	}
	if rec, _ := image.Partition(t.ID, tp.Partition); t.Record.Internal || rec == nil || !rec.Writable {
		return nil, 0, fmt.Errorf("%s is %w for writes, because it is mirrored or internal: replay into another topic, "+
			"or fail over first", tp, ErrUnavailable)
	}
	epoch, err := p.LeaderEpoch()
	if err != nil || p.Log() == nil {
		return nil, 0, fmt.Errorf("%s is %w while its leader changes: try again", tp, ErrUnavailable)
	}
	return p, epoch, nil
}
