package host_test

import (
	"errors"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/metastore"
	"tidemark/internal/mirror/host"
	"tidemark/internal/testkit/mirrortest"
)

func TestWriterCommitsTogether(t *testing.T) {
	n := mirrortest.NewNode(t, 3)
	commits := 0
	n.After = func(meta.Plan) error { commits++; return nil }
	got := n.Write(t, n.Paused(t, 0), n.Paused(t, 1), n.Paused(t, 2))
	if commits != 1 || !got[0] || !got[1] || !got[2] || n.State(1) != meta.MirrorPaused {
		t.Errorf("%d commits, applied %v, state %s", commits, got, n.State(1))
	}
}

func TestWriterAnswersALateChangeAlone(t *testing.T) {
	n := mirrortest.NewNode(t, 3)
	late, early := n.Paused(t, 1), n.Paused(t, 1)
	if got := n.Write(t, early); !got[0] {
		t.Fatalf("applied %v", got)
	}
	late.Record.LeaderEpoch++
	if got := n.Write(t, n.Paused(t, 0), late, n.Paused(t, 2)); !got[0] || got[1] || !got[2] {
		t.Errorf("applied %v, want all but the late one", got)
	}
}

func TestWriterSplitsARefusedTransaction(t *testing.T) {
	n := mirrortest.NewNode(t, 3)
	changes := []*host.Awaited{n.Paused(t, 0), n.Paused(t, 1), n.Paused(t, 2)}
	first, commits := true, 0
	n.After = func(meta.Plan) error { commits++; return nil }
	n.Refuse = func(meta.Plan) error {
		if !first {
			return nil
		}
		first = false
		if _, err := n.Apply(meta.Plan{Why: "another writer", Then: []meta.Op{meta.Put(meta.KeysOf(mirrortest.ClusterID).Partition(mirrortest.TopicID, 1), otherRecord(t, n, 1))}}); err != nil {
			t.Error(err)
		}
		return metastore.ErrRefused
	}
	if got := n.Write(t, changes...); !got[0] || got[1] || !got[2] || commits != 1 {
		t.Errorf("applied %v in %d transactions, want all but the second in one", got, commits)
	}
}

// other is a record that somebody else writes.
func otherRecord(t *testing.T, n *mirrortest.Node, partition int32) []byte {
	t.Helper()
	rec, _ := n.Image().Partition(mirrortest.TopicID, partition)
	next := rec.Clone()
	next.LeaderEpoch += 5
	return next.Encode()
}

func TestWriterResolvesAnUnknownOutcome(t *testing.T) {
	n := mirrortest.NewNode(t, 1)
	n.After = func(meta.Plan) error { return errors.New("the answer was lost") }
	if got := n.Write(t, n.Paused(t, 0)); !got[0] || n.State(0) != meta.MirrorPaused {
		t.Errorf("a change that happened counts as not applied")
	}
	n = mirrortest.NewNode(t, 1)
	tries := 0
	n.Refuse = func(meta.Plan) error {
		if tries++; tries < 3 {
			return metastore.ErrUnavailable
		}
		return nil
	}
	if got := n.Write(t, n.Paused(t, 0)); !got[0] || tries != 3 {
		t.Errorf("applied %v after %d tries", got, tries)
	}
}

// A record that breaks an invariant is refused by itself: the others of its
// transaction are written, and the node lives.
func TestWriterLeavesOutWhatMayNotBeWritten(t *testing.T) {
	n := mirrortest.NewNode(t, 2)
	wrong := n.Paused(t, 0)
	wrong.Record.LeaderEpoch = -1
	if got := n.Write(t, wrong, n.Paused(t, 1)); got[0] || !got[1] || n.State(1) != meta.MirrorPaused {
		t.Errorf("applied %v, state %s", got, n.State(1))
	}
}

// laggingNode is a paper node whose image stands still.
type laggingNode struct {
	*mirrortest.Node
	shown func() *meta.Image // nil: the newest
}

func (n *laggingNode) Image() *meta.Image {
	if n.shown != nil {
		return n.shown()
	}
	return n.Node.Image()
}

// TestARefusedRepetitionDecidesNothing: an attempt of unknown outcome had happened, and its
// repetition is refused for that. While the image stood still this was taken for the outcome,
// and what waits for it went on as if nothing had been written (R8).
func TestARefusedRepetitionDecidesNothing(t *testing.T) {
	for _, together := range []bool{false, true} {
		n := &laggingNode{Node: mirrortest.NewNode(t, 2)}
		changes := []*host.Awaited{n.Paused(t, 0)}
		if together {
			changes = append(changes, n.Paused(t, 1))
		}
		before, looks := n.Node.Image(), 0
		n.shown = func() *meta.Image {
			if looks++; looks < 12 {
				return before
			}
			return n.Node.Image()
		}
		n.After = func(meta.Plan) error { return metastore.ErrUnknownOutcome }
		m := mirrortest.NewEnv(t, host.Options{Node: n})
		if _, err := m.WriteAll(t.Context(), changes); err != nil {
			t.Fatal(err)
		}
		for i, c := range changes {
			if !c.Applied {
				t.Errorf("together %t: change %d of %d was written and counts as refused", together, i, len(changes))
			}
		}
	}
}

// TestARefusedRepetitionThatCanNeverHappen ends: the mirror's record, which the change was
// decided on too, is another one.
func TestARefusedRepetitionThatCanNeverHappen(t *testing.T) {
	n := mirrortest.NewNode(t, 1)
	key := meta.KeysOf(mirrortest.ClusterID).Mirror("m")
	rec := meta.MirrorRecord{Name: "m", Want: meta.WantRunning, StartID: "s", Bootstrap: []string{"h:1"}}
	n.Put(t, key, rec.Encode())
	c := n.Paused(t, 0)
	e, _ := n.Image().Mirror("m")
	c.Beside = []meta.Compare{meta.ModRevisionIs(key, e.ModRevision)}
	n.Refuse = func(meta.Plan) error {
		n.Refuse = nil
		rec.Want = meta.WantStopped
		if _, err := n.Apply(meta.Plan{Why: "fail over", Then: []meta.Op{meta.Put(key, rec.Encode())}}); err != nil {
			t.Error(err)
		}
		return metastore.ErrUnknownOutcome
	}
	if got := n.Write(t, c); got[0] {
		t.Error("applied")
	}
}
