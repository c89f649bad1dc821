package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/server"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// A standby that has started since its source died has seen no partition grow, and has a backlog of logs to open.
func TestARestartedStandbyPromotesBusyPartitionsFirst(t *testing.T) {
	t.Parallel()
	for _, consistent := range []bool{false, true} {
		t.Run(fmt.Sprint("consistent=", consistent), func(t *testing.T) { failOverAfterRestart(t, consistent) })
	}
}

func failOverAfterRestart(t *testing.T, consistent bool) {
	ctx, store := harness.Context(t), newDelayedStore(t, func(rec *meta.PartitionRecord) bool { return rec.Writable })
	source := harness.StartBroker(t, fewOffsets)
	standby := startStandby(t, harness.WithOptions(server.Options{Store: store, OpenFirst: 1}), fewOffsets,
		harness.WithSetting("mirror.promotion.batch.partitions", "1"))
	defer store.release()
	source.CreateTopic(t, "busy", 1, nil)
	source.CreateTopic(t, "quiet", 8, nil)
	source.Produce(t, "busy", 0, "recent")
	old := &kgo.Record{Topic: "quiet", Timestamp: time.Now().Add(-time.Hour)}
	must.NoError(t, source.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(ctx, old).FirstErr())
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitEnd(t, standby, "busy", 0, 1)
	awaitEnd(t, standby, "quiet", 0, 1)
	quiet, _ := standby.Image().TopicByName("quiet")
	store.prefix.Store(new(meta.KeysOf(standby.ClusterID()).Partitions(quiet.ID)))
	source.Stop(t)
	standby = standby.Restart(t)

	usable, done := make(chan struct{}), make(chan error, 1)
	go func() {
		order := mirrorstatus.FailoverOrder{Consistent: consistent, Usable: func() { close(usable) }}
		_, err := standby.Mirrors().FailoverOf(ctx, "m", order)
		done <- err
	}()
	harness.Receive(t, "applications can work", usable)
	if !standby.RecordOf("busy", 0).Writable {
		t.Error("the partition with the newest record is not in the first batch")
	}
	store.release()
	if err, _ := harness.Receive(t, "the failover ends", done); err != nil {
		t.Fatal(err)
	}
	if at := standby.Produce(t, "quiet", 0, "after"); at != 1 {
		t.Errorf("the first new record of a quiet partition has offset %d", at)
	}
}
