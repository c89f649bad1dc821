package coordinator

import (
	"strings"
	"time"

	"tidemark/internal/config"
	"tidemark/internal/core/group"
	"tidemark/internal/core/group/consumer"
	"tidemark/internal/core/group/share"
	"tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

// OffsetsTopic is where groups and their offsets are kept.
const OffsetsTopic = "__consumer_offsets"

// Config is what the coordinator needs of the broker's configuration.
type Config struct {
	Group group.Config
	// ShareGroup returns the settings of a share group with the given group configs.
	ShareGroup func(configs map[string]string) config.Share
	// StreamsGroup does the same for a streams group.
	StreamsGroup func(configs map[string]string) config.Streams

	TopicPartitions    int32 // offsets.topic.num.partitions, at creation
	TopicReplication   int16 // offsets.topic.replication.factor, at creation
	TopicSegmentBytes  int32 // offsets.topic.segment.bytes, at creation
	Compression        int8  // offsets.topic.compression.codec
	CommitTimeout      time.Duration
	RetentionCheck     time.Duration // offsets.retention.check.interval.ms
	LoadBufferBytes    int           // offsets.load.buffer.size
	QueueLength        int           // requests that may wait for one partition's loop; 0 means 1024
	ReloadAfterFailure time.Duration // 0 means a second
}

// ConfigOf takes the coordinator's configuration out of the broker's.
func ConfigOf(b *config.Broker) Config {
	allows := func(direction string) bool {
		policy := strings.ToLower(b.Group.ConsumerMigrationPolicy)
		return policy == direction || policy == "bidirectional"
	}
	return Config{
		Group: group.Config{
			InitialRebalanceDelay:  b.Group.InitialRebalanceDelayMs,
			MinSessionTimeout:      b.Group.MinSessionTimeoutMs,
			MaxSessionTimeout:      b.Group.MaxSessionTimeoutMs,
			MaxSize:                int(b.Group.MaxSize),
			OffsetMetadataMaxBytes: int(b.Offsets.MetadataMaxBytes),
			OffsetsRetention:       types.Millis(b.Offsets.RetentionMinutes) * 60_000,
			Migration:              group.Migration{Upgrade: allows("upgrade"), Downgrade: allows("downgrade")},
			Consumer: consumer.Config{
				SessionTimeout: b.Group.ConsumerSessionTimeoutMs, HeartbeatInterval: b.Group.ConsumerHeartbeatIntervalMs,
				MaxSize: int(b.Group.ConsumerMaxSize), Assignors: b.Group.ConsumerAssignors,
			},
		},
		ShareGroup:        b.ShareGroup,
		StreamsGroup:      b.StreamsGroup,
		TopicPartitions:   b.Offsets.TopicPartitions,
		TopicReplication:  b.Offsets.TopicReplicationFactor,
		TopicSegmentBytes: b.Offsets.TopicSegmentBytes,
		Compression:       int8(b.Offsets.TopicCompressionCodec),
		CommitTimeout:     time.Duration(b.Offsets.CommitTimeoutMs) * time.Millisecond,
		RetentionCheck:    time.Duration(b.Offsets.RetentionCheckMs) * time.Millisecond,
		LoadBufferBytes:   int(b.Offsets.LoadBufferBytes),
	}
}

// tableConfig adds the settings that the cluster's metadata can change.
// current is the broker's configuration in force, or nil.
func (c *Coordinator) tableConfig(current *config.Broker) group.Config {
	cfg := c.o.Config.Group
	if current != nil {
		cfg = ConfigOf(current).Group
		cfg.Ageing, cfg.Consumer.Rules = c.o.Config.Group.Ageing, c.o.Config.Group.Consumer.Rules
	}
	cfg.Consumer.Overrides = func(id string) (session, heartbeat types.Millis) {
		if configs := mirror.GroupConfigs(c.o.Image(), id); configs != nil {
			return config.GroupTimes(configs)
		}
		return 0, 0
	}
	cfg.Streams = c.streamsSettings
	cfg.Share = func(id string) share.Settings {
		s := c.o.Config.ShareGroup(mirror.GroupConfigs(c.o.Image(), id))
		return share.Settings{SessionTimeout: s.SessionTimeoutMs, HeartbeatInterval: s.HeartbeatIntervalMs, MaxSize: int(s.MaxSize)}
	}
	return cfg
}
