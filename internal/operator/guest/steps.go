package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/broker/ids"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/protocol/kraft"
	"tidemark/internal/protocol/source"
)

const (
	busyPause = 20 * time.Millisecond
	idlePause = 500 * time.Millisecond
	// showTime is how long the metadata gets to show a step before that is repeated.
	showTime = 700 * time.Millisecond
	// rejectionLife is how long an assignment that Kafka has called invalid is not repeated.
	rejectionLife = 30 * time.Second
	// segmentsInterval is how often Kafka's segment.bytes are read again.
	segmentsInterval = 10 * time.Second
	// raisesAtOnce keeps one request below the metadata records that Kafka's controller accepts.
	raisesAtOnce = 4000
)

// stepper sends the requests that package takeover decides on, each kind for all partitions at once.
type stepper struct {
	guest      *Guest
	controller *kraft.Controller
	moves      map[types.TopicPartition]source.Move
	segmentsAt time.Time
}

// lastStep keeps a step from being repeated on metadata that does not show it yet.
type lastStep struct {
	action takeover.Action
	epoch  types.LeaderEpoch
	at     time.Time
}

// work is a step with a copy of what it needs, so that it can be sent without the lock.
type work struct {
	takeover.Step
	partition *partition
	state     takeover.State
	order     takeover.Order
}

func (s *stepper) round(ctx context.Context) (time.Duration, error) {
	who, began := kraft.Identity{ID: takeover.Guest, Epoch: s.guest.table.identity()}, time.Now()
	if who.Epoch == 0 {
		return idlePause, nil
	}
	all, err := s.guest.kafka.Assignments(ctx, nil)
	if err != nil {
		return 0, fmt.Errorf("the guest cannot read Kafka's metadata: %w", err)
	}
	took := time.Since(began)
	if err := s.readMoves(ctx, all); err != nil {
		return 0, err
	}
	unread := s.readSegmentBytes(ctx)
	due, isBusy := s.decide(all)
	err = errors.Join(
		unread, s.cancel(ctx, due[takeover.Cancel]), s.assign(ctx, due[takeover.Assign]),
		s.join(ctx, who, due[takeover.Join]), s.elect(ctx, due[takeover.Elect]), s.raiseAll(ctx, due[takeover.Raise]),
		s.setISRs(ctx, who, due[takeover.SetISR]),
	)
	if isBusy {
		return max(busyPause, took), err
	}
	return max(idlePause, 5*took), err
}

// readMoves tells a temporary broker that is being added or removed from one that Kafka has placed on a new topic.
func (s *stepper) readMoves(ctx context.Context, all source.Assignments) (err error) {
	s.moves = nil
	for _, at := range all.Partitions {
		if slices.Contains(at.Replicas, takeover.Spare) || slices.Index(at.Replicas, takeover.Guest) > 0 {
			s.moves, err = s.guest.kafka.Moves(ctx)
			return err
		}
	}
	return nil
}

func (s *stepper) decide(all source.Assignments) (due map[takeover.Action][]work, isBusy bool) {
	t, now := s.guest.table, time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.observe(all, now)
	due = map[takeover.Action][]work{}
	brokers := sync.OnceValue(func() []takeover.Broker { return ownBrokers(all) })
	for _, p := range t.partitions {
		if now.Sub(p.last.at) > rejectionLife {
			p.ForgetRejections()
		}
		step := s.next(p, brokers)
		isRepeat := p.last.action == step.Action && p.last.epoch == p.State.Epoch && now.Sub(p.last.at) < showTime
		isBusy = isBusy || step.Action != takeover.Wait || now.Sub(p.last.at) < showTime
		if isRepeat || p.obstacle.Halt != "" {
			continue
		}
		if step.Action == takeover.Wait || step.Action != p.last.action { // a repeated step keeps the cause of its failure
			p.obstacle = step.Obstacle
		}
		if step.Action != takeover.Wait {
			p.last = lastStep{action: step.Action, epoch: p.State.Epoch, at: now}
			due[step.Action] = append(due[step.Action], work{Step: step, partition: p, state: p.State, order: p.Order})
		}
	}
	for _, list := range due {
		slices.SortFunc(list, func(a, b work) int { return host.ComparePartitions(a.partition.name, b.partition.name) })
	}
	return due, isBusy
}

func (s *stepper) next(p *partition, brokers func() []takeover.Broker) takeover.Step {
	t, move := s.guest.table, s.moves[p.name]
	switch {
	case p.topic == nil:
		return p.Leave(takeover.Surroundings{
			Partition: p.name.Partition, Adding: move.Adding, Removing: move.Removing, Brokers: brokers,
			IsPlanned: t.isPlanned(p.name.Topic), IsCoordinators: p.name.Topic == transactions.StateTopic,
		})
	case p.Order.Goal == takeover.Take && t.lacksSettings(p.topic): // it could not be served
		return takeover.Step{Obstacle: takeover.Obstacle{Text: "the guest has not read its topic's settings at Kafka"}}
	}
	return p.Next()
}

