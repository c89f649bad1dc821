package elections

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

var (
	orders  = types.TopicPartition{Topic: "orders"}
	errLost = errors.New("the response was lost")
)

type rejections = map[types.TopicPartition]error

// controller has one partition, and changes it as Kafka's controllers do.
type controller struct {
	t *testing.T
	source.Leadership
	hasZooKeeper, isReassigning bool
	// stale is how many Metadata responses still show the state before the last change.
	lag, stale int
	before     source.Leadership
	// fails decides whether a request ends before its next step.
	fails    func() bool
	requests int
	elector  Elector
}

func newController(t *testing.T, replicas ...types.BrokerID) *controller {
	at := source.Leadership{Leader: replicas[0], Replicas: replicas, InSync: replicas}
	return &controller{t: t, Leadership: at, fails: func() bool { return false }}
}

func (c *controller) Leaderships(context.Context, []string) (leaderships, types.BrokerID, error) {
	if c.stale > 0 {
		c.stale--
		return leaderships{orders: c.before}, 1, nil
	}
	return leaderships{orders: c.Leadership}, 1, nil
}

func (c *controller) Reassigning(context.Context, types.BrokerID) (map[types.TopicPartition]bool, error) {
	return map[types.TopicPartition]bool{orders: c.isReassigning}, nil
}

func (c *controller) ChangeLeaders(_ context.Context, _ types.BrokerID, changes []source.LeaderChange) (rejections, error) {
	c.requests++
	c.before = c.Leadership
	if order := changes[0].Order; order != nil {
		if !haveSameBrokers(order, c.Replicas) {
			c.t.Errorf("the replicas move from %v to %v", c.Replicas, order)
		}
		c.Replicas = order
		if c.hasZooKeeper {
			c.Epoch++
		}
	}
	if c.fails() {
		return nil, errLost
	}
	if first := c.Replicas[0]; changes[0].Elect && c.Leader != first && slices.Contains(c.InSync, first) {
		c.Leader = first
		c.Epoch++
	}
	if c.fails() {
		return nil, errLost
	}
	c.stale = c.lag
	return nil, nil
}

func (c *controller) Bounds(context.Context, types.BrokerID, []types.TopicPartition) map[types.TopicPartition]*source.Bounds {
	return nil
}

func untilDone(t *testing.T, call func() (Outcome, error)) {
	t.Helper()
	outcome, err := call()
	for errors.Is(err, errLost) {
		outcome, err = call()
	}
	if err != nil || outcome.needsCaller() || outcome.IsUnfinished {
		t.Fatalf("%+v, %v", outcome, err)
	}
}

func TestEpochsReachTheirGoalsThroughInterruptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for seed := range uint64(2000) {
			random := rand.New(rand.NewPCG(seed, 0))
			stored := []types.BrokerID{3, 1, 4, 2}[:2+random.IntN(3)]
			c := newController(t, stored...)
			c.hasZooKeeper = random.IntN(2) == 0
			c.lag = random.IntN(3)
			c.fails = func() bool { return random.IntN(8) == 0 }
			if len(stored) > 2 && random.IntN(2) == 0 {
				down := random.IntN(len(stored))
				c.InSync = slices.Delete(slices.Clone(stored), down, down+1)
			}
			c.Leader = c.InSync[random.IntN(len(c.InSync))]
			goals := []Goal{{TopicPartition: orders, Epoch: types.LeaderEpoch(random.IntN(20)), Order: stored}}
			untilDone(t, func() (Outcome, error) { return c.elector.Approach(t.Context(), c, goals, time.Hour) })
			if missing := goals[0].Epoch - c.Epoch; missing < 0 || missing > 1 {
				t.Fatalf("seed %d: the approach of epoch %d ends at %+v", seed, goals[0].Epoch, c.Leadership)
			}
			if c.requests > 0 && c.Leader != c.Replicas[0] {
				t.Fatalf("seed %d: Kafka's leader balancing would raise the epoch of %+v", seed, c.Leadership)
			}
			goals[0].Epoch = []types.LeaderEpoch{0, c.Epoch + 2}[random.IntN(2)]
			untilDone(t, func() (Outcome, error) { return c.elector.Finish(t.Context(), c, goals) })
			lacksPreferred := slices.Contains(c.InSync, stored[0]) && c.Leader != stored[0]
			if c.Epoch < goals[0].Epoch || !slices.Equal(c.Replicas, stored) || lacksPreferred {
				t.Fatalf("seed %d: the goal %+v ends at %+v", seed, goals[0], c.Leadership)
			}
		}
	})
}

