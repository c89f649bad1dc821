package source

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

// LogDir is one of a broker's usable log directories.
type LogDir struct {
	Path string
	// Free is negative if the broker does not report it (KIP-827).
	Free  int64
	Sizes map[types.TopicPartition]int64
	// IsCordoned is set if it takes no new replicas (KIP-1066).
	IsCordoned bool
}

// LogDirs describes a broker's log directories, with its replicas of some partitions. It needs Describe on the cluster.
func (w Writer) LogDirs(ctx context.Context, broker types.BrokerID, partitions []types.TopicPartition) ([]LogDir, error) {
	byTopic := map[string][]int32{}
	for _, tp := range partitions {
		byTopic[tp.Topic] = append(byTopic[tp.Topic], tp.Partition)
	}
	req := &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{}} // null would select all
	for name, numbers := range byTopic {
		req.Topics = append(req.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: name, Partitions: numbers})
	}
	resp, err := sendWrite[*kmsg.DescribeLogDirsResponse](ctx, w, broker, req)
	if err != nil {
		return nil, err
	}
	var dirs []LogDir
	for _, described := range resp.Dirs {
		if described.ErrorCode != 0 {
			continue
		}
		dir := LogDir{Path: described.Dir, Free: described.UsableBytes, Sizes: map[types.TopicPartition]int64{}}
		dir.IsCordoned = described.IsCordoned
		for _, t := range described.Topics {
			for _, p := range t.Partitions {
				dir.Sizes[types.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.Size
			}
		}
		dirs = append(dirs, dir)
	}
	return dirs, Rejection("DescribeLogDirs", Code(resp.ErrorCode), nil)
}

// LogSizes returns the bytes that a broker stores for each of some partitions.
func (w Writer) LogSizes(
	ctx context.Context, broker types.BrokerID, partitions []types.TopicPartition,
) (map[types.TopicPartition]int64, error) {
	dirs, err := w.LogDirs(ctx, broker, partitions)
	sizes := map[types.TopicPartition]int64{}
	for _, dir := range dirs {
		for tp, size := range dir.Sizes {
			sizes[tp] = max(sizes[tp], size) // a replica that is moving lies in two directories
		}
	}
	return sizes, err
}
