package e2e

import (
	"context"
	"errors"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/server"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func TestAFailbackMirrorsChangedPartitionsBeforeItFencesTheOthers(t *testing.T) {
	t.Parallel()
	store := newDelayedStore(t, func(rec *meta.PartitionRecord) bool { return !rec.Writable })
	old := startStandby(t, harness.WithOptions(server.Options{Store: store}), fewOffsets, harness.WithSetting("mirror.promotion.batch.partitions", "1"))
	promoted := startStandby(t, fewOffsets)
	defer store.release()
	ctx := harness.Context(t)

	old.CreateTopic(t, "quiet", 3, nil)
	old.CreateTopic(t, "written", 1, nil)
	old.Produce(t, "written", 0, "shared")
	mirrorOf(t, promoted, mirrorconfig.Spec{Bootstrap: []string{old.Addr}})
	awaitEnd(t, promoted, "written", 0, 1)
	for n := range int32(3) {
		old.Produce(t, "quiet", n, "shared")
		awaitEnd(t, promoted, "quiet", n, 1)
	}
	if _, err := promoted.Mirrors().Failover(ctx, "m", nil); err != nil {
		t.Fatal(err)
	}
	old.Produce(t, "written", 0, "diverged")
	promoted.Produce(t, "written", 0, "new")
	promoted.Produce(t, "written", 0, "newer")

	must.NoError(t, old.Mirrors().Create(ctx, mirrorconfig.Spec{Name: "m", Bootstrap: []string{promoted.Addr}}))
	preview, err := old.Mirrors().Preview(ctx, "m", mirrorstatus.PreviewRequest{})
	if err != nil || preview.Records != 1 {
		t.Fatalf("the preview truncates %d records: %v", preview.Records, err)
	}
	quiet, _ := old.Image().TopicByName("quiet")
	store.prefix.Store(new(meta.KeysOf(old.ClusterID()).Partitions(quiet.ID)))
	done := make(chan error, 1)
	go func() {
		_, err := old.Mirrors().Failback(ctx, "m", mirrorstatus.FailbackRequest{Plan: preview.Plan})
		done <- err
	}()
	harness.Receive(t, "a quiet partition is being fenced", store.reached)
	written, _ := old.Image().TopicByName("written")
	if rec, _ := old.Image().Partition(written.ID, 0); !rec.IsMirror() || rec.Mirror.State == meta.MirrorStarting {
		t.Errorf("the changed partition has not failed back first: %+v", rec)
	}

	soon, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	if _, err := old.Mirrors().Abandon(soon, "m", nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("an abandon did not wait for the partitions that are still writable: %v", err)
	}

	store.release()
	if err, _ := harness.Receive(t, "the failback ends", done); err != nil {
		t.Fatal(err)
	}
	awaitEnd(t, old, "written", 0, 3)
	promoted.Produce(t, "quiet", 2, "new")
	awaitEnd(t, old, "quiet", 2, 2)
}
