//go:build kafka

package kafka_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/cluster"
)

// Kafka forgets a leader epoch when it deletes the last record of that epoch. That must not make the mirror doubt its copy.
func TestDeletingAllRecordsAfterAnElectionLeavesNoVaultEntry(t *testing.T) {
	ctx := testContext(t, 5*time.Minute)
	kafka := cluster.Start(t, cluster.Options{Brokers: 2})
	cl := client(t, kafka.Bootstrap(), kgo.DefaultProduceTopic("purged"))
	createTopic(ctx, t, cl, "purged", 1, 2)
	waitISR(ctx, t, cl, "purged", 2)
	if err := cl.ProduceSync(ctx, kgo.StringRecord("a"), kgo.StringRecord("b")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	written := ends(ctx, t, cl, "purged")
	moveLeader(ctx, t, cl, "purged", 3-describe(ctx, t, cl, "purged").Leader)
	standby := startStandby(t, kafka.Bootstrap())
	standby.waitCaughtUp(time.Minute, written)

	var below kadm.Offsets
	below.AddOffset("purged", 0, 2, -1)
	deleted, err := kadm.NewClient(cl).DeleteRecords(ctx, below)
	if err != nil || deleted.Error() != nil {
		t.Fatal(err, deleted.Error())
	}
	local := kadm.NewClient(client(t, standby.kafka))
	eventually(t, time.Minute, "the standby has deleted the records", func() error {
		starts, err := local.ListStartOffsets(ctx, "purged")
		if start, _ := starts.Lookup("purged", 0); err == nil && start.Offset != 2 {
			return fmt.Errorf("its log starts at %d", start.Offset)
		}
		return err
	})
	code, out, errOut := standby.tidemark("vault", "list", "-o", "json")
	if code != 0 || strings.Contains(out, "purged") {
		t.Errorf("the vault must be empty: exit %d\n%s\n%s", code, out, errOut)
	}
}
