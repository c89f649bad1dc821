package mirror

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/testkit/mirrortest"
)

// overtakenNode gets a newer image right after each read of the present one.
type overtakenNode struct {
	host.Node
	overtake func()
}

func (n *overtakenNode) Image() *meta.Image {
	defer n.overtake()
	return meta.Empty(mirrortest.ClusterID)
}

func TestAChangeIsNotReconciledWithAnOlderImage(t *testing.T) {
	node, id := &overtakenNode{}, meta.PartitionID{Topic: mirrortest.TopicID}
	m := &Mirrors{env: &host.Env{Options: host.Options{Node: node}}, changed: map[meta.PartitionID]bool{}}
	node.overtake = func() { m.recheck(id) }
	if m.reconcile(); !m.changed[id] {
		t.Error("the new partition was dropped from the pending changes, so it would get no copier")
	}
}
