package admin

import (
	"context"

	"tidemark/internal/broker/metadata"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
)

// Subject says what a client changes. With neither a topic nor a group, the change concerns the whole cluster.
type Subject struct {
	Topic, Group string
	// IsLocal is set for a change that means nothing to another cluster, such as a replication throttle.
	IsLocal bool
	// IsAutomatic is set if a Metadata request creates the topic. That request must not wait.
	IsAutomatic bool
	// IsOfStandby is set if an operator also makes the change on a standby.
	IsOfStandby bool
}

// Gate makes a change unless another cluster is taking this one's place. It may wait until that is decided.
type Gate func(ctx context.Context, s Subject, change func() error) error

func (g Gate) commit(ctx context.Context, session *metadata.Session, s Subject, build func(*meta.Image) ([]meta.Plan, error)) error {
	return g(ctx, s, func() error { return KafkaError(session.Plan(ctx, build)) })
}

// Reserved rejects the changes that belong at another cluster, of which this one is the standby.
type Reserved interface {
	CheckACLs(image *meta.Image, add, remove []acl.Binding) error
	CheckEntity(image *meta.Image, entity meta.Entity, next map[string]string) error
	CheckBrokerSettings(image *meta.Image, old, next map[string]string) error
}
