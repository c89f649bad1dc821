package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// omission is a way in which a mirror lacks a part of its source.
type omission struct {
	spec mirrorconfig.Spec
	// text is in every report. afterRestart is in those of a node that has not reached the source since its start.
	text, afterRestart string
	// status stands in for "Ready for a failover".
	status string
}

const partlyReady, notReady = "would leave a part of the source behind", "Not ready for a failover"

var omissions = map[string]omission{
	"topic filter": {
		spec: mirrorconfig.Spec{Topics: "orders"}, status: partlyReady,
		text: "topic filter leaves out: audit", afterRestart: "topic filter leaves out: audit",
	},
	"group filter": {
		spec: mirrorconfig.Spec{Groups: "other"}, status: partlyReady,
		text: "group filter leaves out: billing", afterRestart: `any group that does not match "other"`,
	},
	"no ACL sync": {
		spec:   mirrorconfig.Spec{Settings: map[string]string{"mirror.acl.sync.ms": "-1"}},
		status: notReady, text: "leave out ACLs of: User:alice", afterRestart: "copies no ACL",
	},
	"ACL filter": {
		spec:   mirrorconfig.Spec{Settings: map[string]string{"mirror.acl.include": "GROUP"}},
		status: notReady, text: "leave out ACLs of: User:alice", afterRestart: "can leave out ACLs",
	},
}

// startWithRights mirrors a source that has two topics, a group, an application's ACL and a broker's.
func startWithRights(t *testing.T, spec mirrorconfig.Spec) (src, standby *harness.Broker) {
	t.Helper()
	enforced := []harness.Option{
		fewOffsets, harness.WithSetting("authorizer", "acl"), harness.WithSetting("super.users", "User:ANONYMOUS"),
	}
	src, standby = harness.StartBroker(t, enforced...), harness.StartBroker(t, enforced...)
	for _, topic := range []string{"orders", "audit"} {
		src.CreateTopic(t, topic, 1, nil)
		src.Produce(t, topic, 0, "a", "b")
	}
	commit(t, src.Admin(t), "billing", "orders", 1)
	for _, grant := range []*kadm.ACLBuilder{
		kadm.NewACLs().Topics("orders").Allow("User:alice").Operations(kadm.OpRead),
		kadm.NewACLs().Clusters().Allow("User:broker").Operations(kadm.OpClusterAction),
	} {
		_, err := src.Admin(t).CreateACLs(harness.Context(t), grant.AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral))
		must.NoError(t, err)
	}
	spec.Bootstrap = []string{src.Addr}
	mirrorOf(t, standby, spec)
	awaitEnd(t, standby, "orders", 0, 2)
	terminal(t, standby)(0, "", "mirror", "wait", "m")
	return src, standby
}

func (o omission) start(t *testing.T) (src, standby *harness.Broker) {
	t.Helper()
	src, standby = startWithRights(t, o.spec)
	harness.Eventually(t, "the status has the omission", func() bool {
		return slices.ContainsFunc(status(t, standby).LeftBehind, func(n verdict.Note) bool { return strings.Contains(n.Detail, o.text) })
	})
	return src, standby
}

func TestASwitchoverWarnsOfWhatTheFiltersLeaveOut(t *testing.T) {
	t.Parallel()
	for name, o := range omissions {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, standby := o.start(t)
			run := terminal(t, standby)
			harness.Eventually(t, "the status says "+o.status, func() bool {
				return strings.Contains(run(0, "", "mirror", "status", "m"), o.status)
			})
			requireText(t, run(0, "", "mirror", "switchover", "m", "--dry-run"), "WARNING: LEFT_BEHIND", o.text)
			requireText(t, run(1, "no", "mirror", "switchover", "m"), "WARNING: LEFT_BEHIND", o.text)
			requireText(t, run(0, "", "mirror", "switchover", "m", "--yes"), "WARNING: LEFT_BEHIND", o.text)
			standby.Produce(t, "orders", 0, "c")
		})
	}
}

func TestAFailoverWarnsOfWhatTheFiltersLeaveOut(t *testing.T) {
	t.Parallel()
	for name, o := range omissions {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			src, standby := o.start(t)
			src.Stop(t)
			requireText(t, terminal(t, standby)(0, "", "mirror", "failover", "m", "--dry-run"), "WARNING: LEFT_BEHIND", o.text)
			standby = standby.Restart(t)
			run := terminal(t, standby)
			// The mirror is too young for its history to have the group's earlier offsets.
			result := run(0, "", "mirror", "failover", "m", "--yes", "--groups-ahead", "reread")
			requireText(t, result, "WARNING: LEFT_BEHIND", o.afterRestart)
			standby.Produce(t, "orders", 0, "c")
		})
	}
}

func TestAMirrorOfEverythingLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	src, standby := startWithRights(t, mirrorconfig.Spec{})
	src.Stop(t)
	if said := terminal(t, standby)(0, "", "mirror", "failover", "m", "--yes"); strings.Contains(said, "LEFT_BEHIND") {
		t.Error(said)
	}
}

func TestAFailoverThatLacksASelectedTopicExits3(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t, fewOffsets)
	standby := harness.StartBroker(t, fewOffsets)
	for _, topic := range []string{"orders", "audit", "taken"} {
		src.CreateTopic(t, topic, 1, nil)
		src.Produce(t, topic, 0, "a")
	}
	standby.CreateTopic(t, "taken", 1, nil)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, standby, "orders", 0, 1)
	awaitEnd(t, standby, "audit", 0, 1)
	src.Stop(t)
	const lacking = "has not copied all partitions of: taken."
	run := terminal(t, standby)
	requireText(t, run(0, "", "mirror", "failover", "m", "--dry-run"), lacking)
	run(0, "", "mirror", "failover", "m", "--topic", "audit", "--yes")
	requireText(t, run(3, "", "mirror", "failover", "m", "--yes"), lacking)
}

func TestAFailedHookFailsTheCommand(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ operation, fault string }{
		{"failover", "fail-standby"}, {"switchover", "fail-standby"}, {"switchover", "fail-cut"},
	} {
		t.Run(c.operation+" "+c.fault, func(t *testing.T) {
			t.Parallel()
			hook := newScriptedHook(t)
			_, b, _ := startRouted(t, 1, hook.setting())
			repair := hook.misbehave(t, c.fault)
			run := terminal(t, b.any())
			requireText(t, run(3, "", "mirror", c.operation, "m", "--yes"), "ROUTE_FAILED", "the route hook has failed")
			b.write(t, 1, "promoted", 1)
			repair()
			run(0, "", "mirror", c.operation, "m", "--yes")
		})
	}
}
