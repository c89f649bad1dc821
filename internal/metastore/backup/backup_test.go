package backup_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
	"tidemark/internal/metastore/backup"
	"tidemark/internal/metastore/mem"
	"tidemark/internal/testkit/asserttest"
)

var topicA = types.TopicID{1, 2, 3}

const root = "/tidemark/c1/"

// filled is a store with one of everything.
func filled(t *testing.T) *mem.Store {
	t.Helper()
	s := mem.New()
	t.Cleanup(func() { s.Close() })
	lease, err := s.Grant(context.Background(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	keys := meta.KeysOf("c1")
	writable := meta.PartitionRecord{
		Replicas: []types.BrokerID{1, 2}, ISR: []meta.ISRMember{{ID: 1, BrokerEpoch: 5}}, ELR: []meta.ISRMember{{ID: 2, BrokerEpoch: 6}},
		Leader: 1, LeaderBrokerEpoch: 5, LeaderEpoch: 7, MinISR: 2, Timelines: timeline.FreshRoot("r"), Writable: true, UncleanOnce: true,
	}
	mirrored := writable
	mirrored.Writable, mirrored.ELR, mirrored.UncleanOnce = false, nil, false
	mirrored.Mirror = &meta.MirrorState{Name: "m", State: meta.MirrorMirroring}
	ops := []meta.Op{
		meta.Put(keys.Cluster(), meta.ClusterRecord{ID: "c1", CreatedAt: 1}.Encode()),
		meta.Put(keys.Features(), meta.FeaturesRecord{Levels: map[string]int16{meta.FeatureMetadata: 1}}.Encode()),
		meta.Put(keys.Node(1), meta.NodeRecord{ID: 1, Directories: []string{"d"}}.Encode()),
		meta.PutLeased(keys.Broker(1), meta.BrokerRecord{ID: 1, DirectoryID: "d", Incarnation: "i"}.Encode(), lease),
		meta.PutLeased(keys.Controller(), meta.ControllerRecord{Broker: 1}.Encode(), lease),
		meta.Put(keys.Topic(topicA), meta.TopicRecord{ID: topicA, Name: "a", Partitions: 2}.Encode()),
		meta.Put(keys.Name("a"), meta.NameRecord{ID: topicA}.Encode()),
		meta.Put(keys.Partition(topicA, 0), writable.Encode()),
		meta.Put(keys.Partition(topicA, 1), mirrored.Encode()),
		meta.Put(keys.Mirror("m"), meta.MirrorRecord{Name: "m", Bootstrap: []string{"h:1"}, Want: meta.WantRunning}.Encode()),
		meta.Put(keys.ProducerIDs(), meta.ProducerIDsRecord{High: 3, Next: 1000}.Encode()),
		meta.Put(root+"later/thing", []byte("\xff\xfe not text")),
	}
	if _, err := metastore.Commit(context.Background(), s, meta.Plan{Why: "fill", Then: ops}); err != nil {
		t.Fatal(err)
	}
	return s
}

func take(t *testing.T, s metastore.Store) (*backup.Backup, []byte) {
	t.Helper()
	b, err := backup.Take(context.Background(), s, "c1")
	if err != nil {
		t.Fatal(err)
	}
	b.TakenAt, b.Software = 1234, "tidemark test"
	var out bytes.Buffer
	if err := b.Write(&out); err != nil {
		t.Fatal(err)
	}
	return b, out.Bytes()
}

// TestRoundTrip: what is written is read again, without what a lease keeps.
func TestRoundTrip(t *testing.T) {
	b, file := take(t, filled(t))
	got, err := backup.Read(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	if got.Revision != b.Revision || got.TakenAt != 1234 || got.Keys != 10 || len(got.KVs) != 10 || got.Levels[meta.FeatureMetadata] != 1 {
		t.Fatalf("%+v with %d keys", got.Header, len(got.KVs))
	}
	for i, kv := range got.KVs {
		if kv.Key != b.KVs[i].Key || !bytes.Equal(kv.Value, b.KVs[i].Value) {
			t.Errorf("%s = %q, want %s = %q", kv.Key, kv.Value, b.KVs[i].Key, b.KVs[i].Value)
		}
		if strings.Contains(kv.Key, "brokers/") || strings.Contains(kv.Key, "controller") {
			t.Errorf("%s ends with its lease", kv.Key)
		}
	}
	if _, err := backup.Take(context.Background(), filled(t), "c2"); err == nil || !strings.Contains(err.Error(), "has no cluster c2") {
		t.Errorf("a cluster that isn't there: %v", err)
	}
}

// TestDamage: no byte of a backup can change, go or be added unseen.
func TestDamage(t *testing.T) {
	_, file := take(t, filled(t))
	f := func(name string, damaged []byte, words string) {
		t.Helper()
		_, err := backup.Read(bytes.NewReader(damaged))
		if !errors.Is(err, backup.ErrDamaged) || !strings.Contains(err.Error(), words) {
			t.Errorf("%s: %v, want %q", name, err, words)
		}
	}
	f("empty", nil, "ends before line 1")
	f("something else", []byte(`{"hello":1}`+"\n"), "line 1")
	f("another program's", []byte(`{"format":"x"}`+"\n"), "doesn't say")
	f("cut", file[:len(file)-40], "line 12")
	f("cut at a line", file[:bytes.LastIndexByte(file[:len(file)-1], '\n')+1], "ends before line 12")
	f("longer", append(bytes.Clone(file), "{}\n"...), "trailing data")
	f("changed", bytes.Replace(file, []byte(`\"partitions\":2`), []byte(`\"partitions\":3`), 1), "it was changed")
	for i := range file {
		damaged := bytes.Clone(file)
		damaged[i] ^= 1
		if _, err := backup.Read(bytes.NewReader(damaged)); err == nil && i != len(file)-1 {
			t.Fatalf("byte %d (%q) can change unseen", i, file[i])
		}
	}
	_, err := backup.Read(bytes.NewReader(bytes.Replace(file, []byte(`"v":1`), []byte(`"v":9`), 1)))
	if err == nil || !strings.Contains(err.Error(), "version 9") {
		t.Errorf("a newer form: %v", err)
	}
}

// TestRestore: leaders, in-sync replicas, producer ids and running mirrors are
// not believed; everything else is as it was.
func TestARestoreWithoutAnID(t *testing.T) {
	asserttest.Breaks(t, "I-221", func() { _, _, _ = backup.Mark("c1", nil, meta.Restore{}) })
}

func TestRestore(t *testing.T) {
	b, _ := take(t, filled(t))
	s := mem.New()
	defer s.Close()
	supported := meta.SupportedFeatures()
	sum, err := backup.Restore(context.Background(), s, b, supported, "restore-1", 99)
	if err != nil {
		t.Fatal(err)
	}
	if sum.Topics != 1 || sum.Partitions != 2 || !slices.Equal(sum.Nodes, []types.BrokerID{1, 2}) || !slices.Equal(sum.Mirrors, []string{"m"}) {
		t.Errorf("%+v", sum)
	}
	image := load(t, s)
	if c, ok := image.Cluster(); !ok || c.Record.RestoreID() != "restore-1" || c.Record.Restore.Revision != b.Revision || c.Record.CreatedAt != 1 {
		t.Errorf("cluster %+v", c)
	}
	for p := range image.Partitions() {
		r := p.Record
		if r == nil || !r.Restored || r.Leader != types.NoBroker || len(r.ISR)+len(r.ELR) > 0 || r.LeaderEpoch != 7 || r.UncleanOnce || r.MinISR != 2 {
			t.Errorf("partition %d: %+v, %v", p.ID.Number, r, p.Fault)
		}
	}
	if m, _ := image.Mirror("m"); m.Record.Want != meta.WantPaused {
		t.Errorf("mirror %+v", m.Record)
	}
	if _, ok := image.ProducerIDs(); ok {
		t.Error("the range of producer ids goes on: ids handed out since the backup would come again")
	}
	if kv, _, err := s.Get(context.Background(), root+"later/thing"); err != nil || string(kv.Value) != "\xff\xfe not text" {
		t.Errorf("a key of another version: %q, %v", kv.Value, err)
	}
	if kv, _, err := s.Get(context.Background(), meta.DefaultClusterKey); err != nil || string(kv.Value) != "c1" {
		t.Errorf("default cluster %q, %v", kv.Value, err)
	}
	// A restore that stopped half-way has written no cluster record: it may be repeated.
	half := mem.New()
	defer half.Close()
	for _, op := range []meta.Op{meta.Put(root+"names/a", []byte("other")), meta.Put(root+"names/gone", []byte("x"))} {
		if _, err := half.Txn(context.Background(), metastore.Txn{Then: []meta.Op{op}}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := backup.Restore(context.Background(), half, b, supported, "again", 99); err != nil {
		t.Fatal(err)
	}
	if image := load(t, half); image.TopicCount() != 1 {
		t.Errorf("%d topics after a repeated restore", image.TopicCount())
	}
	if _, err := backup.Restore(context.Background(), s, b, supported, "restore-2", 100); !errors.Is(err, backup.ErrNotEmpty) {
		t.Errorf("a store with the cluster's metadata: %v", err)
	}
	b.Levels = map[string]int16{meta.FeatureMetadata: 99}
	if _, err := backup.Restore(context.Background(), mem.New(), b, supported, "restore-3", 100); err == nil || !strings.Contains(err.Error(), "start a newer tidemark") {
		t.Errorf("a newer cluster's backup: %v", err)
	}
}

// TestRecover marks metadata where it is, unless somebody works on it.
func TestRecover(t *testing.T) {
	s := filled(t)
	if _, err := backup.Recover(context.Background(), s, "c1", "r1", 9); !errors.Is(err, backup.ErrInUse) {
		t.Fatalf("with a broker registered: %v", err)
	}
	image := load(t, s)
	plan := meta.Plan{Why: "the registration ends", Then: []meta.Op{meta.Delete(image.Keys().Broker(1))}}
	if _, err := metastore.Commit(context.Background(), s, plan); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"r1", "r2"} { // again, as after a stop half-way
		if _, err := backup.Recover(context.Background(), s, "c1", id, 9); err != nil {
			t.Fatal(err)
		}
		image = load(t, s)
		c, _ := image.Cluster()
		r, _ := image.Partition(topicA, 0)
		if _, ids := image.ProducerIDs(); c.Record.RestoreID() != id || r == nil || !r.Restored || ids {
			t.Errorf("%+v, %+v", c.Record, r)
		}
	}
}

func load(t *testing.T, s metastore.Store) *meta.Image {
	t.Helper()
	kvs, revision, err := s.Range(context.Background(), root)
	if err != nil {
		t.Fatal(err)
	}
	image, _ := meta.Load("c1", kvs, revision)
	for f := range image.Faults() {
		t.Fatal(f)
	}
	return image
}

func TestABackupHasNoSaltedPassword(t *testing.T) {
	s, key := filled(t), bytes.Repeat([]byte{1}, 32)
	rec := meta.ScramRecord{
		User: "app", Mechanism: meta.ScramSHA256, Salt: key, StoredKey: key, ServerKey: key, Iterations: 4096, SaltedPassword: key,
	}
	put := meta.Put(meta.KeysOf("c1").Scram(rec.ID()), rec.Encode())
	if _, err := metastore.Commit(t.Context(), s, meta.Plan{Why: "add a user", Then: []meta.Op{put}}); err != nil {
		t.Fatal(err)
	}
	b, _ := take(t, s)
	image, _ := meta.Load("c1", b.KVs, b.Revision)
	if e, exists := image.Scram(rec.ID()); !exists || !e.Record.Equal(&rec) || e.Record.SaltedPassword != nil {
		t.Error("the backup lacks the credential, or has its salted password")
	}
}
