// Package restore reads the history of all nodes and the archive, and creates topics from them.
package restore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"tidemark/internal/broker/ids"
	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/keptcopies"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/txn/pointfinder"
	"tidemark/internal/storage/archive"
	"tidemark/internal/storage/history"
)

// Node is the broker that the service runs on.
type Node interface {
	Image() *meta.Image
	Me() control.Me
	Now() types.Millis
	Limits() control.Limits
	// ForksMade syncs the forks created so far.
	ForksMade() error
}

// Forks creates and deletes topics whose replicas start with records (drill.Service).
type Forks interface {
	Create(context.Context, meta.DrillRecord, func(begun meta.Revision) ([]control.ForkedTopic, error)) error
	Open(context.Context, []control.ForkedTopic, map[string][]peer.DrillOffset) (faults map[string]string, err error)
	DeleteDrill(ctx context.Context, name string, dryRun bool) ([]string, error)
}

// Deps is all that the service uses.
type Deps struct {
	Node     Node
	Peers    *peer.Router
	Forks    Forks
	History  *history.Store
	Points   *pointfinder.Finder
	SetAside *keptcopies.Service
	ForkPast func(context.Context, host.Past, host.ForkRequest) error
	// Archive is nil unless archive.url is set.
	Archive *archive.Service
	Commit  func(context.Context, func(*meta.Image) ([]meta.Plan, error)) error
	Config  *config.Broker
	IDs     ids.Source
	Update  func(ctx context.Context, mirror string, change func(*meta.MirrorRecord) error) error
	Emit    func(status.Event)
	LedHere func(*meta.Image, func(*meta.Topic, *meta.Partition) bool) []host.LedPartition
	Groups  host.GroupTable
	// IsSourceTopic reports whether a name is that of a topic which a mirror has yet to copy from its primary.
	IsSourceTopic func(topic string) bool
}

// Service lists, restores and purges history.
type Service struct {
	d Deps
	// restoring is held while this node creates a restore.
	restoring sync.Mutex
	// rebuilding is the point of the rebuild under way, which restoring guards.
	rebuilding *archive.Point
	// rebuildingAll is set if that point keeps the records after the last consistent one.
	rebuildingAll bool
}

// operation is a peer.Operation whose results name the node and its registration.
type operation[Request, Response any] struct {
	peer.Operation[Request, response[Response]]
}

func newOperation[Request, Response any](name string, timeout time.Duration) operation[Request, Response] {
	return operation[Request, Response]{peer.Operation[Request, response[Response]]{
		Name: name, Timeout: timeout, Field: peer.FieldRestore,
	}}
}

// response is one node's.
type response[T any] struct {
	Node  types.BrokerID    `json:"node"`
	Epoch types.BrokerEpoch `json:"epoch"`
	Body  T                 `json:"body"`
}

// New returns the service and registers its operations with d.Peers.
func New(d Deps) *Service {
	s := &Service{d: d}
	opReport.handle(s, s.reportHere)
	opPurge.handle(s, s.purgeHere)
	opPlan.handle(s, s.planHere)
	opSource.handle(s, s.sourceHere)
	opFirst.handle(s, s.firstHere)
	opPoints.handle(s, s.pointsHere)
	opFork.handle(s, s.forkHere)
	opDownload.handle(s, s.downloadHere)
	opExpiry.handle(s, s.expiryHere)
	opRelease.handle(s, s.releaseHere)
	opArchiveStatus.handle(s, s.archiveStatusHere)
	return s
}

func (op operation[Request, Response]) handle(s *Service, f func(ctx context.Context, mirror string, r Request) (Response, error)) {
	op.Handle(s.d.Peers, func(ctx context.Context, h peer.Header, r Request) (response[Response], error) {
		if s.d.History == nil {
			return response[Response]{}, errors.New("this node cannot read its history; see its log")
		}
		me := s.d.Node.Me() // first: forks do not outlive the registration in which they began
		body, err := f(ctx, h.Mirror, r)
		return response[Response]{me.ID, me.Epoch, body}, err
	})
}

// askAll is Ask for every node of the cluster. Those that are down count as missing.
func (op operation[Request, Response]) askAll(ctx context.Context, s *Service, mirror string, r Request) ([]response[Response], error) {
	image := s.d.Node.Image()
	list, missing := op.Ask(ctx, s.d.Peers, liveBrokers(image), mirror, r)
	for _, id := range control.Members(image) {
		if _, up := image.Broker(id); !up {
			missing = errors.Join(missing, fmt.Errorf("broker %d is down", id))
		}
	}
	return list, missing
}

func liveBrokers(image *meta.Image) (live []types.BrokerID) {
	for b := range image.Brokers() {
		live = append(live, b.ID)
	}
	return live
}

func (s *Service) mirror(name string) (*meta.MirrorRecord, error) {
	e, ok := s.d.Node.Image().Mirror(name)
	if !ok {
		return nil, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	return e.Record, nil
}
