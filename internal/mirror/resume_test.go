package mirror

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/testkit/mirrortest"
)

// holder is a paper node that holds its partitions.
type holder struct{ *mirrortest.Node }

type heldOnPaper struct {
	host.Partition
	name types.TopicPartition
}

func (heldOnPaper) Shard() int { return 0 }

func (h heldOnPaper) Name() types.TopicPartition { return h.name }

func (h holder) Partition(_ types.TopicID, n int32) (host.Partition, bool) {
	return heldOnPaper{name: types.TopicPartition{Topic: "t", Partition: n}}, true
}

// TestWhoeverLeadsPausesAndEndsAPause: a pause, or a resumption, that reached no leader is
// carried out by the one that comes to lead. A start that is under way stays one.
func TestWhoeverLeadsPausesAndEndsAPause(t *testing.T) {
	n := holder{mirrortest.NewNode(t, 3)}
	n.Put(t, meta.KeysOf(mirrortest.ClusterID).Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
	n.Write(t, n.Paused(t, 0), n.To(t, 2, meta.MirrorStarting))
	r := addRun(t, newTestMirrors(t, host.Options{Node: n}), "m", meta.WantRunning)
	for _, c := range []struct {
		want string
		are  [3]string
	}{
		{meta.WantStopped, [3]string{meta.MirrorPaused, meta.MirrorLogAlignment, meta.MirrorStarting}},
		{meta.WantPaused, [3]string{meta.MirrorPaused, meta.MirrorPaused, meta.MirrorStarting}},
		{meta.WantRunning, [3]string{meta.MirrorLogAlignment, meta.MirrorLogAlignment, meta.MirrorStarting}},
	} {
		r.link.SetRecord(&meta.MirrorRecord{Name: "m", Want: c.want})
		r.finishTurn(t.Context())
		if are := [3]string{n.State(0), n.State(1), n.State(2)}; are != c.are {
			t.Errorf("the mirror is to be %s, its partitions are %v, not %v", c.want, are, c.are)
		}
	}
}

// TestAPausedMirrorsPartitionIsTurned: a mirrored partition that is shown to its leader
// under a paused mirror, in whichever state, is due to pause, but for one in a start.
func TestAPausedMirrorsPartitionIsTurned(t *testing.T) {
	for state, due := range map[string]bool{
		meta.MirrorMirroring: true, meta.MirrorLogAlignment: true, meta.MirrorFailed: true, meta.MirrorPaused: false, meta.MirrorStarting: false,
	} {
		rec := &meta.PartitionRecord{Mirror: &meta.MirrorState{State: state}}
		if got := isUnturned(meta.WantPaused, rec); got != due {
			t.Errorf("%s under a paused mirror: due %v, want %v", state, got, due)
		}
		rec.Writable = true
		if isUnturned(meta.WantPaused, rec) {
			t.Errorf("%s, and writable: due", state)
		}
	}
}
