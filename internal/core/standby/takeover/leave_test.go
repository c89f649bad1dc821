package takeover

import (
	"fmt"
	"slices"
	"testing"

	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/kafkamodel"
)

type ids = []types.BrokerID

func TestTheStepsOffAnotherTopic(t *testing.T) {
	one, withStopped := []Broker{{ID: 1}}, []Broker{{ID: 1}, {ID: 2, IsStopped: true}}
	leaving, withSpare := Surroundings{Adding: ids{2}, Removing: ids{Guest}}, State{Leader: 1, Replicas: ids{1, Spare}, ISR: ids{1}}
	for name, c := range map[string]struct {
		state   State
		brokers []Broker
		at      Surroundings
		want    Action
		target  ids
	}{
		"a stopped broker": {State{Leader: 1, Replicas: ids{1, Guest}}, withStopped, Surroundings{}, Assign, ids{1, 2}},
		"beside a stopped one": {State{Leader: Guest, Replicas: ids{Guest, 2}, ISR: ids{Guest}}, withStopped, Surroundings{},
			Assign, ids{1, 2}},
		"no other broker":   {State{Leader: Guest, Replicas: ids{Guest, 1}}, one, Surroundings{}, Assign, ids{1, Guest}},
		"in the last place": {State{Leader: 1, Replicas: ids{1, Guest}}, one, Surroundings{}, Wait, nil},
		"during a restart":  {State{Leader: 1, Replicas: ids{2, 1, Guest}}, withStopped, Surroundings{}, Wait, nil},
		"being replaced":    {State{Leader: 1, Replicas: ids{1, 2, Guest}}, withStopped, leaving, Wait, nil},
		"leading meanwhile": {State{Leader: Guest, Replicas: ids{1, 2, Guest}, ISR: ids{Guest, 1}}, withStopped, leaving, Elect, nil},
		"another return's": {State{Leader: Guest, Epoch: 3, Replicas: ids{Guest, 1}, ISR: ids{Guest}}, withStopped, Surroundings{},
			Wait, nil},
		"an added spare":    {withSpare, withStopped, Surroundings{Adding: ids{Spare}, IsCoordinators: true}, Cancel, nil},
		"a cancelled spare": {withSpare, withStopped, Surroundings{IsCoordinators: true}, Wait, nil},
		"a placed spare":    {withSpare, withStopped, Surroundings{}, Assign, ids{1, 2}},
	} {
		c.at.Brokers = func() []Broker { return c.brokers }
		p := Partition{State: c.state}
		if got := p.Leave(c.at); got.Action != c.want || !slices.Equal(got.Brokers, c.target) {
			t.Errorf("%s: the step is %+v, want action %d with %v", name, got, c.want, c.target)
		}
	}
}

// otherTopic is a new partition that Kafka has placed on the guest. Kafka's own brokers are 1 to 3.
type otherTopic struct {
	kafka kafkamodel.Registration
	guest Partition
	// unregistered is a stopped broker that Kafka accepts in no assignment, or 0.
	unregistered types.BrokerID
	rejections   int
}

func (o *otherTopic) brokers() (all []Broker) {
	for id := types.BrokerID(1); id <= 3; id++ {
		all = append(all, Broker{ID: id, IsStopped: slices.Contains(o.kafka.Fenced, id)})
	}
	return all
}

// round lets the running replicas fetch and the guest take a step. It reports whether there was one.
func (o *otherTopic) round() bool {
	k := o.kafka
	o.guest.Observe(State{Leader: k.Leader, Epoch: k.Epoch, Replicas: k.Replicas, ISR: k.ISR})
	for _, id := range Real(k.Replicas) {
		switch {
		case slices.Contains(k.Fenced, id):
			o.guest.Forget(id)
		case k.Leader == Guest:
			o.guest.Respond(Fetch{Request: replica.Request{LeaderEpoch: k.Epoch}, Broker: id, Connection: 1})
		case !slices.Contains(k.ISR, id):
			o.kafka, _ = k.AlterPartition(k.Leader, k.Epoch, append(slices.Clone(k.ISR), id))
			return true
		}
	}
	if !slices.Contains(k.Replicas, Guest) {
		return false
	}
	step := o.guest.Leave(Surroundings{Adding: k.Adding, Removing: k.Removing, Brokers: o.brokers})
	switch {
	case step.Action == Assign && slices.Contains(step.Brokers, o.unregistered):
		o.rejections++
		o.guest.Reject(step.Brokers)
	case step.Action == Assign:
		o.kafka = k.Reassign(step.Brokers)
	case step.Action == Cancel:
		o.kafka = k.Cancel()
	case step.Action == Elect:
		o.kafka = k.Elect(k.Replicas[0], false)
	case step.Action == SetISR:
		o.kafka, _ = k.AlterPartition(Guest, k.Epoch, step.Brokers)
	}
	return step.Action != Wait
}

// check takes rounds until nothing changes, and stops a broker before one of them.
func (o *otherTopic) check(stops types.BrokerID, before int) error {
	count, preferred := len(o.kafka.Replicas), o.kafka.Replicas[0]
	for round := 0; ; round++ {
		if round == before {
			o.kafka = o.kafka.Fence(stops)
		}
		if round > 20 {
			return fmt.Errorf("the guest keeps taking steps at %+v", o.kafka)
		}
		if !o.round() && round >= before {
			break
		}
	}
	k := o.kafka
	isRunning := func(id types.BrokerID) bool { return !slices.Contains(k.Fenced, id) }
	isReplaceable := count <= 3 || !slices.Contains(k.Replicas, o.unregistered)
	canLead := slices.ContainsFunc(Real(k.Replicas), isRunning) && isReplaceable
	switch {
	case len(k.Replicas)-len(k.Removing) != count:
		return fmt.Errorf("the replication factor has changed: %+v", k)
	case k.Leader == Guest && canLead:
		return fmt.Errorf("the guest stays the leader: %+v", k)
	case preferred != Guest && stops != preferred && k.Replicas[0] != preferred && isRunning(preferred):
		return fmt.Errorf("the preferred leader has changed: %+v", k)
	case o.rejections > 4:
		return fmt.Errorf("%d assignments were rejected", o.rejections)
	}
	return nil
}

// TestTheGuestLeavesEveryPlacement stops each broker at each moment, while broker 3 is running, stopped or unregistered.
func TestTheGuestLeavesEveryPlacement(t *testing.T) {
	for _, replicas := range []ids{
		{Guest}, {Guest, 1}, {1, Guest}, {Guest, 1, 2}, {1, Guest, 2}, {1, 2, Guest}, {Guest, 3, 1}, {3, Guest, 1},
		{Guest, 3, 1, 2}, {3, Guest, 1, 2}, {1, 2, 3, Guest},
	} {
		for third, start := range map[string]otherTopic{
			"running": {}, "stopped": {kafka: kafkamodel.Registration{Fenced: ids{3}}},
			"unregistered": {kafka: kafkamodel.Registration{Fenced: ids{3}}, unregistered: 3},
		} {
			isStopped := func(id types.BrokerID) bool { return slices.Contains(start.kafka.Fenced, id) }
			isr := slices.DeleteFunc(slices.Clone(replicas), isStopped)
			start.kafka.Replicas, start.kafka.ISR, start.kafka.Leader = replicas, isr, isr[0]
			for stops := types.BrokerID(1); stops <= 3; stops++ {
				for before := range 6 {
					o := start
					if err := o.check(stops, before); err != nil {
						t.Errorf("%v, broker 3 is %s, and %d stops before round %d: %v", replicas, third, stops, before, err)
					}
				}
			}
		}
	}
}
