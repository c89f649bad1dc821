// Package remirror follows a return that has written to Kafka as its client. This cluster has moved the returned records
// to the vault and mirrors them again, and their entries stay protected until that is confirmed.
package remirror

import (
	"fmt"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

const (
	confirmInterval = time.Second
	retryPause      = 5 * time.Second
)

// CleanUp removes the entries of planned round trips, apart from those of unconfirmed partitions. It reports whether
// it needs another call.
type CleanUp func(image *meta.Image, isUnconfirmed map[types.TopicPartition]bool) (waits bool, err error)

// Service confirms one node's entries.
type Service struct {
	env   *host.Env
	peers *peer.Router
}

// New returns the service and registers its operations.
func New(env *host.Env, peers *peer.Router) *Service {
	svc := &Service{env: env, peers: peers}
	opConfirm.Handle(peers, svc.serveConfirm)
	opReturned.Handle(peers, svc.serveReturned)
	return svc
}

func (svc *Service) mirror(name string) (*meta.MirrorRecord, error) {
	e, ok := svc.env.Node.Image().Mirror(name)
	if !ok {
		return nil, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	return e.Record, nil
}
