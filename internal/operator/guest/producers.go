package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/coordinator/statelog"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/kraft"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
)

const (
	// spareProducerIDs are used up beyond the highest one seen, so that the next batches need not wait.
	spareProducerIDs = 10_000
	// producersMax bounds the producers that are remembered.
	producersMax = 100_000
	// idsPerConnection are worth another connection to the controller, up to allocationsAtOnce.
	idsPerConnection, allocationsAtOnce = 100_000, 32
	// allocationTime is how often the progress of a long allocation is reported.
	allocationTime = 10 * time.Second
)

var errCoordinatorRaised = errors.New("the guest is raising the epochs of Kafka's transaction coordinators")

// producers keeps a batch from Kafka until its producer state can do no harm there. Nothing of that needs to be stored,
// because it has been done for every batch that a replica has.
type producers struct {
	guest      *Guest
	controller *kraft.Controller
	toSettle   signal

	mu sync.Mutex // guards the following
	// Kafka issues no producer id below unusable any more, and a batch waits for that to pass wanted.
	unusable, wanted types.ProducerID
	// harmless has, by producer, a coordinator epoch that Kafka's coordinator has reached. markers has those that wait.
	harmless, markers map[types.ProducerID]int32
	// lowestEpoch is one that all of Kafka's coordinators have reached.
	lowestEpoch int32
}

func newProducers(g *Guest) *producers {
	return &producers{
		guest: g, controller: kraft.NewController(g.site.controllers), toSettle: newSignal(), wanted: types.NoProducer,
		harmless: map[types.ProducerID]int32{}, markers: map[types.ProducerID]int32{},
	}
}

