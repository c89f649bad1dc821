// Package arrivals reports which of a source's groups and producers have moved to this cluster.
//
// It stores nothing. The mirrored offsets and the logs' producer state show who was active, also
// when the source is gone.
package arrivals

import (
	"context"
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

var opSeen = peer.Operation[peer.Since, seen]{Name: "arrivals", Timeout: peer.StatusTimeout, Field: peer.FieldArrivals}

// DefaultWindow is how long before the source was last seen a client must have been active.
const DefaultWindow = 15 * time.Minute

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
	opSeen.Handle(d.Peers, s.serve)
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
	parts, err := opSeen.Everywhere(ctx, s.d.Peers, name, peer.Since(since))
	if err != nil {
		all.lacks("Some nodes are left out: %v.", err)
	}
	for _, part := range parts {
		all.add(part)
	}
	there := s.askSource(ctx, sc)
	for _, g := range all.Groups {
		if there.occupied[g.Group] && sc.mayListFormerMembers(g, s.d.Node.Now()) {
			delete(there.occupied, g.Group)
			there.departing = append(there.departing, g.Group)
		}
	}
	all.add(there.seen)
	return summarize(sc, since, all, there, s.d.TransactionalIDs(name)), nil
}
