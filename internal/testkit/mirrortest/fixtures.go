package mirrortest

import (
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// Record is one record of a made batch.
type Record struct {
	Offset types.Offset
	Value  string
}

// Batch builds one batch at base that ends at last, whatever records are left in it.
func Batch(t *testing.T, epoch types.LeaderEpoch, codec batch.Codec, base, last types.Offset, records ...Record) []byte {
	t.Helper()
	b := batch.NewBuilder(batch.BuilderOptions{Codec: codec, BaseOffset: base, LeaderEpoch: epoch, LastOffset: &last})
	for _, r := range records {
		b.AppendAt(r.Offset, 1000, []byte("k"), []byte(r.Value))
	}
	raw, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// LogOf is a log in memory that holds batches.
func LogOf(t *testing.T, batches ...[]byte) *log.Log {
	t.Helper()
	l, _, err := log.Open(log.Options{FS: vfs.NewMem(), Dir: "t-0", TopicPartition: types.TopicPartition{Topic: "t"}, Config: log.DefaultConfig(), Now: func() types.Millis { return 0 }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.CloseUnclean)
	for _, b := range batches {
		if _, err := l.AppendAsFollower(b, 0); err != nil {
			t.Fatal(err)
		}
	}
	return l
}

// ACL returns a literal topic ACL for any host.
func ACL(name, principal string, op acl.Operation, p acl.Permission) acl.Binding {
	return acl.Binding{Resource: acl.Topic, Pattern: acl.Literal, Name: name, Principal: principal, Host: "*", Operation: op, Permission: p}
}

// WithCut is a mirror of partitions, with the consistent cut that its record says.
func WithCut(t *testing.T, partitions int32, want string, cut *meta.ConsistentCut) host.Options {
	t.Helper()
	n := NewNode(t, partitions)
	keys := meta.KeysOf(ClusterID)
	n.Put(t, keys.Mirror("m"), meta.MirrorRecord{Name: "m", Want: want, StartID: "s", Bootstrap: []string{"h:1"}, Cut: cut}.Encode())
	n.Put(t, keys.Name("t"), meta.NameRecord{ID: TopicID}.Encode())
	return host.Options{Node: n}
}

// CutAt returns a consistent point with an offset for each partition of the topic.
func CutAt(offsets ...types.Offset) *meta.ConsistentCut {
	return &meta.ConsistentCut{ID: "c", StartID: "s", Offsets: map[string][]types.Offset{TopicID.String(): offsets}}
}
