package groupsync

import (
	"testing"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

// settingAside is a node that has lost its topic by the second look at its metadata.
type settingAside struct {
	*mirrortest.Node
	next *meta.Image
}

func (n *settingAside) Image() *meta.Image {
	image := n.Node.Image()
	if n.next != nil {
		n.SetImage(n.next)
	}
	return image
}

func TestOffsetsOfARecreatedTopicAreWithheldWithoutAFault(t *testing.T) {
	id := types.TopicID{9, 9}
	for name, listed := range map[string]types.TopicID{"the new id": {7, 7}, "a stale broker": id} {
		n, tp := &settingAside{Node: mirrortest.NewNode(t, 1)}, types.TopicPartition{Topic: "old"}
		without, keys := n.Image(), n.Image().Keys()
		n.Put(t, keys.Topic(id), meta.TopicRecord{ID: id, Name: "old", Partitions: 1}.Encode())
		n.Put(t, keys.Name("old"), meta.NameRecord{ID: id}.Encode())
		live, _ := n.Image().Partition(mirrortest.TopicID, 0)
		old := live.Clone()
		old.Mirror = core.NewMirrored("m", "s")
		old.Mirror.State, old.Mirror.Reason = meta.MirrorFailed, string(core.TopicIDMismatch)
		old.Mirror.SourceTopicID = id
		n.Put(t, keys.Partition(id, 0), old.Encode())
		env := mirrortest.NewEnv(t, host.Options{Node: n})
		r := &groupRound{Syncer: New(mirrortest.NewLink(t, env, "m", &listingSource{}), peer.NewRouter(env))}

		n.next = without
		groups := map[string]groupOffsets{"g": {tp: {Offset: 7}}}
		r.withholdForeign(t.Context(), groups, map[string]*source.Topic{"old": {Name: "old", ID: listed}})
		if len(groups["g"]) > 0 || len(r.withheld) > 0 {
			t.Errorf("%s: %v would be written, and %q are faults", name, groups, r.withheld)
		}
	}
}
