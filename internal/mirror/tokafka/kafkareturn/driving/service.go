package driving

import (
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// Service keeps the progress of the operations that this node drives.
type Service struct {
	env   *host.Env
	peers *peer.Router

	mu       sync.Mutex
	progress map[string]*progress // by mirror; guarded by mu
}

// New returns the service.
func New(env *host.Env, peers *peer.Router) *Service {
	return &Service{env: env, peers: peers, progress: map[string]*progress{}}
}

// Open returns the return or the restore that is in progress in a version of a mirror's record.
func (svc *Service) Open(e *meta.Mirror) *operation {
	ret := e.Record.Writing()
	d := &operation{
		env: svc.env, leaders: tasks.NewDispatcher(svc.env, svc.peers), kind: returnKind, id: svc.env.IDs.Fresh(),
		rec: e.Record, revision: e.ModRevision, ret: ret, shown: svc.progressOf(e.ID, ret),
	}
	if ret.ToSource != nil {
		d.kind = restoreKind
	}
	for _, t := range ret.Topics {
		d.parts = append(d.parts, tasks.PartsOf(t)...)
	}
	return d
}
