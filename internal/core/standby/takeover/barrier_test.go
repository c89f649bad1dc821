package takeover

import (
	"testing"

	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
)

func leading(goal Goal) *Partition {
	p := &Partition{Order: Order{Goal: goal, Cut: 10, End: 17, Epoch: 5, Final: 12}}
	if goal != Take {
		p.Order.Proof = Proof{Replicas: []types.BrokerID{1, 2}, BrokerEpochs: []types.BrokerEpoch{1, 1}, Epoch: 5}
	}
	p.Observe(State{Leader: Guest, Epoch: 5, Replicas: []types.BrokerID{Guest, 1, 2}, ISR: []types.BrokerID{Guest}})
	p.Confirm(5, []types.BrokerID{Guest})
	return p
}

func (p *Partition) fetchAt(broker types.BrokerID, starts uint64, offset types.Offset) Verdict {
	verdict, _ := p.Respond(Fetch{
		Broker: broker, BrokerEpoch: types.BrokerEpoch(starts), Connection: starts,
		Request: replica.Request{Offset: offset, LeaderEpoch: 5},
	})
	return verdict
}

func TestATailThatComesBackIsTruncatedAgain(t *testing.T) {
	p := leading(Feed)
	for i, c := range []struct {
		starts uint64
		offset types.Offset
		want   Verdict
	}{
		{1, 10, Serve}, {1, 17, Serve}, {2, 17, Truncate}, {2, 17, Truncate}, {2, 10, Serve}, {2, 17, Serve}, {3, 18, Serve},
		{4, 13, Truncate}, {4, 10, Serve}, {4, 13, Serve}, // a part of the tail
	} {
		p.fetchAt(2, 1, 30)
		if got := p.fetchAt(1, c.starts, c.offset); got != c.want || got == Truncate && p.Copied() != 10 {
			t.Errorf("fetch %d: verdict %d, want %d; %d is copied", i, got, c.want, p.Copied())
		}
	}
}

func TestATailThatComesBackBeforeTheOrderToFeedIsTruncatedAgain(t *testing.T) {
	p := leading(Take)
	for _, offset := range []types.Offset{17, 17, 10} {
		p.fetchAt(1, 1, offset)
		p.fetchAt(2, 1, offset)
	}
	proof := p.Proof()
	p.Forget(2)
	p.fetchAt(1, 2, 17)
	p.Order.Goal, p.Order.Proof = Feed, proof
	if got := p.fetchAt(1, 2, 17); got != Truncate || !proof.Exists() {
		t.Errorf("verdict %d with the proof %+v", got, proof)
	}
}

func TestANewGuestTruncatesOnlyTheReplicasThatHaveRestartedSinceTheProof(t *testing.T) {
	p := leading(Feed)
	if running, restarted := p.fetchAt(1, 1, 17), p.fetchAt(2, 2, 17); running != Serve || restarted != Truncate {
		t.Errorf("the verdicts are %d and %d", running, restarted)
	}
}

func TestATailThatComesBackDuringTheHandBackGetsNoRecords(t *testing.T) {
	for final, want := range map[types.Offset]Verdict{30: Truncate, 17: Serve} {
		p := leading(HandBack)
		p.Order.Final = final
		if got := p.fetchAt(1, 2, 17); got != want {
			t.Errorf("with the final end %d, the verdict is %d, want %d", final, got, want)
		}
	}
}

func TestOnlyAReplicaAtTheFinalEndGetsThePartitionBack(t *testing.T) {
	p := leading(HandBack)
	p.fetchAt(1, 1, 17)
	p.fetchAt(2, 1, 12)
	if step := p.Next(); step.Action != SetISR || len(step.Brokers) != 2 || step.Brokers[1] != 2 {
		t.Errorf("got %+v", step)
	}
}

func TestTheGuestKeepsAPartitionWhoseOrderHasLapsed(t *testing.T) {
	p := leading(Take)
	p.fetchAt(1, 1, 17)
	p.fetchAt(2, 1, 17)
	if step := p.Resign(); step.Action != Wait {
		t.Errorf("got %+v", step)
	}
}

func TestAnAbsentReplicaIsNamedAndTheOthersAreServed(t *testing.T) {
	p := leading(Feed)
	if verdict, step := p.fetchAt(1, 1, 10), p.Next(); verdict != Serve || step.Obstacle != absence(2) {
		t.Errorf("got %d and %+v", verdict, step)
	}
}

func TestALogStartThatComesBackIsTruncatedAgain(t *testing.T) {
	p := leading(Feed)
	p.Order.OldStart = 14
	for i, c := range []struct {
		starts        uint64
		start, offset types.Offset
		want          Verdict
	}{
		{1, 10, 30, Serve}, {1, 14, 30, Serve}, {2, 14, 30, Truncate}, {2, 14, 30, Truncate}, {2, 10, 10, Serve},
		{3, 15, 30, Serve}, {4, 18, 30, Serve}, // retention has raised these
	} {
		got, _ := p.Respond(Fetch{
			Broker: 1, BrokerEpoch: types.BrokerEpoch(c.starts), Connection: c.starts, LogStart: c.start,
			Request: replica.Request{Offset: c.offset, LeaderEpoch: 5},
		})
		if got != c.want {
			t.Errorf("fetch %d: verdict %d, want %d", i, got, c.want)
		}
	}
}

func TestNoLogStartIsLoweredBeforeThePlanHasIt(t *testing.T) {
	p := leading(Take)
	fetch := func(broker types.BrokerID, start types.Offset) Verdict {
		verdict, _ := p.Respond(Fetch{
			Broker: broker, BrokerEpoch: 1, Connection: 1, LogStart: start, Request: replica.Request{Offset: 17, LeaderEpoch: 5},
		})
		return verdict
	}
	fetch(1, 14)
	if verdict, step := fetch(2, 12), p.Next(); verdict != Hold || step.Obstacle.LogStart != 14 {
		t.Errorf("got %d and %+v", verdict, step)
	}
	p.Order.OldStart = 14
	if verdict := fetch(1, 14); verdict != Truncate {
		t.Errorf("once it is stored, the verdict is %d", verdict)
	}
}
