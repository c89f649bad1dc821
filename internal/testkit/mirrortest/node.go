package mirrortest

import (
	"context"
	"sync"
	"testing"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
	"tidemark/internal/metastore/mem"
	"tidemark/internal/mirror/host"
)

// ClusterID is the cluster of every Node.
const ClusterID = "paper"

// TopicID identifies the mirrored topic t.
var TopicID = types.TopicID{7}

// Node is a node of which only the metadata exists.
type Node struct {
	host.Node
	store *mem.Store

	mu sync.Mutex
	// guards the following
	image *meta.Image
	// Refuse, if not nil, gives the error of a commit instead of carrying it out;
	// After is called once a commit has happened.
	Refuse func(meta.Plan) error
	After  func(meta.Plan) error
}

// NewNode has one topic with mirrored partitions, led by broker 1, and the feature levels of a new cluster.
func NewNode(t *testing.T, partitions int32) *Node {
	t.Helper()
	n := &Node{store: mem.New(), image: meta.Empty(ClusterID)}
	keys := meta.KeysOf(ClusterID)
	n.Put(t, keys.Features(), meta.FreshFeatures(meta.SupportedFeatures()).Encode())
	n.Put(t, keys.Broker(1), meta.BrokerRecord{ID: 1, DirectoryID: "d", Incarnation: "i"}.Encode())
	epoch, _ := n.Image().BrokerEpoch(1)
	n.Put(t, keys.Topic(TopicID), meta.TopicRecord{ID: TopicID, Name: "t", Partitions: partitions}.Encode())
	for p := range partitions {
		n.Put(t, keys.Partition(TopicID, p), meta.PartitionRecord{
			Replicas: []types.BrokerID{1}, ISR: []meta.ISRMember{{ID: 1, BrokerEpoch: epoch}}, Leader: 1, LeaderBrokerEpoch: epoch,
			MinISR: 1, Mirror: core.NewMirrored("m", "s"),
		}.Encode())
	}
	return n
}

// Put creates a metadata record.
func (n *Node) Put(t *testing.T, key string, value []byte) {
	t.Helper()
	if _, err := n.Apply(meta.Plan{Why: "test", If: []meta.Compare{meta.Absent(key)}, Then: []meta.Op{meta.Put(key, value)}}); err != nil {
		t.Fatal(err)
	}
}

// PutOffsetsTopic creates the groups' topic, with a partition for each leader, which may be types.NoBroker.
func (n *Node) PutOffsetsTopic(t *testing.T, leaders ...types.BrokerID) {
	t.Helper()
	const name = "__consumer_offsets"
	keys, id := meta.KeysOf(ClusterID), types.TopicID{8}
	topic := meta.TopicRecord{ID: id, Name: name, Internal: true, Partitions: int32(len(leaders))}
	n.Put(t, keys.Topic(id), topic.Encode())
	n.Put(t, keys.Name(name), meta.NameRecord{ID: id}.Encode())
	for p, leader := range leaders {
		epoch, _ := n.Image().BrokerEpoch(leader)
		if leader == types.NoBroker {
			epoch = types.NoBrokerEpoch
		}
		n.Put(t, keys.Partition(id, int32(p)), meta.PartitionRecord{
			Replicas: []types.BrokerID{1, 2}, ISR: []meta.ISRMember{{ID: 1, BrokerEpoch: 1}},
			Leader: leader, LeaderEpoch: types.LeaderEpoch(4 + p), LeaderBrokerEpoch: epoch,
			MinISR: 1, Writable: true, Timelines: timeline.List{timeline.Root(ClusterID, id)},
		}.Encode())
	}
}

// Apply commits a plan without calling the Refuse and After hooks.
func (n *Node) Apply(p meta.Plan) (meta.Revision, error) {
	rev, err := metastore.Commit(context.Background(), n.store, p)
	kvs, at, rangeErr := n.store.Range(context.Background(), meta.KeysOf(ClusterID).Root())
	if rangeErr != nil {
		return 0, rangeErr
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.image, _ = meta.Load(ClusterID, kvs, at)
	return rev, err
}

func (n *Node) Commit(_ context.Context, p meta.Plan) (meta.Revision, error) {
	if n.Refuse != nil {
		if err := n.Refuse(p); err != nil {
			return 0, err
		}
	}
	rev, err := n.Apply(p)
	if err == nil && n.After != nil {
		err = n.After(p)
	}
	return rev, err
}

func (n *Node) Image() *meta.Image {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.image
}

func (n *Node) Me() control.Me {
	e, _ := n.Image().BrokerEpoch(1)
	return control.Me{ID: 1, Epoch: e}
}

func (n *Node) Limits() control.Limits { return control.Limits{Ops: 100} }

// Write has the writer commit new records for partitions and gives which were applied.
func (n *Node) Write(t *testing.T, changes ...*host.Awaited) []bool {
	t.Helper()
	env := NewEnv(t, host.Options{Node: n})
	defer env.Close()
	if _, err := env.WriteAll(t.Context(), changes); err != nil {
		t.Fatal(err)
	}
	out := make([]bool, len(changes))
	for i, c := range changes {
		out[i] = c.Applied
	}
	return out
}

// Paused is the change that pauses a partition, as of the node's present image.
func (n *Node) Paused(t *testing.T, partition int32) *host.Awaited {
	t.Helper()
	rec, rev := n.Image().Partition(TopicID, partition)
	next, err := core.Pause(rec)
	if err != nil {
		t.Fatal(err)
	}
	return host.NewAwaited(meta.PartitionID{Topic: TopicID, Number: partition}, rev, next)
}

// To is the change that puts a partition into a state.
func (n *Node) To(t *testing.T, partition int32, state string) *host.Awaited {
	t.Helper()
	rec, rev := n.Image().Partition(TopicID, partition)
	next := rec.Clone()
	next.Mirror.State = state
	return host.NewAwaited(meta.PartitionID{Topic: TopicID, Number: partition}, rev, next)
}

// State returns a partition's mirror state.
func (n *Node) State(partition int32) string {
	rec, _ := n.Image().Partition(TopicID, partition)
	return rec.Mirror.State
}

// SetImage replaces the image until the next commit.
func (n *Node) SetImage(image *meta.Image) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.image = image
}

// ClusterID implements host.Node.
func (n *Node) ClusterID() string { return ClusterID }

// NodeID implements host.Node.
func (n *Node) NodeID() types.BrokerID { return 1 }

// Now implements host.Node with a clock that stands still.
func (n *Node) Now() types.Millis { return 1 }

// Partition implements host.Node: the node holds no replica.
func (n *Node) Partition(types.TopicID, int32) (host.Partition, bool) { return nil, false }

// SetSwitchover stores mirror m with a switchover of this node in the given state.
func (n *Node) SetSwitchover(t *testing.T, state string) {
	t.Helper()
	rec := meta.MirrorRecord{Name: "m", Want: meta.WantRunning, StartID: "s", Bootstrap: []string{"h:1"}}
	rec, err := core.BeginSwitchover(&rec, core.Holder{Broker: n.NodeID(), Epoch: n.Me().Epoch}, "", n.Now())
	if err != nil {
		t.Fatal(err)
	}
	rec.Switch.State = state
	if _, err := n.Apply(meta.Plan{Why: "test", Then: []meta.Op{meta.Put(n.Image().Keys().Mirror("m"), rec.Encode())}}); err != nil {
		t.Fatal(err)
	}
}
