package failback

import (
	"context"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/testkit/mirrortest"
)

// TestNoCopierBesideAPromotion is I-251: an alteration that connects elsewhere replaces the
// mirror's run, and the new one makes no copier for a partition whose promotion may have
// happened. It appended beyond the promoted end.
func TestNoCopierBesideAPromotion(t *testing.T) {
	n := mirrortest.HoldingNode{Node: mirrortest.NewNode(t, 1)}
	id := meta.PartitionID{Topic: mirrortest.TopicID}
	m := newTestFailback(t, host.Options{Node: n})
	r := m.copiersOf("m")
	m.promotions.Begin(id)
	r.Show(id)
	if r.Copier(id) != nil {
		t.Error("a copier goes on beside the promotion")
	}
	if out, change := m.abandonOne(t.Context(), r, host.LedPartition{ID: id}, peer.Request{Mirror: "m"}); change != nil || out.Reason != core.StaleRequest {
		t.Errorf("an abandon goes on beside the promotion: %+v", out)
	}
	m.promotions.Settle(id)
	r.Show(id)
	if r.Copier(id) == nil {
		t.Error("there is no copier once the outcome is known")
	}
}

// TestAnAbandonWaitsForAPromotion: while a promotion isn't known to have happened, or not,
// its copiers stay halted (I-141). A refused abandon had them go on, and what they
// appended lay beyond the promoted end, though clients had read it.
func TestAnAbandonWaitsForAPromotion(t *testing.T) {
	m := newTestFailback(t, host.Options{Node: mirrortest.NewNode(t, 1)})
	unlock, err := m.copiersOf("m").LockPromotion(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := m.abandonHere(ctx, peer.Request{Mirror: "m"}); err == nil {
		t.Error("it goes on beside the promotion")
	}
	unlock()
	if _, err := m.abandonHere(t.Context(), peer.Request{Mirror: "another"}); err != nil {
		t.Error(err)
	}
}

// TestACopierGoesOnAfterAPromotionThatCameToNothing: whoever ordered a failover, or an
// abandon, may be gone when it turns out that others wrote the record first. The copier that
// was halted for it stayed so, and the partition copied nothing any more.
func TestACopierGoesOnAfterAPromotionThatCameToNothing(t *testing.T) {
	n := mirrortest.HoldingNode{Node: mirrortest.NewNode(t, 1)}
	id := meta.PartitionID{Topic: mirrortest.TopicID}
	m := newTestFailback(t, host.Options{Node: n})
	r := m.copiersOf("m")
	r.Show(id)
	m.promotions.Begin(id)
	halted := r.Halt(id)
	if halted == nil || !halted.Halted() {
		t.Fatal("it copies on beside the promotion")
	}
	r.Show(id)
	if r.Copier(id) != halted {
		t.Error("what the halted copier knows of the source is lost to the promotion")
	}
	m.promotions.Settle(id)
	r.Show(id)
	if c := r.Copier(id); c == nil || c.Halted() {
		t.Errorf("the promotion came to nothing, and the partition's copier is %+v", c)
	}
	if out, change := m.abandonOne(t.Context(), r, host.LedPartition{ID: id, Partition: mirrortest.Unready{Node: &mirrortest.LeadingNode{}}}, peer.Request{Mirror: "m"}); change != nil || out.Reason == "" || m.promotions.IsUnsettled(id) {
		t.Errorf("refused, an abandon leaves %+v, unsettled %t", out, m.promotions.IsUnsettled(id))
	}
	func() {
		defer func() { _ = recover() }()
		_, _ = m.abandonOne(t.Context(), r, host.LedPartition{ID: id}, peer.Request{Mirror: "m"}) // it has no partition: a panic
	}()
	if m.promotions.IsUnsettled(id) {
		t.Error("a panic leaves the partition without a copier")
	}
}

// TestAnAbandonNamesItsStart: an order that names none is for the present start, and says so to
// the brokers: one that hears of it late took a later start back.
func TestAnAbandonNamesItsStart(t *testing.T) {
	n := &mirrortest.FarNode{Node: mirrortest.NewNode(t, 1), Answer: func(int) error { return nil }}
	keys := meta.KeysOf(mirrortest.ClusterID)
	n.Put(t, keys.Broker(2), meta.BrokerRecord{ID: 2, DirectoryID: "e", Incarnation: "j"}.Encode())
	n.Put(t, keys.Mirror("m"), meta.MirrorRecord{Name: "m", Want: meta.WantRunning, StartID: "s7", Bootstrap: []string{"h:1"}}.Encode())
	m := newTestFailback(t, host.Options{Node: n})
	for _, topics := range [][]string{nil, {"t"}} {
		n.Body = ""
		if _, err := m.Abandon(t.Context(), "m", topics); err == nil || !strings.Contains(n.Body, `"startId":"s7"`) {
			t.Errorf("of %v: asked %s, %v", topics, n.Body, err)
		}
	}
}
