package e2e

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	reports "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// mirrorGroups mirrors the topics a and b, in both of which each group has committed offset 1.
func mirrorGroups(t *testing.T, groups ...string) (source, standby *harness.Broker) {
	source, standby = harness.StartBroker(t), startStandby(t, quickHistory()...)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	for _, topic := range []string{"a", "b"} {
		source.CreateTopic(t, topic, 1, nil)
		source.Produce(t, topic, 0, "x", "y")
		for _, group := range groups {
			commit(t, source.Admin(t), group, topic, 1)
		}
	}
	for _, group := range groups {
		awaitOffsets(t, standby, group, 1, 1)
	}
	return source, standby
}

func awaitOffsets(t *testing.T, b *harness.Broker, group string, inA, inB int64) {
	t.Helper()
	admin := b.Admin(t)
	harness.Eventually(t, "the offsets of "+group, func() bool {
		offsets, err := admin.FetchOffsets(t.Context(), group)
		at := func(topic string) int64 {
			if o, exists := offsets.Lookup(topic, 0); exists {
				return o.At
			}
			return -1
		}
		return (err == nil || errors.Is(err, kerr.GroupIDNotFound)) && at("a") == inA && at("b") == inB
	})
}

// awaitGroupRounds returns after enough syncs to have copied any earlier deletion.
func awaitGroupRounds(t *testing.T, source, standby *harness.Broker) {
	for _, offset := range []int64{1, 2, 1, 2} {
		commit(t, source.Admin(t), "clock", "a", offset)
		awaitOffsets(t, standby, "clock", offset, -1)
	}
}

// deleteWholeAndPart deletes the group whole, and the offset of the group part in topic b.
func deleteWholeAndPart(t *testing.T, source *harness.Broker) {
	t.Helper()
	_, err := source.Admin(t).DeleteGroup(t.Context(), "whole")
	must.NoError(t, err)
	_, err = source.Admin(t).DeleteOffsets(t.Context(), "part", kadm.TopicsSet{"b": {0: {}}})
	must.NoError(t, err)
}

func TestDeletedOffsetsAreDeletedOnTheStandby(t *testing.T) {
	t.Parallel()
	source, standby := mirrorGroups(t, "whole", "part", "stays")
	commit(t, standby.Admin(t), "local", "a", 1)
	deleteWholeAndPart(t, source)
	awaitOffsets(t, standby, "whole", -1, -1)
	awaitOffsets(t, standby, "part", 1, -1)
	awaitOffsets(t, standby, "stays", 1, 1)
	awaitOffsets(t, standby, "local", 1, -1)

	commit(t, source.Admin(t), "part", "b", 1)
	awaitOffsets(t, standby, "part", 1, 1)
}

func TestARestoreDoesNotReviveDeletedOffsets(t *testing.T) {
	t.Parallel()
	source, standby := mirrorGroups(t, "whole", "part", "stays")
	deleteWholeAndPart(t, source)
	awaitOffsets(t, standby, "whole", -1, -1)
	awaitOffsets(t, standby, "part", 1, -1)

	op := operate(t, standby)
	now := types.Millis(time.Now().UnixMilli())
	harness.Eventually(t, "the history has this moment", func() bool { return historyOf(op).To > now })
	var restored reports.Restore
	op.json(&restored, "mirror", "restore", "m", "--at", moment(t, op), "--topic", "b", "--prefix", "old.", "--dry-run")
	if len(restored.Groups) != 1 {
		t.Fatalf("the restore has the groups %+v, want only stays", restored.Groups)
	}
}

func TestOffsetsThatWereDeletedDuringARestartAreDeletedHere(t *testing.T) {
	t.Parallel()
	source, standby := mirrorGroups(t, "whole", "part", "stays")
	commit(t, standby.Admin(t), "local", "a", 1)
	awaitGroupRounds(t, source, standby)
	op, now := operate(t, standby), types.Millis(time.Now().UnixMilli())
	harness.Eventually(t, "the history has this moment", func() bool { return historyOf(op).To > now })
	standby.Stop(t)
	deleteWholeAndPart(t, source)
	standby = standby.Restart(t)
	awaitOffsets(t, standby, "whole", -1, -1)
	awaitOffsets(t, standby, "part", 1, -1)
	awaitOffsets(t, standby, "stays", 1, 1)
	awaitOffsets(t, standby, "local", 1, -1)
}

