// Package adopter collects the evidence with which a promoted standby takes over the transactional
// producers of its source: the source's transaction state on each node, and the last markers in
// each partition. core/standby/adoption decides what it means.
package adopter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// opProducer asks a broker what it knows about a producer.
const opProducer = "source-producer"

// askTimeout stays below the request timeouts of clients.
const askTimeout = 5 * time.Second

// Node is the broker that the service runs on.
type Node interface {
	Image() *meta.Image
	Now() types.Millis
}

// Deps is all that the service uses.
type Deps struct {
	Node    Node
	LedHere func(*meta.Image, func(*meta.Topic, *meta.Partition) bool) []host.LedPartition
	Emit    func(status.Event)
	Peers   *peer.Router
	// Follower returns nil for a mirror that does not run on this node.
	Follower func(mirror string) *Follower
	// ProducerExpiration returns producer.id.expiration.ms.
	ProducerExpiration func() types.Millis
	// Defaults are the node's mirror settings.
	Defaults config.Mirror
}

// Service implements transactions.Sources.
type Service struct {
	d      Deps
	cached atomic.Pointer[promotions]
}

// promotions are those of one image.
type promotions struct {
	image *meta.Image
	all   []adoption.Promotion
}

func (s *Service) promotions() *promotions {
	p, image := s.cached.Load(), s.d.Node.Image()
	if p == nil || p.image != image {
		p = &promotions{image, adoption.Promotions(image, selection)}
		s.cached.Store(p)
	}
	return p
}

// selection returns a mirror's topic filter. One that cannot be compiled selects everything, which proves fewer commits.
func selection(mirror *meta.MirrorRecord) func(topic string) bool {
	filter, err := mirrorconfig.NewFilter(mirror)
	if err != nil {
		return func(string) bool { return true }
	}
	return filter.Topic
}

// PromotedAt returns when the mirror that was promoted last got its first writable partition.
func (s *Service) PromotedAt() types.Millis {
	at := types.NoTimestamp
	for _, p := range s.promotions().all {
		if p.Promoted > 0 {
			at = max(at, p.At)
		}
	}
	return at
}

// New returns the service and registers its operation with d.Peers.
func New(d Deps) *Service {
	s := &Service{d: d}
	d.Peers.Handle(opProducer, s.reportHere)
	return s
}

// Claim decides by the evidence about a producer.
func (s *Service) Claim(ctx context.Context, p adoption.Producer) (transaction.Claim, error) {
	evidence, err := s.Evidence(ctx, p)
	if evidence == nil {
		return transaction.Claim{}, err
	}
	return adoption.Decide(p, evidence), nil
}

// Policy returns a mirror's rules for two-phase producers.
func (s *Service) Policy(rec *meta.MirrorRecord) adoption.Policy {
	settings, _ := mirrorconfig.SettingsOf(s.d.Defaults, rec.Settings) // invalid ones yield the node's
	policy, _ := mirrorconfig.TransactionNames(settings).Compile()
	return policy
}

// Evidence asks all brokers about a producer. It is nil if no mirror can have brought the producer.
func (s *Service) Evidence(ctx context.Context, p adoption.Producer) (*adoption.Evidence, error) {
	promoted := s.promotions()
	if len(promoted.all) == 0 {
		return nil, nil
	}
	outcomes, err := s.d.Peers.Everywhere(ctx, opProducer, peer.Request{Producer: &p}, askTimeout)
	if err != nil {
		return nil, err
	}
	var reports []adoption.Report
	for _, o := range outcomes {
		if o.Producer != nil {
			reports = append(reports, *o.Producer)
		}
	}
	mirror, evidence := adoption.Gather(p, adoption.Cluster{Image: promoted.image, Promotions: promoted.all,
		Now: s.d.Node.Now(), ProducerExpiration: s.d.ProducerExpiration()}, reports)
	if evidence == nil {
		return nil, fmt.Errorf("%s: %w", mirror, transactions.ErrNotPromoted)
	}
	if evidence.AwaitsLastRead() {
		return nil, fmt.Errorf("mirror %s is reading the source's last transaction states", mirror)
	}
	return evidence, nil
}

// TransactionalIDs returns a lookup of those of a mirror's source. It yields "" for a producer that this node does not know.
func (s *Service) TransactionalIDs(mirror string) func(types.ProducerID) string {
	var g *generation
	if f := s.d.Follower(mirror); f != nil {
		f.mu.Lock()
		g = f.generation
		f.mu.Unlock()
	}
	return func(producer types.ProducerID) (id string) {
		if g != nil {
			id, _ = g.reader.Producer(producer)
		}
		return id
	}
}

// Rejected records that a producer got a fatal error.
func (s *Service) Rejected(p adoption.Producer, c transaction.Claim) {
	e := status.Event{At: s.d.Node.Now(), Kind: eventlog.TransactionInDoubt, Partition: -1, From: types.NoOffset, To: types.NoOffset}
	for m := range s.d.Node.Image().Mirrors() {
		if m.Record.StartID == c.Generation {
			e.Mirror = m.Record.Name
		}
	}
	what := "commit a transaction that may or may not be committed here"
	if c.Outcome == transaction.Committed {
		what = "abort a transaction that is committed here"
	}
	e.Message = fmt.Sprintf("transactional id %q (producer %d, epoch %d) asked to %s, and got INVALID_TXN_STATE; check its output before repeating the transaction",
		p.TransactionalID, p.ProducerID, p.Epoch, what)
	s.d.Emit(e)
}

// SequenceGap records that an idempotent producer continued at an offset after records were lost.
func (s *Service) SequenceGap(mirror string, tp types.TopicPartition, producer types.ProducerID, records int64, at types.Offset) {
	s.d.Emit(status.Event{
		At: s.d.Node.Now(), Mirror: mirror, Kind: eventlog.SequenceGap, Topic: tp.Topic, Partition: tp.Partition, From: at, To: at, Records: records,
		Message: fmt.Sprintf("%s: producer %d continued at offset %d; %d of its records were not mirrored before the "+
			"failover", tp, producer, at, records),
	})
}

func (s *Service) reportHere(ctx context.Context, req peer.Request) ([]peer.Outcome, error) {
	if req.Producer == nil {
		return nil, errors.New("the request names no producer")
	}
	p, image := *req.Producer, s.d.Node.Image()
	var out []peer.Outcome
	for m := range image.Mirrors() {
		if m.Record.Want == meta.WantCreated {
			continue
		}
		r := &adoption.Report{Mirror: m.Record.Name, Generation: m.Record.StartID}
		f := s.d.Follower(r.Mirror)
		if f == nil {
			return nil, fmt.Errorf("mirror %s is not running on this node yet", r.Mirror)
		}
		if err := f.report(ctx, p.TransactionalID, r); err != nil {
			return nil, err
		}
		if p.Ending {
			isFromSource := func(_ *meta.Topic, e *meta.Partition) bool {
				return adoption.IsCopy(m.Record, e.Record) || adoption.PromotedEarlier(image, m.Record, e.Record) != nil
			}
			for _, l := range s.d.LedHere(image, isFromSource) {
				rec, _ := image.Partition(l.ID.Topic, l.ID.Number)
				examine(p, l, rec, cmp.Or(adoption.PromotionIn(m.Record, rec), adoption.PromotedEarlier(image, m.Record, rec)), r)
			}
		}
		out = append(out, peer.Outcome{Producer: r})
	}
	return out, nil
}
