package failover

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/testkit/mirrortest"
)

// TestAnEndedRunFinishesNoFailover: what can't be promoted is shown again, which asks for
// the failover's end once more. Once the run ends nothing of it is tried, so that the node can stop.
func TestAnEndedRunFinishesNoFailover(t *testing.T) {
	ctx, end := context.WithCancel(t.Context())
	end()
	for range 50 { // an ended context doesn't win each race
		n := &mirrortest.LeadingNode{Node: mirrortest.NewNode(t, 1)}
		n.Put(t, meta.KeysOf(mirrortest.ClusterID).Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
		r := newTestFailover(t, host.Options{Node: n, Context: ctx}).promoterOf("m")
		r.link.SetRecord(&meta.MirrorRecord{Name: "m", Want: meta.WantStopped})
		r.FinishFailover(ctx)
		if n.Tries > 0 {
			t.Fatalf("%d promotions were tried after the run had ended", n.Tries)
		}
	}
}

// TestAFailoverThatCantEndSaysWhy: once in the log for each reason, and in the status, with the
// partitions' own words.
func TestAFailoverThatCantEndSaysWhy(t *testing.T) {
	ctx, end := context.WithCancel(t.Context())
	defer end()
	n := &mirrortest.LeadingNode{Node: mirrortest.NewNode(t, 1)}
	n.Put(t, meta.KeysOf(mirrortest.ClusterID).Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
	var text bytes.Buffer
	r := newTestFailover(t, host.Options{Node: n, Context: ctx, Logger: slog.New(slog.NewTextHandler(&text, nil))}).promoterOf("m")
	rec := &meta.MirrorRecord{Name: "m", Want: meta.WantStopped}
	r.link.SetRecord(rec)
	n.Tried = func(tries int) {
		if tries == 3 { // the rounds before it have told what there is
			end()
		}
	}
	r.FinishFailover(ctx)
	if lines := strings.Count(text.String(), "\n"); lines != 1 || !strings.Contains(text.String(), "t-0: it owes a cut") {
		t.Errorf("it logs:\n%s", text.String())
	}
	if why, _ := r.link.Health.Last(host.SyncFailover); why != "t-0: it owes a cut" {
		t.Errorf("its health: %q", why)
	}
	if got := unfinished(map[types.TopicPartition]string{{Topic: "b"}: "x", {Topic: "a", Partition: 1}: "y", {Topic: "a"}: "z", {Topic: "c"}: "w", {Topic: "d"}: "w"}, errors.New("no time")).Error(); got != "no time; a-0: z; a-1: y; b-0: x; and 2 more partitions" {
		t.Errorf("of many: %q", got)
	}
}
