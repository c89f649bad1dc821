package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

func TestABackupFromBeforeAFailoverDoesNotTruncateItsRecords(t *testing.T) {
	t.Parallel()
	source, n := harness.StartBroker(t), newBinaryNode(t)
	source.CreateTopic(t, "orders", 1, nil)
	source.Produce(t, "orders", 0, "mirrored")
	n.SetCommand("serve").Set("offsets.topic.num.partitions=1").StartReady()
	n.Run("mirror", "create", "standby", "--source", source.Addr)
	n.Run("mirror", "wait", "standby")
	backup := filepath.Join(t.TempDir(), "backup")
	n.Run("cluster", "backup", backup)
	n.Run("mirror", "failover", "standby", "--yes")
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr))
	must.NoError(t, err)
	err = client.ProduceSync(harness.Context(t), &kgo.Record{Topic: "orders", Value: []byte("written here")}).FirstErr()
	client.Close()
	must.NoError(t, err, n.Stop())

	n.Run("cluster", "restore", backup, "--data-dir", n.Dir, "--yes")
	n.StartReady()
	harness.Eventually(t, "the mirror is resumed", func() bool {
		code, _, _ := n.Command("mirror", "resume", "standby")
		return code == 0
	})
	harness.Eventually(t, "the partition stops", func() bool {
		_, out, _ := n.Command("mirror", "describe", "standby", "-o", "json")
		return strings.Contains(out, "AHEAD_OF_SOURCE")
	})
	n.Run("mirror", "failover", "standby", "--yes")
	records, err := kclient.Read(harness.Context(t), n.Addr, kclient.Stable, []string{"orders"})
	must.NoError(t, err)
	if len(records) != 2 {
		t.Errorf("the topic has %v", records)
	}
}