func ownBrokers(all source.Assignments) []takeover.Broker {
	var running []takeover.Broker
	for _, b := range all.Brokers {
		if !takeover.IsTemporary(b.ID) {
			running = append(running, takeover.Broker{ID: b.ID, Rack: b.Rack})
		}
	}
	var assignments [][]types.BrokerID
	for _, at := range all.Partitions {
		assignments = append(assignments, at.Replicas)
	}
	return takeover.WithStopped(running, assignments)
}

// block notes why a partition's step has failed.
func (s *stepper) block(w work, halt, format string, args ...any) {
	s.guest.table.mu.Lock()
	defer s.guest.table.mu.Unlock()
	w.partition.obstacle = takeover.Obstacle{Halt: halt, Text: fmt.Sprintf(format, args...)}
}

func (s *stepper) blockRejected(list []work, rejected map[types.TopicPartition]error) {
	for _, w := range list {
		if err := rejected[w.partition.name]; err != nil {
			s.block(w, "", "%v", err)
		}
	}
}

// withoutReassigning leaves out the partitions whose reassignment a step would replace.
func (s *stepper) withoutReassigning(ctx context.Context, list []work) ([]work, error) {
	if len(list) == 0 {
		return nil, nil
	}
	running, err := s.guest.kafka.Reassigning(ctx, types.NoBroker)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(list, func(w work) bool {
		if running[w.partition.name] {
			s.block(w, "", "a reassignment is running at Kafka")
		}
		return running[w.partition.name]
	}), nil
}

func (s *stepper) assign(ctx context.Context, list []work) error {
	list, err := s.withoutReassigning(ctx, list)
	var changes []source.Reassignment
	for _, w := range list {
		if len(w.Brokers) > 0 { // none would cancel a reassignment
			changes = append(changes, source.Reassignment{TopicPartition: w.partition.name, Replicas: w.Brokers})
		}
	}
	rejected, failure := s.guest.kafka.Reassign(ctx, changes)
	s.blockRejected(list, rejected)
	s.guest.table.mu.Lock()
	defer s.guest.table.mu.Unlock()
	for _, w := range list {
		if source.CodeOf(rejected[w.partition.name]) == errcode.InvalidReplicaAssignment {
			w.partition.Reject(w.Brokers)
		}
	}
	return cmp.Or(err, failure)
}

func (s *stepper) cancel(ctx context.Context, list []work) error {
	changes := make([]source.Reassignment, len(list))
	for i, w := range list {
		changes[i].TopicPartition = w.partition.name
	}
	rejected, err := s.guest.kafka.Reassign(ctx, changes)
	return cmp.Or(err, firstRejection(rejected, errcode.NoReassignmentInProgress))
}

func (s *stepper) elect(ctx context.Context, list []work) error {
	partitions := make([]types.TopicPartition, len(list))
	for i, w := range list {
		partitions[i] = w.partition.name
	}
	rejected, err := s.guest.kafka.Elect(ctx, partitions, false)
	s.blockRejected(list, rejected)
	return err
}

// join fetches as a replica that has all saved records. A leader with any others keeps the guest out of its ISR.
func (s *stepper) join(ctx context.Context, who kraft.Identity, list []work) (failures error) {
	sessions, byName := map[types.BrokerID]*source.Session{}, map[types.TopicPartition]work{}
	as := &source.Replica{ID: who.ID, Epoch: func() types.BrokerEpoch { return who.Epoch }}
	for _, w := range list {
		if sessions[w.state.Leader] == nil {
			sessions[w.state.Leader] = s.guest.kafka.NewSession(w.state.Leader, source.SessionOptions{Replica: as})
		}
		byName[w.partition.name] = w
		sessions[w.state.Leader].Set(source.FetchPartition{
			TopicPartition: w.partition.name, TopicID: w.partition.kafkaID, Offset: w.order.End, CurrentEpoch: w.state.Epoch,
			LastEpoch: types.NoLeaderEpoch, MaxBytes: 1,
		})
	}
	for _, session := range sessions {
		response, err := session.Fetch(ctx, source.FetchLimits{MaxBytes: 1})
		if err != nil {
			failures = errors.Join(failures, err)
			continue
		}
		for _, got := range response.Partitions {
			w := byName[got.TopicPartition]
			if got.Code == errcode.OffsetOutOfRange || got.Code == errcode.None && got.HighWatermark > w.order.End {
				s.block(w, meta.HaltInterference, "Kafka's log no longer ends at offset %d, as it does in the plan", w.order.End)
			}
		}
		response.Release()
	}
	return failures
}

func (s *stepper) raiseAll(ctx context.Context, list []work) error {
	list, err := s.withoutReassigning(ctx, list)
	var raises []raise
	for _, w := range list {
		raises = append(raises, raise{TopicPartition: w.partition.name, replicas: w.state.Replicas, by: int(w.order.Epoch - w.state.Epoch)})
	}
	return cmp.Or(err, s.guest.raiseEpochs(ctx, s.controller, raises))
}

// raise is by how much a partition's leader epoch is to rise.
type raise struct {
	types.TopicPartition
	replicas []types.BrokerID
	by       int
}

