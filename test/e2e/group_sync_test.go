package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func TestGroupSyncOfSwitchoverReachesEveryCoordinator(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t, fewOffsets)
	src.CreateTopic(t, "in", 1, nil)
	src.Produce(t, "in", 0, harness.Values("a", 10)...)
	standby := harness.StartCluster(t, 3, append(slices.Clone(quick), fewOffsets)...).Nodes[1]
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}, Settings: map[string]string{"mirror.group.sync.ms": "3600000"}})
	awaitEnd(t, standby, "in", 0, 10)
	for n := range int64(6) {
		commit(t, src.Admin(t), fmt.Sprint("g", n), "in", n+1)
	}
	if _, err := standby.Mirrors().Switchover(harness.Context(t), "m", mirrorstatus.SwitchoverRequest{}); err != nil {
		t.Fatal(err)
	}
	for n := range int64(6) {
		if at := committed(t, standby.Admin(t), fmt.Sprint("g", n), "in", 0); at != n+1 {
			t.Errorf("g%d is at %d, want %d", n, at, n+1)
		}
	}
}

func TestGroupSyncOfSwitchoverRequiresStableOffsets(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t, fewOffsets)
	src.CreateTopic(t, "in", 1, nil)
	src.Produce(t, "in", 0, harness.Values("a", 10)...)
	commit(t, src.Admin(t), "app", "in", 2)
	standby := startStandby(t, fewOffsets)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, standby, "in", 0, 10)

	ctx, cl := harness.Context(t), txnClient(t, []string{src.Addr}, "app")
	id, epoch, err := cl.ProducerID(ctx)
	must.NoError(t, err)
	in, _ := src.Image().TopicByName("in")
	pending := kmsg.TxnOffsetCommitRequest{TransactionalID: "app", Group: "app", ProducerID: id, ProducerEpoch: epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "in", TopicID: in.ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 7, LeaderEpoch: -1}}}}}
	await.NoError(t, harness.Patience, "an offset is committed in a transaction", func() error {
		resp, err := pending.RequestWith(ctx, cl)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
	if _, err := standby.Mirrors().Switchover(ctx, "m", mirrorstatus.SwitchoverRequest{TimeoutMs: 3000}); err == nil || !strings.Contains(err.Error(), "still open at the source") {
		t.Fatalf("switchover with an unstable offset: %v", err)
	}
	end := kmsg.EndTxnRequest{TransactionalID: "app", ProducerID: id, ProducerEpoch: epoch, Commit: true}
	if resp, err := end.RequestWith(ctx, cl); err != nil || resp.ErrorCode != 0 {
		t.Fatalf("commit: %+v, %v", resp, err)
	}
	await.NoError(t, harness.Patience, "a switchover", func() error {
		_, err := standby.Mirrors().Switchover(ctx, "m", mirrorstatus.SwitchoverRequest{})
		return err
	})
	if at := committed(t, standby.Admin(t), "app", "in", 0); at != 7 {
		t.Errorf("the group is at %d, want 7", at)
	}
}
