package guestreplicas

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

const (
	metadataPoll = 50 * time.Millisecond
	// giveBackTime is how long one attempt waits for Kafka's replicas to rejoin their ISRs.
	giveBackTime = 10 * time.Second
	// A broker shows no newer metadata while it applies a change of many partitions, and each poll describes them all.
	timePerPartition, pausePerPartition = time.Millisecond, 25 * time.Microsecond
)

// Scaled lengthens a wait for Kafka's metadata by the number of partitions that change.
func Scaled(wait time.Duration, partitions int) time.Duration {
	return wait + time.Duration(partitions)*timePerPartition
}

// PollPause is the time between two reads of that metadata.
func PollPause(partitions int) time.Duration {
	return metadataPoll + time.Duration(partitions)*pausePerPartition
}

// placement is what Kafka says of its partitions at one time. The moves come from the controller, and the rest from a broker,
// which may be behind.
type placement struct {
	source.Assignments
	moves map[types.TopicPartition]source.Move
}

// release takes the temporary brokers out of Kafka's partitions. Each pass follows from the metadata, so it can be repeated.
type release struct {
	Scope
	previous placement
	// reassigned has the partitions whose reassignment Kafka has accepted, and elected those that have had a preferred election.
	reassigned, elected map[types.TopicPartition]bool
	rejected            map[types.TopicPartition]error
	// short has the partitions that get fewer replicas than their creator has asked for.
	short map[types.TopicPartition]bool
}

// pass has the requests of one pass, in their order, and what it has found.
type pass struct {
	unclean   []types.TopicPartition
	reassign  []source.Reassignment
	preferred []types.TopicPartition
	// leaderless are planned. undecided need another pass, joining have replicas that are about to rejoin the ISR, and absent
	// have one that is down.
	leaderless, undecided, joining, absent []types.TopicPartition
	// foreign are those that another return has taken.
	foreign []types.TopicPartition
	// listsGuest is set if the broker has not seen the guest leave, and so may lack the last topics that were placed on it.
	listsGuest bool
}

func (p pass) isLast() bool {
	return !p.listsGuest && len(p.leaderless)+len(p.undecided)+len(p.joining)+len(p.reassign)+len(p.unclean) == 0
}

func newRelease(s Scope) *release {
	return &release{
		Scope: s, reassigned: map[types.TopicPartition]bool{}, elected: map[types.TopicPartition]bool{},
		rejected: map[types.TopicPartition]error{}, short: map[types.TopicPartition]bool{},
	}
}

// Scope says which partitions are given back.
type Scope struct {
	Plan *meta.Return
	// Partitions counts those that are expected to change.
	Partitions int
	// Topics is nil for all of Kafka's, once the guest has been unregistered.
	Topics []string
	// Skips may name topics that are left as they are.
	Skips func(topic string) bool
}

// GiveBack returns once Kafka's own brokers lead the planned partitions, and every partition is rid of the temporary brokers or
// will be. The notes name those that need the operator.
func GiveBack(ctx context.Context, kafka source.Writer, s Scope) (notes []string, _ error) {
	r := newRelease(s)
	for began := clock.Now(ctx); ; {
		at, err := readPlacement(ctx, kafka, s.Topics)
		if err != nil {
			return nil, err
		}
		p := r.next(at)
		if err := r.send(ctx, kafka, p); err != nil {
			return nil, err
		}
		isLate := clock.Since(ctx, began) > Scaled(giveBackTime, s.Partitions)
		switch {
		case isLate && len(p.leaderless) > 0:
			return nil, fmt.Errorf("none of Kafka's brokers leads %s yet; check that their replicas are running", Names(p.leaderless))
		case isLate && len(p.undecided) > 0:
			return nil, fmt.Errorf("%s are still being reassigned at Kafka", Names(p.undecided))
		case isLate || p.isLast():
			return r.notes(p), nil
		case !host.Sleep(ctx, PollPause(s.Partitions)):
			return nil, ctx.Err()
		}
	}
}

