package mirror

import (
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/storage/log"
	"tidemark/internal/testkit/mirrortest"
)

type openNode struct{ *mirrortest.Node }

func (openNode) Partition(_ types.TopicID, n int32) (host.Partition, bool) {
	return openPartition{number: n}, true
}

type openPartition struct {
	host.Partition
	number int32
}

func (p openPartition) Name() types.TopicPartition {
	return types.TopicPartition{Topic: "t", Partition: p.number}
}
func (openPartition) View() (log.View, bool) { return log.View{HighWatermark: 9}, true }
func (openPartition) Log() *log.Log          { return nil }

// A coordinator overwrites its groups' offsets with the source's up to any end that a leader reports.
func TestAFailbackThatMayBeUndoneReportsNoEnd(t *testing.T) {
	n := openNode{mirrortest.NewNode(t, 3)}
	n.Put(t, meta.KeysOf(mirrortest.ClusterID).Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
	n.Write(t, n.To(t, 0, meta.MirrorStarting))
	adopted := n.To(t, 2, meta.MirrorMirroring)
	adopted.Record.Mirror.Before, adopted.Record.Mirror.Copied = timeline.List{timeline.Root(mirrortest.ClusterID, mirrortest.TopicID)}, false
	n.Write(t, adopted)
	ends := newTestMirrors(t, host.Options{Node: n}).endsHere(peer.Request{Mirror: "m"})
	ends = slices.DeleteFunc(ends, func(o peer.Outcome) bool { return o.Plan == nil })
	if len(ends) != 1 || ends[0].Partition != 1 {
		t.Errorf("got the ends of %d partitions, want only the second one's", len(ends))
	}
}