// raiseEpochs adds the spare broker to partitions and cancels that. Kafka counts each mention of a partition in a request,
// but does not document that, so callers check the result and repeat the step.
func (g *Guest) raiseEpochs(ctx context.Context, controller *kraft.Controller, all []raise) (err error) {
	if len(all) == 0 {
		return nil
	}
	g.raising.Lock()
	defer g.raising.Unlock()
	if _, err := controller.Register(ctx, g.registration(takeover.Spare, ids.Source(ids.System).FreshTopic())); err != nil {
		return err
	}
	for len(all) > 0 && err == nil {
		var additions, cancellations []source.Reassignment
		for ; len(all) > 0 && len(cancellations)+min(all[0].by, raisesAtOnce) <= raisesAtOnce; all = all[1:] {
			r := all[0]
			additions = append(additions, source.Reassignment{
				TopicPartition: r.TopicPartition, Replicas: append(slices.Clone(r.replicas), takeover.Spare),
			})
			cancellations = append(cancellations, slices.Repeat([]source.Reassignment{{TopicPartition: r.TopicPartition}},
				min(r.by, raisesAtOnce))...)
		}
		unadded, failure := g.kafka.Reassign(ctx, additions)
		uncancelled, later := g.kafka.Reassign(ctx, cancellations)
		err = cmp.Or(failure, firstRejection(unadded), later, firstRejection(uncancelled, errcode.NoReassignmentInProgress))
	}
	return cmp.Or(err, g.kafka.UnregisterBroker(ctx, takeover.Spare))
}

// setISRs repeats its request with other partition epochs until each partition has had a verdict.
func (s *stepper) setISRs(ctx context.Context, who kraft.Identity, all []work) error {
	const attemptsMax = 64
	for list := range slices.Chunk(all, raisesAtOnce) {
		for attempt := 0; attempt < attemptsMax && len(list) > 0; attempt++ {
			changes := s.isrChanges(who, list)
			results, err := s.controller.AlterPartitions(ctx, who, changes)
			if err != nil {
				return err
			}
			list = s.takeResults(list, changes, results)
		}
		for _, w := range list {
			s.block(w, "", "Kafka's controller accepts no partition epoch for its ISR")
		}
	}
	return nil
}

func (s *stepper) isrChanges(who kraft.Identity, list []work) []kraft.ISRChange {
	t := s.guest.table
	t.mu.Lock()
	defer t.mu.Unlock()
	t.followerEpochs[who.ID] = who.Epoch
	changes := make([]kraft.ISRChange, len(list))
	for i, w := range list {
		p := w.partition
		changes[i] = kraft.ISRChange{
			Topic: p.kafkaID, Partition: p.name.Partition, LeaderEpoch: w.state.Epoch, PartitionEpoch: p.epochs.Guess(w.state.Epoch),
		}
		for _, id := range w.Brokers {
			changes[i].ISR = append(changes[i].ISR, kraft.Identity{ID: id, Epoch: cmp.Or(t.followerEpochs[id], -1)})
		}
	}
	return changes
}

// takeResults returns the partitions whose epochs were guessed wrong.
func (s *stepper) takeResults(list []work, changes []kraft.ISRChange, results []kraft.ISRResult) (again []work) {
	t := s.guest.table
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, w := range list {
		switch p, guess := w.partition, changes[i].PartitionEpoch; results[i].Code {
		case errcode.None:
			p.epochs.Found(results[i].PartitionEpoch)
			p.Confirm(w.state.Epoch, w.Brokers)
		case errcode.InvalidUpdateVersion:
			p.epochs.TooLow(guess)
			again = append(again, w)
		case errcode.NotController:
			p.epochs.TooHigh(guess)
			again = append(again, w)
		case errcode.NewLeaderElected, errcode.FencedLeaderEpoch: // the next metadata shows that
		default:
			p.obstacle = takeover.Obstacle{Text: "Kafka's controller rejects its ISR with " + results[i].Code.String()}
		}
	}
	t.announce()
	return again
}

func (s *stepper) readSegmentBytes(ctx context.Context) error {
	t, isDue := s.guest.table, time.Since(s.segmentsAt) > segmentsInterval
	var topics []string
	t.mu.Lock()
	for _, topic := range t.orders.Topics {
		if len(topic.Partitions) > 0 && (isDue && !topic.IsRehearsal() || t.lacksSettings(&topic)) {
			topics = append(topics, topic.Name)
		}
	}
	t.mu.Unlock()
	if len(topics) == 0 {
		return nil
	}
	if isDue {
		s.segmentsAt = time.Now()
	}
	configs, err := kafkaadmin.Describe(ctx, s.guest.kafka, topics)
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, c := range configs {
		size, invalid := strconv.Atoi(cmp.Or(c.Set[writeback.SegmentBytes], c.Inherited[writeback.SegmentBytes]))
		if invalid == nil {
			t.segmentBytes[name] = size
		}
		err = cmp.Or(err, source.Rejection("describe the configs of "+name, c.Code, nil))
	}
	return err
}
