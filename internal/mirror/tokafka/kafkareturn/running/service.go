package running

import (
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkareturn/backlog"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// Service keeps the progress of the operations that this node drives.
type Service struct {
	env   *host.Env
	peers *peer.Router

	mu       sync.Mutex
	progress map[string]*Progress // by mirror; guarded by mu
}

// New returns the service, and registers its operations.
func New(env *host.Env, peers *peer.Router) *Service {
	backlog.Register(env, peers)
	return &Service{env: env, peers: peers, progress: map[string]*Progress{}}
}

// Open returns the return or the restore that is in progress in a version of a mirror's record.
func (svc *Service) Open(e *meta.Mirror) *Operation {
	rec := e.Record.WithFollower()
	ret := rec.Writing()
	d := &Operation{
		Env: svc.env, Leaders: tasks.NewDispatcher(svc.env, svc.peers), kind: returnKind, id: svc.env.IDs.Fresh(),
		Mirror: rec, revision: e.ModRevision, Ret: ret, Progress: svc.progressOf(e.ID, ret),
	}
	if ret.ToSource != nil {
		d.kind = restoreKind
	}
	d.isApart = ret == rec.Follower
	for _, t := range ret.Topics {
		d.Parts = append(d.Parts, tasks.PartsOf(t)...)
	}
	return d
}
