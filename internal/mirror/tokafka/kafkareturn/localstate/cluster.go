package localstate

import (
	"context"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/keptcopies"
	"tidemark/internal/mirror/status"
)

// History reproduces earlier states of a mirror (restore.Service).
type History interface {
	Restore(ctx context.Context, mirror string, r status.RestoreRequest) (status.Restore, error)
	Discard(ctx context.Context, mirror, prefix string, dryRun bool) ([]string, error)
	DeletedSince(ctx context.Context, mirror string, topics []string, since types.Millis) ([]*keptcopies.Copy, error)
	OffsetsAt(ctx context.Context, mirror, at, archive string) (types.Millis, map[string][]status.PastOffset, error)
	ACLsAt(ctx context.Context, mirror, at, archive string) (types.Millis, []acl.Binding, error)
}

// Routes moves the broker addresses that clients use. Without a hook it does nothing.
type Routes interface {
	Enabled() bool
	HaveLeftSource(rec *meta.MirrorRecord) bool
	ReturnObstacle(rec *meta.MirrorRecord, returning []string) string
	CheckTarget(ctx context.Context, rec *meta.MirrorRecord, returning []string) error
	Cut(ctx context.Context, mirror string, topics []string) error
	Move(ctx context.Context, mirror string) *status.Route
}

// ControllerOf returns the broker that is the controller, or NoBroker.
func ControllerOf(image *meta.Image) types.BrokerID {
	if c, ok := image.Controller(); ok {
		return c.Record.Broker
	}
	return types.NoBroker
}

// PromotedAt returns the time of a topic's last failover, or 0 if there was none.
// Unlike the number of failovers, it also tells outages apart if the topic was copied again between them.
func PromotedAt(image *meta.Image, topic types.TopicID) types.Millis {
	first, _ := image.Partition(topic, 0)
	if first == nil || len(first.Promotions) == 0 {
		return 0
	}
	return first.Promotions[len(first.Promotions)-1].At
}