func readPlacement(ctx context.Context, kafka source.Writer, topics []string) (at placement, err error) {
	at.moves, err = kafka.Moves(ctx)
	if err == nil {
		at.Assignments, err = kafka.Assignments(ctx, topics)
	}
	return at, err
}

func (r *release) next(at placement) (p pass) {
	running := runningBrokers(at.Assignments)
	p.listsGuest = r.Topics == nil && len(running) < len(at.Brokers)
	if p.listsGuest && r.Skips != nil { // it may be a later guest, which moves these partitions itself
		return p
	}
	var assignments [][]types.BrokerID
	for _, l := range at.Partitions {
		assignments = append(assignments, l.Replicas)
	}
	brokers := takeover.WithStopped(running, assignments)
	for _, tp := range slices.SortedFunc(maps.Keys(at.Partitions), host.ComparePartitions) {
		l, t := at.Partitions[tp], PlanOf(r.Plan, tp)
		if r.Skips != nil && r.Skips(tp.Topic) {
			continue
		}
		if t == nil && StateOf(l).IsTaken() {
			p.foreign = append(p.foreign, tp)
			continue
		}
		hasGuest := slices.ContainsFunc(l.Replicas, takeover.IsTemporary)
		if hasGuest {
			r.remove(&p, tp, t, at, running, brokers)
		} else {
			delete(r.rejected, tp)
		}
		wasTaken := t != nil && t.Partitions[tp.Partition].ProvedIn > 0
		if (hasGuest || wasTaken || r.reassigned[tp]) && !r.elected[tp] && lacksPreferredLeader(l) {
			p.preferred = append(p.preferred, tp)
		}
	}
	r.previous = at
	return p
}

// PlanOf returns the plan of a partition's topic, or nil if the partition is not returned.
func PlanOf(plan *meta.Return, tp types.TopicPartition) *meta.ReturnTopic {
	if t := plan.Topic(tp.Topic); t != nil && int(tp.Partition) < len(t.Partitions) {
		return t
	}
	return nil
}

func lacksPreferredLeader(l source.Leadership) bool {
	return len(l.Replicas) > 0 && l.Leader != l.Replicas[0] && slices.Contains(takeover.Real(l.InSync), l.Replicas[0])
}

// remove adds the steps for a partition that names a temporary broker. t is its plan, or nil. brokers includes stopped ones.
func (r *release) remove(p *pass, tp types.TopicPartition, t *meta.ReturnTopic, at placement, running, brokers []takeover.Broker) {
	l := at.Partitions[tp]
	own, isDown := takeover.Real(l.Replicas), isStoppedIn(running)
	// Kafka rejects the election while the guest leads. With a single replica, it cannot lose another topic's records.
	isOrphan := !IsLedByKafka(l) && len(takeover.Real(l.InSync)) == 0 && (t != nil || len(own) == 1)
	if isOrphan && slices.ContainsFunc(own, func(id types.BrokerID) bool { return !isDown(id) }) {
		p.unclean = append(p.unclean, tp)
	}
	if t != nil && !IsLedByKafka(l) {
		p.leaderless = append(p.leaderless, tp)
	}
	reassign := func(replicas []types.BrokerID) {
		p.reassign = append(p.reassign, source.Reassignment{TopicPartition: tp, Replicas: replicas})
	}
	move, isMoving := at.moves[tp]
	_, wasMoving := r.previous.moves[tp]
	isLeaving := slices.ContainsFunc(move.Removing, takeover.IsTemporary)
	staying := slices.DeleteFunc(slices.Clone(l.Replicas), func(id types.BrokerID) bool { return slices.Contains(move.Removing, id) })
	isOutOfSync := func(id types.BrokerID) bool { return !slices.Contains(l.InSync, id) }
	switch {
	case slices.ContainsFunc(move.Adding, takeover.IsTemporary): // another reassignment would keep waiting for that broker
		reassign(nil)
	case isLeaving && slices.ContainsFunc(takeover.Real(staying), isDown):
		p.absent = append(p.absent, tp)
	case isLeaving && IsLedByKafka(l) && !slices.ContainsFunc(slices.Concat(staying, move.Adding), isOutOfSync):
		reassign(staying) // an unclean election does not complete a reassignment, and no replica is left to join the ISR
	case isLeaving && len(own) == 0: // the broker does not show the new replica yet, which needs an election
		p.undecided = append(p.undecided, tp)
	case isLeaving && t == nil: // the new replica may have much to copy
	case isLeaving, r.reassigned[tp]:
		p.joining = append(p.joining, tp)
	case t != nil && !isNew(t, tp.Partition):
		reassign(own)
	case t != nil:
		count := plannedReplicas(t, tp.Partition, l.Replicas)
		target := takeover.Replacement(onRunning(l.Replicas, count, running, tp.Partition), count, brokers, tp.Partition)
		r.short[tp] = len(target) < count
		reassign(target)
	case wasMoving != isMoving || !slices.Equal(l.Replicas, r.previous.Partitions[tp].Replicas): // the broker may not have seen a move end
		p.undecided = append(p.undecided, tp)
	default:
		target := takeover.Replacement(staying, len(staying), brokers, tp.Partition)
		r.short[tp] = len(target) < len(staying)
		reassign(target)
	}
}