func TestThreeReplicasFinishInTwoRounds(t *testing.T) {
	for _, epoch := range []types.LeaderEpoch{0, 2, 3, 16} {
		c := newController(t, 1, 2, 3)
		goals := []Goal{{TopicPartition: orders, Epoch: epoch, Order: c.Replicas}}
		untilDone(t, func() (Outcome, error) { return c.elector.Approach(t.Context(), c, goals, time.Hour) })
		if c.Leader != c.Replicas[0] {
			t.Errorf("Kafka's leader balancing would change %+v", c.Leadership)
		}
		goals[0].Epoch += 2
		if outcome, err := c.elector.Finish(t.Context(), c, goals); outcome.Rounds != 2 || err != nil {
			t.Errorf("from epoch %d: %+v, %v", epoch, outcome, err)
		}
	}
}

func TestPartitionsThatAreLeftAlone(t *testing.T) {
	for name, test := range map[string]struct {
		change   func(*controller, *Goal)
		obstacle Obstacle
	}{
		"no stored order":     {change: func(_ *controller, g *Goal) { g.Order = nil }},
		"other replicas":      {change: func(c *controller, _ *Goal) { c.Replicas = []types.BrokerID{1, 3} }},
		"a reassignment":      {func(c *controller, _ *Goal) { c.isReassigning = true }, Reassigning},
		"a recreated topic":   {func(c *controller, _ *Goal) { c.TopicID = types.TopicID{1} }, Missing},
		"one in-sync replica": {func(c *controller, _ *Goal) { c.InSync = c.InSync[:1] }, OneInSync},
		"no leader":           {func(c *controller, _ *Goal) { c.Leader = types.NoBroker }, OneInSync},
		"replicas in transit": {func(c *controller, _ *Goal) {
			c.Replicas = []types.BrokerID{3, 1, 2}
			c.isReassigning = true
		}, Reassigning},
	} {
		c := newController(t, 1, 2)
		goal := Goal{TopicPartition: orders, Epoch: 5, Order: c.Replicas}
		test.change(c, &goal)
		outcome, err := c.elector.Approach(t.Context(), c, []Goal{goal}, time.Hour)
		isReported := len(outcome.Obstacles[test.obstacle]) == 1 && len(outcome.Unstored) == 0
		if test.obstacle == "" {
			isReported = slices.Equal(outcome.Unstored[orders], c.Replicas)
		}
		if err != nil || c.requests > 0 || !isReported {
			t.Errorf("%s: %d requests, %+v, %v", name, c.requests, outcome, err)
		}
	}
}

func TestAnApproachStopsAtItsTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newController(t, 1, 2)
		c.lag = 1
		goals := []Goal{{TopicPartition: orders, Epoch: 1000, Order: c.Replicas}}
		outcome, err := c.elector.Approach(t.Context(), c, goals, time.Second)
		if err != nil || !outcome.IsUnfinished || c.Epoch == 0 || c.Epoch == 1000 {
			t.Errorf("epoch %d, %+v, %v", c.Epoch, outcome, err)
		}
	})
}

func TestZooKeeperFinishesInOneRound(t *testing.T) {
	c := newController(t, 1, 2, 3)
	c.hasZooKeeper = true
	goals := []Goal{{TopicPartition: orders, Epoch: 16, Order: c.Replicas}}
	untilDone(t, func() (Outcome, error) { return c.elector.Approach(t.Context(), c, goals, time.Hour) })
	if outcome, err := c.elector.Reach(t.Context(), c, goals); outcome.Rounds != 0 || err != nil {
		t.Errorf("the pause needs elections: %+v, %v", outcome, err)
	}
	goals[0].Epoch += 2
	if outcome, err := c.elector.Finish(t.Context(), c, goals); outcome.Rounds != 1 || c.Epoch != 18 || err != nil {
		t.Errorf("epoch %d: %+v, %v", c.Epoch, outcome, err)
	}
}

