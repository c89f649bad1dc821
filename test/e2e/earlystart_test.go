package e2e

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/server"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/storage/vfs/faultfs"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/harness"
)

// One log takes long to open. Clients of the partition that was written last do not wait for it. The mirror continues afterwards.
func TestClientsAreServedWhileLogsAreOpened(t *testing.T) {
	t.Parallel()
	source, b := harness.StartBroker(t), startStandby(t)
	source.CreateTopic(t, "mirrored", 1, nil)
	source.Produce(t, "mirrored", 0, "a")
	mirrorOf(t, b, mirrorconfig.Spec{Bootstrap: []string{source.Addr}, Exclude: "quiet|busy"})
	awaitEnd(t, b, "mirrored", 0, 1)
	for _, topic := range []string{"quiet", "busy"} {
		b.CreateTopic(t, topic, 1, nil)
		b.Produce(t, topic, 0, "a")
	}
	b.Stop(t)
	source.Produce(t, "mirrored", 0, "b")
	if err := os.Chtimes(filepath.Join(b.Dir, "busy-0", "00000000000000000000.log"), time.Time{}, time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	// Release 0.7.0 leaves this file behind.
	if err := os.WriteFile(filepath.Join(b.Dir, "quiet-log-checkpoint"), []byte("0\n1\nmirrored 0 42\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	disk, slow, addr := faultfs.New(vfs.OS()), faultfs.NewGate(), ports.Address(t)
	disk.Inject(faultfs.Rule{Kinds: faultfs.Open, Pattern: filepath.Join(b.Dir, "quiet-0", "*.log"), Gate: slow})
	started := make(chan struct{})
	var next *harness.Broker
	var startErr error
	go func() {
		defer close(started)
		next, startErr = harness.TryBroker(t, harness.WithDir(b.Dir), harness.WithSetting("listeners", "PLAINTEXT://"+addr),
			harness.WithOptions(server.Options{FS: disk, OpenFirst: 1}))
	}()
	defer func() { slow.Release(); <-started }()
	harness.Receive(t, "the quiet log is being opened", slow.Arrived())

	c := harness.Connect(t, kgo.SeedBrokers(addr), kgo.MetadataMinAge(50*time.Millisecond))
	if r, err := c.ProduceSync(harness.Context(t), &kgo.Record{Topic: "busy"}).First(); err != nil || r.Offset != 1 {
		t.Fatalf("write during the start: offset %d, %v", r.Offset, err)
	}
	var position kadm.Offsets
	position.AddOffset("busy", 0, 2, -1)
	if err := kadm.NewClient(c).CommitAllOffsets(harness.Context(t), "g", position); err != nil {
		t.Fatalf("commit during the start: %v", err)
	}
	waiting := make(chan error, 1)
	c.Produce(harness.Context(t), &kgo.Record{Topic: "quiet", Value: []byte("b")}, func(_ *kgo.Record, err error) { waiting <- err })

	slow.Release()
	if harness.Receive(t, "the start ends", started); startErr != nil {
		t.Fatal(startErr)
	}
	if err, _ := harness.Receive(t, "the write that waited is accepted", waiting); err != nil {
		t.Fatal(err)
	}
	if got := next.Consume(t, "quiet", 0, 0, 2); got[0] != "a" || got[1] != "b" {
		t.Errorf("the quiet partition holds %q", got)
	}
	awaitEnd(t, next, "mirrored", 0, 2)
}
