package e2e

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func TestSwitchoverThatSkipsATopicExits3(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t, fewOffsets)
	src.CreateTopic(t, "in", 1, nil)
	src.Produce(t, "in", 0, "a")
	standby := harness.StartBroker(t, fewOffsets)
	standby.CreateTopic(t, "new", 1, nil) // the mirror cannot create a topic whose name is taken
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, standby, "in", 0, 1)
	standby.Produce(t, "new", 0, "local")
	src.CreateTopic(t, "new", 2, nil)

	run := terminal(t, standby)
	requireText(t, run(0, "", "mirror", "switchover", "m", "--dry-run"), "NOT_SWITCHED", "(new-0, new-1)")
	requireText(t, run(3, "", "mirror", "switchover", "m", "--yes"), "NOT_SWITCHED", "(new-0, new-1)")
	standby.Produce(t, "in", 0, "b")

	src.Stop(t)
	run = terminal(t, standby.Restart(t))
	requireText(t, run(3, "", "mirror", "switchover", "m", "--yes", "-o", "json"), "(new-0, new-1)", `"notSwitched"`)
}

func TestSwitchoverThatLeavesOffsetsExits3(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t, fewOffsets)
	src.CreateTopic(t, "in", 1, nil)
	src.Produce(t, "in", 0, harness.Values("a", 10)...)
	nodes := harness.StartCluster(t, 3, append(slices.Clone(quick), fewOffsets)...).Nodes
	mirrorOf(t, nodes[1], mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, nodes[1], "in", 0, 10)
	for _, group := range []string{"g0", "g1", "g2"} { // they have different coordinators
		member := nodes[1].Client(t, kgo.ConsumerGroup(group), kgo.ConsumeTopics("in"), kgo.DisableAutoCommit())
		must.NoError(t, member.PollFetches(harness.Context(t)).Err())
		must.NoError(t, member.CommitUncommittedOffsets(harness.Context(t)))
		commit(t, src.Admin(t), group, "in", 7)
	}
	commit(t, src.Admin(t), "idle", "in", 5)
	early := startReader(t, nodes[1], "early", "in") // it commits nothing, like an application whose writes are rejected
	early.awaitNext(t, 10)
	commit(t, src.Admin(t), "early", "in", 3)

	for _, node := range []*harness.Broker{nodes[1], nodes[2]} { // the second run is a repetition
		requireText(t, terminal(t, node)(3, "", "mirror", "switchover", "m", "--yes"), "NOT_SWITCHED", "3 groups", "(g0, g1, g2)")
	}
	if at := committed(t, nodes[1].Admin(t), "idle", "in", 0); at != 5 {
		t.Errorf("the group without members is at %d", at)
	}
	early.requireRestartAt(t, 3)
}