// slowCluster reorders one partition at a time, and rejects that for partition 0.
type slowCluster struct {
	partitions     map[types.TopicPartition]*controller
	longestRequest time.Duration
	changed        []int32
	// The new leaders serve from servesAt on, and isOutrun is set if a request has come before that.
	servesAt time.Time
	isOutrun bool
}

const reorderTime = 20 * time.Millisecond

func (k *slowCluster) Leaderships(context.Context, []string) (leaderships, types.BrokerID, error) {
	all := leaderships{}
	for tp, c := range k.partitions {
		all[tp] = c.Leadership
	}
	return all, 1, nil
}

func (k *slowCluster) Reassigning(context.Context, types.BrokerID) (map[types.TopicPartition]bool, error) {
	return nil, nil
}

func (k *slowCluster) ChangeLeaders(ctx context.Context, id types.BrokerID, changes []source.LeaderChange) (rejections, error) {
	took := time.Duration(len(changes)) * reorderTime
	k.isOutrun = k.isOutrun || time.Now().Before(k.servesAt)
	time.Sleep(took)
	k.servesAt = time.Now().Add(time.Second)
	k.longestRequest = max(k.longestRequest, took)
	rejected := rejections{}
	for i, c := range changes {
		k.changed = append(k.changed, c.Partition)
		if c.Partition == 0 {
			rejected[c.TopicPartition] = errors.New("a broker is cordoned")
		} else if _, err := k.partitions[c.TopicPartition].ChangeLeaders(ctx, id, changes[i:]); err != nil {
			return nil, err
		}
	}
	return rejected, nil
}

func (k *slowCluster) Bounds(_ context.Context, _ types.BrokerID, led []types.TopicPartition) map[types.TopicPartition]*source.Bounds {
	if time.Now().Before(k.servesAt) {
		return map[types.TopicPartition]*source.Bounds{led[0]: {Err: source.Rejection("ListOffsets", errcode.NotLeaderOrFollower, nil)}}
	}
	return nil
}

func TestASlowControllerGetsShortRequestsAndIsMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 1200
		kafka := &slowCluster{partitions: map[types.TopicPartition]*controller{}}
		var goals []Goal
		for n := range int32(partitions) {
			tp, c := types.TopicPartition{Topic: "orders", Partition: n}, newController(t, 1, 2, 3)
			c.hasZooKeeper, kafka.partitions[tp] = true, c
			goals = append(goals, Goal{TopicPartition: tp, Epoch: 2, Order: c.Replicas})
		}
		var e Elector
		outcome, err := e.Approach(t.Context(), kafka, goals, time.Hour)
		if err != nil || len(outcome.Rejected) != 1 || kafka.longestRequest > requestTime {
			t.Fatalf("%v, with the rejections %v and a request of %s", err, outcome.Rejected, kafka.longestRequest)
		}
		for _, g := range goals[1:] {
			if outcome.Epochs[g.TopicPartition] != g.Epoch {
				t.Fatalf("%s has epoch %d", g.TopicPartition, outcome.Epochs[g.TopicPartition])
			}
		}
		if got := e.Estimate(slices.Repeat([]types.LeaderEpoch{2}, partitions)); got != partitions*reorderTime {
			t.Errorf("another round is estimated at %s", got)
		}
	})
}

func TestTheLastElectionsTakeTurnsAndWaitForTheBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 4 * fewestChanges
		kafka := &slowCluster{partitions: map[types.TopicPartition]*controller{}}
		var goals []Goal
		for n := range int32(partitions) {
			tp, c := types.TopicPartition{Topic: "orders", Partition: n + 1}, newController(t, 1, 2, 3)
			kafka.partitions[tp], goals = c, append(goals, Goal{TopicPartition: tp, Epoch: 2, Order: c.Replicas})
		}
		untilDone(t, func() (Outcome, error) { return new(Elector).Finish(t.Context(), kafka, goals) })
		first := slices.Compact(slices.Sorted(slices.Values(kafka.changed[:partitions])))
		if len(first) != partitions || len(kafka.changed) != 2*partitions {
			t.Errorf("the elections are those of %v", kafka.changed)
		}
		if kafka.isOutrun {
			t.Error("a round has begun before the leaders of the last one were serving")
		}
	})
}
