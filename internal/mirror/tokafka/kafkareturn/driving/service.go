package driving

import (
	"context"
	"sync"

	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

// Failback makes local topics mirrors again.
type Failback func(ctx context.Context, mirror string, r status.FailbackRequest) (status.Preview, error)

// Routes moves the broker addresses that clients use. Without a hook it does nothing.
type Routes interface {
	Enabled() bool
	Cut(ctx context.Context, mirror string, topics []string) error
	Move(ctx context.Context, mirror string) *status.Route
}

// Service runs the drivers on the controller's node, and keeps their progress.
type Service struct {
	env      *host.Env
	peers    *peer.Router
	failback Failback
	routes   Routes
	history  localstate.History

	mu       sync.Mutex
	progress map[string]*progress // by mirror; guarded by mu
}

// New returns the service.
func New(env *host.Env, peers *peer.Router, failback Failback, routes Routes, history localstate.History) *Service {
	return &Service{
		env: env, peers: peers, failback: failback, routes: routes, history: history, progress: map[string]*progress{},
	}
}
