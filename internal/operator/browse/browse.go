// Package browse provides the views of a node that the web console needs and that other tools
// get through Kafka's protocol: topics, offsets and groups, as well as mirror summaries and trends.
package browse

import (
	"errors"
	"iter"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/partition"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/telemetry"
)

// Errors that callers tell apart.
var (
	ErrNotFound    = errors.New("not found")
	ErrUnavailable = errors.New("unavailable")
)

// Node is a running broker.
type Node interface {
	NodeID() types.BrokerID
	Image() *meta.Image
	Config() *config.Broker
	Metrics() *telemetry.Metrics
	Topics() api.Topics
	Groups() *coordinator.Coordinator
	Partitions() iter.Seq[*partition.Partition]
	PartitionByName(topic string, number int32) (*partition.Partition, bool)
}
