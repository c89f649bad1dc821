// Package arrivals reports which of a source's groups and producers have moved to this cluster.
//
// It stores nothing. The mirrored offsets and the logs' producer state show who was active, also
// when the source is gone.
package arrivals

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

const (
	opSeen = "arrivals"
	// DefaultWindow is how long before the source was last seen a client must have been active.
	DefaultWindow = 15 * time.Minute
)

// Node is the broker that the service runs on.
type Node interface {
	Image() *meta.Image
	Now() types.Millis
}

// Deps is all that the service uses.
type Deps struct {
	Node    Node
	Peers   *peer.Router
	Groups  host.GroupTable
	Clients interface{ Connected() []clients.Client }
	LedHere func(*meta.Image, func(*meta.Topic, *meta.Partition) bool) []host.LedPartition
	// Dial connects to a source.
	Dial func(bootstrap []string, props map[string]string, clusterID string) (source.Writer, error)
	// TransactionalIDs returns those of a mirror's source by producer id.
	TransactionalIDs func(mirror string) func(types.ProducerID) string
}

// Service builds the reports.
type Service struct{ d Deps }

// New returns the service and registers its operation with d.Peers.
func New(d Deps) *Service {
	s := &Service{d}
	d.Peers.Handle(opSeen, s.serve)
	return s
}

// Report asks every node and the source. It lists those that do not respond, instead of failing.
func (s *Service) Report(ctx context.Context, name string, window time.Duration) (status.Arrivals, error) {
	image := s.d.Node.Image()
	e, ok := image.Mirror(name)
	if !ok {
		return status.Arrivals{}, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	if window <= 0 {
		return status.Arrivals{}, fmt.Errorf("%w: the window must be positive", mirrorconfig.ErrSpec)
	}
	sc := scopeOf(image, e.Record)
	since := sc.sourceSeenAt(s.d.Node.Now()) - types.Millis(window.Milliseconds())
	all := seen{Incomplete: sc.unreachable()}
	outcomes, err := s.d.Peers.Everywhere(ctx, opSeen, peer.Request{Mirror: name, Since: since}, peer.StatusTimeout)
	if err != nil {
		all.lacks("Some nodes are left out: %v.", err)
	}
	for _, o := range outcomes {
		var part seen
		if err := json.Unmarshal(o.Arrivals, &part); err != nil {
			return status.Arrivals{}, err
		}
		all.add(part)
	}
	there := s.askSource(ctx, sc)
	all.add(there.seen)
	return summarize(sc, since, all, there, s.d.TransactionalIDs(name)), nil
}