func TestAKeptCopyKeepsItsOffsets(t *testing.T) {
	t.Parallel()
	source, standby := mirrorGroups(t, "app")
	_, err := source.Admin(t).DeleteTopic(t.Context(), "b")
	must.NoError(t, err)
	awaitOffsets(t, source, "app", 1, -1)
	awaitGroupRounds(t, source, standby)
	awaitOffsets(t, standby, "app", 1, 1)
}

func TestAGroupThatTheFilterLeavesOutKeepsItsOffsets(t *testing.T) {
	t.Parallel()
	source, standby := mirrorGroups(t, "app")
	_, err := standby.Mirrors().Alter(t.Context(), "m", mirror.Alteration{Groups: new("clock")})
	must.NoError(t, err)
	awaitGroupRounds(t, source, standby)
	awaitOffsets(t, standby, "app", 1, 1)
}

func TestSettingsOfAShareGroupAreCopiedBeforeItExists(t *testing.T) {
	t.Parallel()
	const key = "share.isolation.level"
	source, standby := mirrorGroups(t)
	for _, change := range []kmsg.IncrementalAlterConfigsRequestResourceConfig{
		{Name: key, Value: new("read_committed")},
		{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete},
	} {
		req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change},
		}}}
		_, err := req.RequestWith(t.Context(), source.Client(t))
		must.NoError(t, err)
		harness.Eventually(t, "the standby follows the setting", func() bool {
			_, isSet := standby.Image().ConfigsOf(meta.Entity{Group: "workers"})[key]
			return isSet == (change.Value != nil)
		})
	}
}

func TestThreeNodesKeepTheOffsetsThatMostGroupsLoseAtOnce(t *testing.T) {
	t.Parallel()
	cluster, groups := harness.StartCluster(t, 1), harness.Values("lost", 12)
	source := cluster.Nodes[1]
	standby := startFarStandby(t, source.Addr).Nodes[1]
	source.CreateTopic(t, "a", 1, nil)
	source.Produce(t, "a", 0, "x", "y")
	for _, group := range groups {
		commit(t, source.Admin(t), group, "a", 1)
	}
	awaitGroupRounds(t, source, standby)
	for _, group := range groups {
		awaitOffsets(t, standby, group, 1, -1)
	}
	must.NoError(t, standby.Mirrors().Pause(t.Context(), "m"))
	_, err := source.Admin(t).DeleteGroups(t.Context(), groups...)
	cluster.Elect(t, "__consumer_offsets", 1, nil) // which can lose offsets
	must.NoError(t, err, standby.Mirrors().Resume(t.Context(), "m"))
	awaitGroupRounds(t, source, standby)
	for _, group := range groups {
		if got := committed(t, standby.Admin(t), group, "a", 0); got != 1 {
			t.Errorf("the group %s is at %d, want 1", group, got)
		}
	}
	const kept = "may have lost rather than deleted the offsets"
	awaitNote(t, standby, verdict.Warn, kept)
	_, err = standby.Admin(t).DeleteGroups(t.Context(), groups...)
	must.NoError(t, err)
	harness.Eventually(t, "the check no longer names them", func() bool {
		check, err := standby.Mirrors().Check(t.Context(), "m")
		return err == nil && !slices.ContainsFunc(check.Items, func(n verdict.Note) bool { return strings.Contains(n.Detail, kept) })
	})
}

func TestTheDeletionOfAllGroupsIsCopiedIfTheSourceCannotHaveLostThem(t *testing.T) {
	t.Parallel()
	groups := harness.Values("deleted", 12)
	source, standby := mirrorGroups(t, groups...)
	awaitGroupRounds(t, source, standby)
	must.NoError(t, standby.Mirrors().Pause(t.Context(), "m"))
	_, err := source.Admin(t).DeleteGroups(t.Context(), groups...)
	must.NoError(t, err, standby.Mirrors().Resume(t.Context(), "m"))
	for _, group := range groups {
		awaitOffsets(t, standby, group, -1, -1)
	}
}