// send holds the unclean elections first, because Kafka cancels no reassignment of a partition without an ISR. The next pass
// shows which elections have failed.
func (r *release) send(ctx context.Context, kafka source.Writer, p pass) error {
	if _, err := kafka.Elect(ctx, p.unclean, true); err != nil {
		return err
	}
	rejected, err := kafka.Reassign(ctx, p.reassign)
	if err != nil {
		return err
	}
	r.record(p, rejected)
	_, err = kafka.Elect(ctx, p.preferred, false)
	return err
}

func (r *release) record(p pass, rejected map[types.TopicPartition]error) {
	for _, m := range p.reassign {
		tp := m.TopicPartition
		r.reassigned[tp] = m.Replicas != nil && rejected[tp] == nil
		delete(r.rejected, tp)
	}
	maps.Copy(r.rejected, rejected)
	for _, tp := range p.preferred {
		r.elected[tp] = true
	}
}

// notes names the partitions that still list a temporary broker, unless that ends by itself.
func (r *release) notes(last pass) (lines []string) {
	if len(last.absent) > 0 {
		lines = append(lines, fmt.Sprintf("Broker %d stays among the replicas of %s at Kafka until their other brokers are running again.",
			takeover.Guest, Names(last.absent)))
	}
	if len(last.foreign) > 0 {
		lines = append(lines, fmt.Sprintf("The guest of another return has taken %s at Kafka, which this one leaves as they are.",
			Names(last.foreign)))
	}
	short := slices.SortedFunc(maps.Keys(r.short), host.ComparePartitions)
	short = slices.DeleteFunc(short, func(tp types.TopicPartition) bool { return !r.short[tp] })
	if len(short) > 0 {
		lines = append(lines, fmt.Sprintf("Add a replica to %s with kafka-reassign-partitions.sh. "+
			"Kafka had placed one on the guest, and has no other broker for it.", Names(short)))
	}
	var cause error
	rejected := slices.SortedFunc(maps.Keys(r.rejected), host.ComparePartitions)
	for _, tp := range rejected {
		cause = cmp.Or(cause, r.rejected[tp])
	}
	if cause != nil {
		lines = append(lines, fmt.Sprintf("Remove the brokers %d and %d from the replicas of %s with kafka-reassign-partitions.sh. "+
			"Kafka has rejected that: %v.", takeover.Guest, takeover.Spare, Names(rejected), cause))
	}
	return lines
}

// Names lists partitions in a sentence.
func Names(partitions []types.TopicPartition) string {
	list := make([]string, len(partitions))
	for i, tp := range partitions {
		list[i] = tp.String()
	}
	return phrase.Names(list)
}
