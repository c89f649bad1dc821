package mirrortest

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

// CarryingACLs returns a node with the given ACLs, a mirror whose return carries ACLs, and an empty Kafka.
func CarryingACLs(t *testing.T, here ...acl.Binding) (*host.Env, *meta.MirrorRecord, source.Writer) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID("kafka"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	n := NewNode(t, 1)
	for _, b := range here {
		n.Put(t, meta.KeysOf(ClusterID).ACL(b), meta.NewACLRecord(b, "").Encode())
	}
	ret := &meta.Return{Bootstrap: cluster.ListenAddrs(), ClusterID: "kafka", Carry: []string{meta.CarryACLs}}
	env := NewEnv(t, host.Options{Node: n})
	kafka, err := env.DialWriter(ret.Bootstrap, nil, ret.ClusterID)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(kafka.Close)
	return env, &meta.MirrorRecord{Name: "m", SourceClusterID: "kafka", Return: ret}, kafka
}
