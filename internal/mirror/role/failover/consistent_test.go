package failover

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/mirrortest"
)

// TestAConsistentFailoverNeedsPartitions: of a running mirror that has made nothing yet, it
// would take at the log ends what is made while the order is under way.
func TestAConsistentFailoverNeedsPartitions(t *testing.T) {
	m := newTestFailover(t, mirrortest.WithCut(t, 0, meta.WantRunning, nil))
	_, err := m.FailoverConsistent(t.Context(), "m", nil, "")
	if !errors.Is(err, status.ErrState) || !strings.Contains(err.Error(), "no partitions to find") {
		t.Error(err)
	}
}

// TestACutSpeaksOfEveryPartition: one that was made since the cut was found is half of
// what transactions wrote into it, and so refuses the order.
func TestACutSpeaksOfEveryPartition(t *testing.T) {
	m := newTestFailover(t, mirrortest.WithCut(t, 2, meta.WantRunning, nil))
	c := &consistent{id: "c", facts: []core.TxnFacts{{TopicPartition: types.TopicPartition{Topic: "t"}}}, cuts: []types.Offset{0}}
	if err := m.writeCut(t.Context(), "m", nil, "s", c); !errors.Is(err, status.ErrState) || !strings.Contains(err.Error(), "t-1") {
		t.Error(err)
	}
	if e, _ := m.env.Node.Image().Mirror("m"); e.Record.Cut != nil || e.Record.Want != meta.WantRunning {
		t.Errorf("it was ordered: %+v", e.Record)
	}
}

// TestACutUnderWayStays: what is left of a consistent failover is promoted at its cut. A
// second order that found another one for the rest alone left transactions half there.
func TestACutUnderWayStays(t *testing.T) {
	m := newTestFailover(t, mirrortest.WithCut(t, 2, meta.WantStopped, mirrortest.CutAt(3, 4)))
	c, err := m.underWay("m", nil)
	if err != nil || c == nil || c.id != "c" || !slices.Equal(c.cuts, []types.Offset{3, 4}) {
		t.Fatalf("%+v, %v", c, err)
	}
	if c, err = m.orderCut(t.Context(), "m", status.FailoverOrder{Plan: "c"}, "s"); err != nil || c.id != "c" {
		t.Errorf("%+v, %v", c, err)
	}
	if _, err = m.orderCut(t.Context(), "m", status.FailoverOrder{Plan: "another"}, "s"); !errors.Is(err, status.ErrPlan) {
		t.Errorf("another plan: %v", err)
	}

	m = newTestFailover(t, mirrortest.WithCut(t, 2, meta.WantStopped, mirrortest.CutAt(3)))
	if _, err = m.underWay("m", nil); !errors.Is(err, status.ErrState) || !strings.Contains(err.Error(), "t-1") {
		t.Errorf("a partition that the cut doesn't speak of: %v", err)
	}
	m = newTestFailover(t, mirrortest.WithCut(t, 2, meta.WantRunning, &meta.ConsistentCut{ID: "c", StartID: "earlier", Offsets: mirrortest.CutAt(3, 4).Offsets}))
	if c, err = m.underWay("m", nil); c != nil || err != nil {
		t.Errorf("of an earlier start: %+v, %v", c, err)
	}
}

// TestPromotedAtTheCutOrNotAtAll: who carries a consistent failover out takes nothing at its
// log end that the cut doesn't speak of.
func TestPromotedAtTheCutOrNotAtAll(t *testing.T) {
	cut := mirrortest.CutAt(3)
	cut.Compacted = map[string][]int32{mirrortest.TopicID.String(): {0}}
	r := newTestFailover(t, mirrortest.WithCut(t, 2, meta.WantStopped, cut)).promoterOf("m")
	rec := &meta.PartitionRecord{Mirror: core.NewMirrored("m", "s")}
	var req core.PromoteRequest
	if err := r.atCut(&req, rec, meta.PartitionID{Topic: mirrortest.TopicID}); err != nil || req.At == nil || *req.At != 3 || !req.Compacted {
		t.Errorf("%+v, %v", req, err)
	}
	var refusal *core.Refusal
	req = core.PromoteRequest{}
	if err := r.atCut(&req, rec, meta.PartitionID{Topic: mirrortest.TopicID, Number: 1}); !errors.As(err, &refusal) || refusal.Reason != core.NotInCut {
		t.Errorf("made since: %v", err)
	}
	r = newTestFailover(t, mirrortest.WithCut(t, 2, meta.WantStopped, nil)).promoterOf("m")
	if err := r.atCut(&req, rec, meta.PartitionID{Topic: mirrortest.TopicID, Number: 1}); err != nil || req.At != nil {
		t.Errorf("a plain failover: %+v, %v", req, err)
	}
}

// TestACutBelowCompactionNeedsItsPlan: keys would be left without the values that they had
// at the cut (docs/internals/adr/0027), so that the operator must have seen it.
func TestACutBelowCompactionNeedsItsPlan(t *testing.T) {
	c := &consistent{id: "c", cuts: []types.Offset{7, 10}, facts: []core.TxnFacts{
		{TopicPartition: types.TopicPartition{Topic: "t"}, End: 10, Cleaned: 8},
		{TopicPartition: types.TopicPartition{Topic: "t", Partition: 1}, End: 10, Cleaned: 10},
	}}
	if err := c.mayBegin("m", ""); !errors.Is(err, status.ErrPlan) || !strings.Contains(err.Error(), string(core.CutBelowCompaction)) || !strings.Contains(err.Error(), "t-0") {
		t.Errorf("without a plan: %v", err)
	}
	if err := c.mayBegin("m", "c"); err != nil {
		t.Errorf("with its plan: %v", err)
	}
	m := newTestFailover(t, mirrortest.WithCut(t, 2, meta.WantRunning, nil))
	if err := m.writeCut(t.Context(), "m", nil, "s", c); err != nil {
		t.Fatal(err)
	}
	e, _ := m.env.Node.Image().Mirror("m")
	if got := e.Record.Cut.Compacted[mirrortest.TopicID.String()]; !slices.Equal(got, []int32{0}) {
		t.Errorf("the record says %v", got)
	}
	c.facts[0].Cleaned = 7
	if err := c.mayBegin("m", ""); err != nil {
		t.Errorf("at the cut: %v", err)
	}
}