// admits reports whether a batch may be served, and otherwise has that prepared.
func (p *producers) admits(h *batch.Header, raw []byte, isForeign bool) bool {
	if !h.HasProducer() || h.ProducerID >= types.FirstOwnProducerID || !isForeign && !h.IsControl() {
		return true
	}
	if isForeign && !p.isUsedUp(h.ProducerID) {
		return false
	}
	if !h.IsControl() {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	marker, err := batch.ParseMarker(raw)
	if err != nil || marker.CoordinatorEpoch <= max(p.lowestEpoch, p.harmless[h.ProducerID]) { // compaction leaves empty ones
		return true
	}
	p.markers[h.ProducerID] = max(p.markers[h.ProducerID], marker.CoordinatorEpoch)
	p.toSettle.raise()
	return false
}

// isUsedUp reports whether Kafka can no longer issue a producer id, and otherwise has that prepared.
func (p *producers) isUsedUp(id types.ProducerID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if id >= p.unusable {
		p.wanted = max(p.wanted, id)
		p.toSettle.raise()
	}
	return id < p.unusable
}

func (p *producers) settle(ctx context.Context) (time.Duration, error) {
	p.mu.Lock()
	unusable, wanted, markers := p.unusable, p.wanted, maps.Clone(p.markers)
	p.mu.Unlock()
	var err error
	if wanted >= unusable {
		err = p.useUp(ctx, wanted+spareProducerIDs)
	}
	if len(markers) > 0 {
		err = cmp.Or(err, p.passMarkers(ctx, markers))
	}
	t := p.guest.table
	t.mu.Lock()
	defer t.mu.Unlock()
	t.announce()
	return time.Minute, err
}

// useUp takes the producer ids below a limit from the controller, and from the blocks that the brokers hold. A producer that
// got one of them could have its records dropped as duplicates.
func (p *producers) useUp(ctx context.Context, limit types.ProducerID) error {
	end, err := p.allocate(ctx, limit)
	if err != nil {
		return fmt.Errorf("the guest cannot use up Kafka's producer ids: %w", err)
	}
	if end < limit { // the status shows this while the next attempt continues
		return fmt.Errorf("the guest is using up Kafka's producer ids, and has reached %d of %d", end, limit)
	}
	md, err := p.guest.kafka.Metadata(ctx, []string{})
	if err == nil {
		err = source.Overlap(ctx, len(md.Brokers), source.RequestsAtOnce, func(i int) error { return p.drain(ctx, md.Brokers[i], limit) })
	}
	if err != nil {
		return fmt.Errorf("the guest cannot use up the producer ids of Kafka's brokers: %w", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unusable = limit
	return nil
}

// allocate takes blocks until one reaches the limit or allocationTime is over, and returns the highest end. The controller
// takes one request of a connection at a time, and commits those of several together.
func (p *producers) allocate(ctx context.Context, limit types.ProducerID) (types.ProducerID, error) {
	who, began := kraft.Identity{ID: takeover.Guest, Epoch: p.guest.table.identity()}, time.Now()
	first, err := p.controller.AllocateProducerIDs(ctx, who)
	if err != nil || first >= limit {
		return first, err
	}
	connections := min(1+(limit-first)/idsPerConnection, allocationsAtOnce)
	ends, failures := make([]types.ProducerID, connections), make([]error, connections)
	var allocating sync.WaitGroup
	for i := range ends {
		allocating.Go(func() {
			controller := kraft.NewController(p.guest.site.controllers)
			defer controller.Close()
			for failures[i] == nil && ends[i] < limit && time.Since(began) < allocationTime {
				ends[i], failures[i] = controller.AllocateProducerIDs(ctx, who)
			}
		})
	}
	allocating.Wait()
	return max(first, slices.Max(ends)), cmp.Or(failures...)
}

func (p *producers) drain(ctx context.Context, broker source.Broker, limit types.ProducerID) error {
	conn, err := source.DialDirect(ctx, p.guest.site.brokers, broker.Address())
	if err != nil {
		return err
	}
	defer conn.Close()
	for began := time.Now(); ; {
		got, err := conn.Ask(ctx, kmsg.NewPtrInitProducerIDRequest(), 4)
		if err != nil {
			return err
		}
		resp := got.(*kmsg.InitProducerIDResponse)
		isLoading := errcode.Code(resp.ErrorCode) == errcode.CoordinatorLoadInProgress && time.Since(began) < requestTimeout
		if !isLoading && (resp.ErrorCode != 0 || types.ProducerID(resp.ProducerID) >= limit) {
			return source.Rejection("InitProducerId", source.Code(resp.ErrorCode), nil)
		}
	}
}

// passMarkers raises the epochs of the coordinators whose producers have a marker with a higher one. Such a marker, which the
// standby has written for a transaction that began at Kafka, would make Kafka reject its own coordinator's next one.
func (p *producers) passMarkers(ctx context.Context, markers map[types.ProducerID]int32) error {
	kafka := p.guest.kafka
	state, err := kafka.Assignments(ctx, []string{transactions.StateTopic})
	if err != nil {
		return err
	}
	raises, err := p.findRaises(ctx, state, markers)
	if err != nil {
		return err
	}
	if len(raises) > 0 {
		running, err := kafka.Reassigning(ctx, types.NoBroker)
		raises = slices.DeleteFunc(raises, func(r raise) bool { return running[r.TopicPartition] })
		if err == nil {
			err = p.guest.raiseEpochs(ctx, p.controller, raises)
		}
		return cmp.Or(err, errCoordinatorRaised) // the next attempt checks the result
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.harmless) > producersMax {
		clear(p.harmless)
	}
	maps.Copy(p.harmless, markers)
	maps.DeleteFunc(p.markers, func(id types.ProducerID, epoch int32) bool { return epoch <= p.harmless[id] })
	if len(state.Partitions) > 0 {
		byEpoch := func(a, b source.Leadership) int { return cmp.Compare(a.Epoch, b.Epoch) }
		p.lowestEpoch = int32(slices.MinFunc(slices.Collect(maps.Values(state.Partitions)), byEpoch).Epoch)
	}
	return nil
}

// findRaises leaves out the producers that no coordinator knows, because Kafka writes no further marker for them. With an
// authorizer, Kafka may have hidden such a producer's transactional id, so any coordinator can be its own.
func (p *producers) findRaises(ctx context.Context, state source.Assignments, markers map[types.ProducerID]int32) ([]raise, error) {
	coordinators, goals := map[types.BrokerID]bool{}, map[types.TopicPartition]types.LeaderEpoch{}
	for _, at := range state.Partitions {
		coordinators[at.Leader] = true
	}
	if coordinators[types.NoBroker] {
		return nil, errors.New("one of Kafka's transaction coordinators is offline")
	}
	unlisted := maps.Clone(markers)
	for broker := range coordinators {
		known, err := p.guest.kafka.Transactors(ctx, broker, slices.Collect(maps.Keys(markers)))
		if err != nil {
			return nil, err
		}
		for _, t := range known {
			tp := types.TopicPartition{Topic: transactions.StateTopic,
				Partition: statelog.PartitionFor(t.Name, int32(len(state.Partitions)))}
			goals[tp] = max(goals[tp], types.LeaderEpoch(markers[t.ID]))
			delete(unlisted, t.ID)
		}
	}
	if len(unlisted) > 0 && p.guest.site.rules != nil {
		highest := types.LeaderEpoch(slices.Max(slices.Collect(maps.Values(unlisted))))
		for tp := range state.Partitions {
			goals[tp] = max(goals[tp], highest)
		}
	}
	var raises []raise
	for tp, goal := range goals {
		if at := state.Partitions[tp]; at.Epoch < goal {
			raises = append(raises, raise{TopicPartition: tp, replicas: takeover.Real(at.Replicas), by: int(goal - at.Epoch)})
		}
	}
	return raises, nil
}
