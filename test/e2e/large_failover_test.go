package e2e

import (
	"fmt"
	"strings"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/copier"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// One group's offsets exceed both a value of the metadata store and a batch of the offsets topic.
func TestConsistentFailoverOfLargeOffsets(t *testing.T) {
	t.Parallel()
	const topics, partitions = 4, 16
	metadata, longMetadata := strings.Repeat("m", 30_000), harness.WithSetting("offset.metadata.max.bytes", "30000")
	src, standby := harness.StartBroker(t, fewOffsets, longMetadata), startStandby(t, fewOffsets)
	var commits []copier.Commit
	for i := range topics {
		commits = append(commits, copier.Commit{Group: "wide", Topic: fmt.Sprint("t", i), Partitions: partitions, Metadata: metadata})
		src.CreateTopic(t, commits[i].Topic, partitions, nil)
	}
	must.NoError(t, copier.CommitInTransaction(harness.Context(t), src.Addr, "id", commits))
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}, Settings: quickSamples})
	awaitSyncNote(t, standby, "transactions", "commit in transactions: wide")
	ends := make([]types.Offset, topics*partitions)
	ends[0] = 2 // the transaction's record and marker
	awaitPlannedCuts(t, standby, ends...)
	await.NoError(t, harness.Patience, "the polled offsets", func() error {
		offsets, err := standby.Admin(t).FetchOffsets(harness.Context(t), "wide")
		if n := len(offsets.Sorted()); err != nil || n != topics*partitions {
			return fmt.Errorf("%d offsets were copied: %v", n, err)
		}
		return nil
	})
	st, err := standby.Mirrors().FailoverConsistent(harness.Context(t), "m", nil, "")
	must.NoError(t, err)
	requireMessage(t, st, "were set to the consistent point: wide")
	e, _ := standby.Restart(t).Image().Mirror("m")
	if groups := e.Record.Cut.Groups; !groups.Restored || len(groups.Offsets["wide"]) != topics || groups.Offsets["wide"]["t3"][partitions-1].Metadata != metadata {
		t.Errorf("after a restart, the point has %d topics; restored: %v", len(groups.Offsets["wide"]), groups.Restored)
	}
}
