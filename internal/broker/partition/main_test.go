package partition

import (
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/telemetry"
	"tidemark/internal/testkit/await"
)

func TestMain(m *testing.M) { await.NoLeaks(m) }

// newLeader returns an empty partition that node 1 leads. The followers are in sync, and never fetch.
func newLeader(t *testing.T, followers ...types.BrokerID) *Partition {
	t.Helper()
	disk := vfs.NewMem()
	if err := disk.MkdirAll("/data"); err != nil {
		t.Fatal(err)
	}
	checkpoints, _, err := log.OpenCheckpoints(disk, "/data")
	if err != nil {
		t.Fatal(err)
	}
	cfg, _, err := config.Resolve(nil)
	if err != nil {
		t.Fatal(err)
	}
	in := NewInline(InlineOptions{
		Node: 1, FS: disk, LogDir: "/data", ID: types.TopicID{1}, Name: types.TopicPartition{Topic: "a"}, Checkpoints: checkpoints,
		Now: func() types.Millis { return 1 }, Logger: telemetry.Discard(), Metrics: telemetry.New(), DirFailed: func(err error) { t.Error(err) },
	})
	t.Cleanup(func() { _ = in.Close() })
	rec := &meta.PartitionRecord{
		Replicas: []types.BrokerID{1}, ISR: []meta.ISRMember{{ID: 1}}, MinISR: 1, Leader: 1, Timelines: timeline.FreshRoot("root"), Writable: true,
	}
	for _, id := range followers {
		rec.Replicas, rec.ISR = append(rec.Replicas, id), append(rec.ISR, meta.ISRMember{ID: id})
	}
	in.Show(rec, 1, cfg.Topic(nil), true)
	if _, err := in.Partition().LeaderEpoch(); err != nil {
		t.Fatal(err)
	}
	return in.Partition()
}

func oneRecord(t *testing.T, o batch.BuilderOptions) []byte {
	t.Helper()
	build := batch.NewBuilder(o)
	build.Append(1, nil, []byte("v"))
	raw, err := build.Build()
	if err != nil {
		t.Fatal(err)
	}
	return raw
}
