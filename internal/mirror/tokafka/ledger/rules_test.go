package ledger

import (
	"fmt"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/fate"
	"tidemark/internal/core/types"
)

// cluster has the nodes 1 to 3, and the mirror m.
type cluster struct {
	t     *testing.T
	image *meta.Image
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, image: meta.Empty("c")}
	for id := types.BrokerID(1); id <= 3; id++ {
		c.apply(meta.Put(c.image.Keys().Node(id), meta.NodeRecord{ID: id}.Encode()))
	}
	c.beginReturn("first")
	return c
}

func (c *cluster) apply(op meta.Op) {
	next := c.image.Revision() + 1
	event := meta.Event{KV: meta.KV{Key: op.Key, Value: op.Value, CreateRevision: 1, ModRevision: next}, Kind: meta.EventPut}
	if op.Kind == meta.OpDelete {
		event.Kind = meta.EventDelete
	}
	c.image, _ = c.image.Apply(meta.Events{Revision: next, Events: []meta.Event{event}})
	for fault := range c.image.Faults() {
		c.t.Fatal(fault)
	}
}

func (c *cluster) beginReturn(id string) {
	record := meta.MirrorRecord{Name: "m", Want: meta.WantRunning, Return: &meta.Return{ID: id}}
	record.Return.Topics = []meta.ReturnTopic{{Name: "t"}}
	c.apply(meta.Put(c.image.Keys().Mirror("m"), record.Encode()))
}

func (c *cluster) commit(wanted fate.Changes) {
	for _, plan := range plansFor(c.image, wanted) {
		c.apply(plan.Then[0])
	}
}

// enter lets each node enter its vault, until none has anything to change.
func (c *cluster) enter(vaults map[types.BrokerID][]fate.Copy) {
	c.t.Helper()
	for range 4 {
		before := c.image
		for node, copies := range vaults {
			c.commit(fate.Enter(c.image, node, copies))
		}
		if c.image == before {
			return
		}
	}
	c.t.Fatal("the nodes keep changing the ledger")
}

func (c *cluster) want(want string) {
	c.t.Helper()
	got := ""
	for _, e := range entriesOf(c.image, "m") {
		got += fmt.Sprint(e.ID, ": ", e.Kind, " ", e.State, " ", e.Holders, ";")
	}
	if got != want {
		c.t.Errorf("the ledger has %q, want %q", got, want)
	}
}

func tail(id string, changes ...func(*meta.LedgerRecord)) fate.Copy {
	r := &meta.LedgerRecord{Mirror: "m", Kind: meta.LedgerTail, State: meta.LedgerOwed, Topic: "t", From: 1, To: 5, Return: "first"}
	for _, change := range changes {
		change(r)
	}
	return fate.Copy{ID: id, Record: r, Replayed: r.State == meta.LedgerDelivered}
}

func delivered(r *meta.LedgerRecord) { r.State = meta.LedgerDelivered }
func pending(r *meta.LedgerRecord)   { r.Pending = true }

type vaults = map[types.BrokerID][]fate.Copy

func TestAnEntryOutlivesItsCopiesUntilItIsWaived(t *testing.T) {
	c := newCluster(t)
	c.enter(vaults{1: {tail("e")}, 2: {tail("e", func(r *meta.LedgerRecord) { r.SavedAt = 7 })}, 3: nil})
	c.want("e: tail owed [1 2];")
	c.enter(vaults{1: nil})
	if len(fate.Waive(c.image, 3, "e")) > 0 {
		t.Error("a node without a copy gives up another node's")
	}
	c.enter(vaults{2: nil})
	c.want("e: tail owed [];")
	c.commit(fate.Waive(c.image, 3, "e"))
	c.want("")
}

func TestAPurgeWaivesAnEntryWithItsLastCopy(t *testing.T) {
	c := newCluster(t)
	c.enter(vaults{1: {tail("e")}, 2: {tail("e")}, 3: {tail("e")}})
	c.commit(fate.Waive(c.image, 1, "e"))
	c.want("e: tail owed [2 3];")
	c.apply(meta.Delete(c.image.Keys().Node(3)))
	c.commit(fate.Waive(c.image, 2, "e"))
	c.want("")
}

func TestAReplayCountsForAHolderThatMissedIt(t *testing.T) {
	c := newCluster(t)
	shorter := tail("short", func(r *meta.LedgerRecord) { r.To = 3 })
	c.enter(vaults{1: {tail("e")}, 2: {tail("e"), shorter}})
	c.enter(vaults{1: {tail("e", delivered)}})
	c.commit(fate.Waive(c.image, 1, "e"))
	c.enter(vaults{2: {tail("e"), shorter}})
	c.want("e: tail delivered [2];short: tail delivered [2];")
	c.beginReturn("second")
	c.enter(vaults{2: {{ID: "e"}, {ID: "short"}}})
	c.want("")
}

func TestALaterReturnForgetsOnlyWhatKafkaStillHas(t *testing.T) {
	c := newCluster(t)
	skipped := tail("skipped", func(r *meta.LedgerRecord) { r.Kind = meta.LedgerKept })
	output := tail("output", func(r *meta.LedgerRecord) { r.Replay.Scope = meta.ReplayNone })
	c.enter(vaults{1: {tail("aborted", pending), tail("carried"), tail("owed"), output, skipped}, 2: {{ID: "carried"}}})
	c.beginReturn("second")
	carried := tail("carried", func(r *meta.LedgerRecord) { r.Return = "second" })
	later := vaults{1: {{ID: "aborted"}, carried, {ID: "owed"}, {ID: "output"}, {ID: "skipped"}}, 2: {{ID: "carried"}}}
	c.enter(later)
	c.want("carried: tail owed [1 2];output: leftover owed [1];owed: leftover owed [1];skipped: skipped owed [1];")
	later[1][2].Replayed, later[1][4].Replayed = true, true
	c.enter(later)
	c.want("carried: tail owed [1 2];output: leftover owed [1];skipped: skipped owed [1];")
	later[1][4].HasReachedGroups = true
	c.enter(later)
	c.want("carried: tail owed [1 2];output: leftover owed [1];")
}

func TestAnAbortedReturnsTailStaysOwedIfTheNextLeavesOutItsTopic(t *testing.T) {
	c := newCluster(t)
	c.enter(vaults{1: {tail("e", pending, func(r *meta.LedgerRecord) { r.Topic = "other" })}})
	c.beginReturn("second")
	c.enter(vaults{1: {{ID: "e"}}})
	c.want("e: leftover owed [1];")
}

func TestAReplayForGroupsClosesTheShorterCopiesOfItsReturn(t *testing.T) {
	c := newCluster(t)
	skipped := func(r *meta.LedgerRecord) { r.Kind = meta.LedgerKept }
	short := func(r *meta.LedgerRecord) { r.To = 3 }
	earlier := tail("earlier", skipped, short, func(r *meta.LedgerRecord) { r.Return = "earlier" })
	c.enter(vaults{1: {tail("e", skipped, delivered), earlier, tail("short", skipped, short)}})
	c.beginReturn("second")
	c.enter(vaults{1: {{ID: "e"}, {ID: "earlier"}, {ID: "short"}}})
	c.want("earlier: skipped owed [1];")
}
