package e2e

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/acl"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

// withKeptCopy mirrors the topics live and gone, and deletes the second at the source.
func withKeptCopy(t *testing.T) (source, standby *harness.Broker) {
	source, standby = harness.StartBroker(t), startStandby(t)
	for _, topic := range []string{"live", "gone"} {
		source.CreateTopic(t, topic, 1, nil)
		source.Produce(t, topic, 0, "old")
	}
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitEnd(t, standby, "live", 0, 1)
	awaitEnd(t, standby, "gone", 0, 1)
	if _, err := source.Admin(t).DeleteTopic(harness.Context(t), "gone"); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "the copy is kept", func() bool { return statusOf(t, standby, "gone", 0).Kept })
	return source, standby
}

// awaitNote waits until the check has an item of the level that contains the text.
func awaitNote(t *testing.T, standby *harness.Broker, level verdict.Level, text string) {
	t.Helper()
	harness.Eventually(t, "the check reports "+text, func() bool {
		check, err := standby.Mirrors().Check(harness.Context(t), "m")
		return err == nil && slices.ContainsFunc(check.Items, func(n verdict.Note) bool { return n.Level == level && strings.Contains(n.Detail, text) })
	})
}

func messagesOf(standby *harness.Broker, kind string) (messages []string) {
	for _, e := range standby.Mirrors().Events() {
		if e.Kind == kind {
			messages = append(messages, e.Message)
		}
	}
	return messages
}

func TestKeptCopyBlocksNothing(t *testing.T) {
	t.Parallel()
	_, standby := withKeptCopy(t)
	ctx, m := harness.Context(t), standby.Mirrors()
	if st := status(t, standby); st.State != "RUNNING" || st.Reason != "" {
		t.Errorf("the mirror is %s: %s", st.State, st.Reason)
	}
	awaitReason(t, standby, "gone", 0, core.SourceTopicGone)
	awaitNote(t, standby, verdict.Pass, "kept here: gone")
	for s := range m.Stats() {
		if s.Topic == "gone" && (s.State != "KEPT" || s.LossMs != 0) {
			t.Errorf("the metrics would raise an alert: %+v", s)
		}
	}
	if v, err := m.Verify(ctx, "m", nil); err != nil || !v.Equal || !slices.Equal(v.Kept, []string{"gone"}) {
		t.Errorf("verify: %+v, %v", v, err)
	}
	d, err := m.Drill(ctx, "m", mirrorstatus.DrillRequest{Drill: "d"})
	if err != nil || len(d.Partitions) != 1 || !d.Partitions[0].Proved {
		t.Errorf("drill: %+v, %v", d, err)
	}
	if _, err := m.Switchover(ctx, "m", mirrorstatus.SwitchoverRequest{}); err != nil {
		t.Fatal(err)
	}
	if _, exists := standby.Image().TopicByName("gone"); exists {
		t.Error("the switchover has brought the deleted topic back")
	}
}

func TestKeptCopyDoesNotHoldTheConsistentPointBack(t *testing.T) {
	t.Parallel()
	source, standby := withKeptCopy(t)
	ctx, m := harness.Context(t), standby.Mirrors()
	producer := source.Client(t, kgo.TransactionalID("app"))
	must.NoError(t, producer.BeginTransaction())
	produceTo(t, producer, "live", 0, "committed")
	must.NoError(t, producer.EndTransaction(ctx, kgo.TryCommit))
	awaitEnd(t, standby, "live", 0, 3)
	harness.Eventually(t, "the point includes the transaction", func() bool {
		p, err := m.PreviewConsistent(ctx, "m", nil)
		return err == nil && p.Records == 0
	})
	if st, err := m.FailoverConsistent(ctx, "m", nil, ""); err != nil || len(st.Partitions) != 1 || st.Partitions[0].End != 3 {
		t.Fatalf("failover: %+v, %v", st, err)
	}
	req := mirrorstatus.FailbackRequest{PreviewRequest: mirrorstatus.PreviewRequest{Rollback: true}}
	plan, err := m.Preview(ctx, "m", req.PreviewRequest)
	if req.Plan = plan.Plan; err == nil {
		_, err = m.Failback(ctx, "m", req)
	}
	must.NoError(t, err)
	awaitEnd(t, standby, "live", 0, 3)
	checkVerify(t, standby)
	if _, err := m.Drill(ctx, "m", mirrorstatus.DrillRequest{Drill: "d", DryRun: true}); err != nil {
		t.Error(err)
	}
}

func TestDropKeptChecksItsPlanAndTopics(t *testing.T) {
	t.Parallel()
	_, standby := withKeptCopy(t)
	ctx, m := harness.Context(t), standby.Mirrors()
	if _, err := m.DropKept(ctx, "m", mirrorstatus.RemovalRequest{Plan: "outdated"}); !errors.Is(err, mirrorstatus.ErrPlan) {
		t.Errorf("with an outdated plan: %v", err)
	}
	if _, err := m.DropKept(ctx, "m", mirrorstatus.RemovalRequest{Topics: []string{"gone", "live"}}); !errors.Is(err, mirrorconfig.ErrSpec) {
		t.Errorf("with a live topic: %v", err)
	}
	if _, err := m.DropKept(ctx, "m", mirrorstatus.RemovalRequest{Topics: []string{"gone"}}); err != nil {
		t.Fatal(err)
	}
	if got := messagesOf(standby, "KEPT_COPY_DROPPED"); len(got) != 1 {
		t.Errorf("events: %q", got)
	}
}

// governed is a source with three topics, each with a retention setting, an ACL and a quota of its name.
type governed struct {
	t   *testing.T
	adm *kadm.Client
}

var governedNames = []string{"a", "b", "c"}

// set adds or removes the setting, ACL and quota of each name, in one request per kind.
func (g governed) set(present bool, names ...string) {
	g.t.Helper()
	ctx := harness.Context(g.t)
	acls := kadm.NewACLs().Allow("User:app").AllowHosts("*").Topics(names...).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)
	config := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: "retention.ms"}
	var errs [3]error
	if present {
		config.Op, config.Value = kadm.SetConfig, kadm.StringPtr("-1")
		_, errs[0] = g.adm.CreateACLs(ctx, acls)
	} else {
		_, errs[0] = g.adm.DeleteACLs(ctx, acls)
	}
	_, errs[1] = g.adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{config}, names...)
	var quotas []kadm.AlterClientQuotaEntry
	for _, name := range names {
		quotas = append(quotas, kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &name}},
			Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1 << 20, Remove: !present}}})
	}
	_, errs[2] = g.adm.AlterClientQuotas(ctx, quotas)
	must.NoError(g.t, errs[:]...)
}

// governedCounts counts the standby's retention settings, ACLs and quotas.
func governedCounts(standby *harness.Broker) (counts [3]int) {
	image := standby.Image()
	for _, name := range governedNames {
		if t, ok := image.TopicByName(name); ok && t.Record.Configs["retention.ms"] == "-1" {
			counts[0]++
		}
	}
	return [3]int{counts[0], len(slices.Collect(image.ACLs().All())), len(slices.Collect(image.EntityConfigs()))}
}

func awaitGoverned(t *testing.T, standby *harness.Broker, n int) {
	t.Helper()
	harness.Eventually(t, "settings, ACLs and quotas are copied", func() bool { return governedCounts(standby) == [3]int{n, n, n} })
}

func mirrorGoverned(t *testing.T, names ...string) (g governed, c *kgo.Client, standby *harness.Broker,
	front *relay.Link, k *kfake.Cluster) {
	k, c = newKfake(t, kfake.NumBrokers(1), kfake.ClusterID("source"), kfake.SeedTopics(1, governedNames...))
	g, front = governed{t, kadm.NewClient(c)}, relay.StartLink(t, k.ListenAddrs()[0])
	g.set(true, names...)
	produceTo(t, c, "b", 0, "0", "1")
	commit(t, g.adm, "app", "b", 1)
	standby = startStandby(t, harness.WithSetting("mirror.acl.sync.ms", "100"))
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{front.Addr().String()}})
	awaitGoverned(t, standby, len(names))
	awaitEnd(t, standby, "b", 0, 2)
	adm := standby.Admin(t)
	harness.Eventually(t, "the group is copied", func() bool { return committed(t, adm, "app", "b", 0) == 1 })
	return g, c, standby, front, k
}

func TestLostSettingsAndQuotasAreHeld(t *testing.T) {
	t.Parallel()
	g, c, standby, _, _ := mirrorGoverned(t, governedNames...)
	g.set(false, "a")
	awaitGoverned(t, standby, 2)
	harness.Eventually(t, "each removal is an event", func() bool { return len(messagesOf(standby, "SYNC_REMOVED")) == 3 })

	g.set(false, "b", "c")
	for _, what := range []string{"2 quotas", "2 topic settings"} {
		awaitNote(t, standby, verdict.Fail, "appears to have lost "+what)
	}
	harness.Eventually(t, "the holds are recorded", func() bool {
		e, _ := standby.Image().Mirror("m")
		return len(e.Record.HeldRemovals) == 2 && governedCounts(standby) == [3]int{2, 0, 2} // the ACLs are revoked
	})
	standby.Stop(t)
	g.set(true, "c") // what is left looks like a single deletion
	var start kadm.Offsets
	start.AddOffset("b", 0, 2, -1)
	if _, err := g.adm.DeleteRecords(harness.Context(t), start); err != nil { // as the default retention would
		t.Fatal(err)
	}
	produceTo(t, c, "b", 0, "2")
	standby = standby.Restart(t)
	for _, what := range []string{"1 quota;", "1 topic setting;"} {
		awaitNote(t, standby, verdict.Fail, "appears to have lost "+what)
	}
	awaitEnd(t, standby, "b", 0, 3)
	harness.Eventually(t, "the restored ACL is copied", func() bool { return standby.Image().ACLs().Len() == 1 })
	if got, p := governedCounts(standby), statusOf(t, standby, "b", 0); got != [3]int{2, 1, 2} || p.Start != 0 {
		t.Fatalf("the standby has %v, and its log starts at %d", got, p.Start)
	}

	if r, err := standby.Mirrors().AcceptRemovals(harness.Context(t), "m", mirrorstatus.RemovalRequest{}); err != nil || len(r.Items) != 2 {
		t.Fatalf("accept: %+v, %v", r, err)
	}
	if got := governedCounts(standby); got != [3]int{1, 1, 1} {
		t.Errorf("after accepting, the standby has %v", got)
	}
	harness.Eventually(t, "the accepted removals are events", func() bool { return len(messagesOf(standby, "SYNC_REMOVED")) >= 7 })
	if check, err := standby.Mirrors().Check(harness.Context(t), "m"); err != nil || slices.ContainsFunc(check.Items, func(n verdict.Note) bool { return n.Kind == verdict.Held }) {
		t.Errorf("after accepting: %+v, %v", check, err)
	}
}

func TestAFailoverOfTheLostTopicsKeepsTheirACLs(t *testing.T) {
	t.Parallel()
	_, _, standby, front, k := mirrorGoverned(t, "a")
	empty, c := newKfake(t, kfake.NumBrokers(1), kfake.ClusterID("source"), kfake.SeedTopics(1, "new", "newer"))
	k.Close()
	front.SetTarget(empty.ListenAddrs()[0])
	standby = standby.Restart(t)
	awaitNote(t, standby, verdict.Fail, "1 ACL;")
	for _, name := range governedNames {
		standby.AwaitServed(t, name)
	}
	if _, err := standby.Mirrors().Failover(harness.Context(t), "m", governedNames); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"new", "newer"} { // the second sync begins after the failover
		governed{t, kadm.NewClient(c)}.set(true, name)
		harness.Eventually(t, "a new ACL is copied", func() bool { return hasACLOn(standby, name) })
	}
	if !hasACLOn(standby, "a") {
		t.Errorf("the failed-over topic has lost its ACL: %q", messagesOf(standby, "SYNC_REMOVED"))
	}

	awaitNote(t, standby, verdict.Warn, "topics that have since failed over")
	accepted, err := standby.Mirrors().AcceptRemovals(harness.Context(t), "m", mirrorstatus.RemovalRequest{})
	if err != nil || accepted.Items[0].Kind != "topic" {
		t.Fatalf("accept: %+v, %v", accepted, err)
	}
	if e, _ := standby.Image().Mirror("m"); e.Record.SourceLoss != nil || !standby.RecordOf("a", 0).Writable {
		t.Errorf("the loss is %+v, and the topic %+v", e.Record.SourceLoss, standby.RecordOf("a", 0))
	}
}

func hasACLOn(b *harness.Broker, topic string) bool {
	for e := range b.Image().ACLs().All() {
		if e.Record.Binding().Name == topic {
			return true
		}
	}
	return false
}

func TestEmptySourceRemovesNothing(t *testing.T) {
	t.Parallel()
	for id, report := range map[string]string{"source": "appears to have lost its state", "another": `"another"`} {
		t.Run(id, func(t *testing.T) {
			_, _, standby, front, k := mirrorGoverned(t, "a")
			empty, _ := newKfake(t, kfake.NumBrokers(1), kfake.ClusterID(id), kfake.SeedTopics(1, "a", "new"))
			k.Close() // first, so that one sync cannot read from both clusters
			front.SetTarget(empty.ListenAddrs()[0])
			standby = standby.Restart(t)
			awaitNote(t, standby, verdict.Fail, report)
			if id == "source" {
				awaitNote(t, standby, verdict.Fail, "1 ACL;")
				awaitNote(t, standby, verdict.Fail, "1 quota;")
				awaitReason(t, standby, "b", 0, core.SourceTopicGone)
				standby = standby.Restart(t)
				awaitNote(t, standby, verdict.Fail, report)
			}
			r, _ := standby.Mirrors().DropKept(harness.Context(t), "m", mirrorstatus.RemovalRequest{})
			if p := statusOf(t, standby, "b", 0); p.Kept || len(r.Items) > 0 {
				t.Errorf("a lost topic counts as a kept copy: %+v, %+v", p, r)
			}
			standby.AwaitServed(t, "b")
			if _, err := standby.Mirrors().Failover(harness.Context(t), "m", nil); err != nil {
				t.Fatal(err)
			}
			got, offset := governedCounts(standby), committed(t, standby.Admin(t), "app", "b", 0)
			if events := messagesOf(standby, "SYNC_REMOVED"); got != [3]int{1, 1, 1} || offset != 1 || events != nil || len(standby.Consume(t, "b", 0, 0, 2)) != 2 {
				t.Errorf("the standby has %v and offset %d; events: %q", got, offset, events)
			}
		})
	}
}

func TestDropKeptCommand(t *testing.T) {
	t.Parallel()
	_, standby := withKeptCopy(t)
	run := terminal(t, standby)
	run(0, "", "mirror", "wait", "m", "--timeout", harness.Patience.String())
	requireText(t, run(0, "", "mirror", "status", "m"), "KEPT", "mirror drop-kept m")
	requireText(t, run(0, "", "mirror", "verify", "m"), "has deleted their topics: gone")
	run(0, "", "mirror", "refetch", "m")
	requireText(t, run(0, "", "mirror", "accept-removals", "m", "--yes"), "nothing to remove")
	requireText(t, run(2, "", "mirror", "drop-kept", "m"), "add --yes")
	requireText(t, run(0, "", "mirror", "drop-kept", "m", "--dry-run"), "gone", "nothing was changed")
	requireText(t, run(1, "no", "mirror", "drop-kept", "m"), "not confirmed")
	if len(status(t, standby).Partitions) != 2 {
		t.Fatal("a copy was dropped without confirmation")
	}
	requireText(t, run(0, "m", "mirror", "drop-kept", "m"), "done: 1 item")
	if st := status(t, standby); len(st.Partitions) != 1 || st.Partitions[0].Topic != "live" {
		t.Errorf("partitions: %+v", st.Partitions)
	}
}

func TestConsistentFailoverAfterTheSourceCameBackEmpty(t *testing.T) {
	t.Parallel()
	standby := startStandby(t, fewOffsets)
	src := laggingOutput(t, standby)
	id := src.ClusterID()
	src.Stop(t)
	empty, _ := newKfake(t, kfake.NumBrokers(1), kfake.ClusterID(id))
	if _, err := standby.Mirrors().Alter(harness.Context(t), "m", mirror.Alteration{Bootstrap: empty.ListenAddrs()}); err != nil {
		t.Fatal(err)
	}
	awaitNote(t, standby, verdict.Fail, "appears to have lost its state")
	awaitReason(t, standby, "in", 0, core.SourceTopicGone)
	awaitReason(t, standby, "out", 0, core.SourceTopicGone)
	requireOffsetsMatchOutput(t, standby)
}

func TestRetiredBootstrapAddress(t *testing.T) {
	t.Parallel()
	k, c := newKfake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	front, standby := relay.StartLink(t, k.ListenAddrs()[0]), startStandby(t)
	produceTo(t, c, "t", 0, "0")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{front.Addr().String()}})
	awaitEnd(t, standby, "t", 0, 1)
	front.Close()
	awaitNote(t, standby, verdict.Warn, "no configured address of the source responds")
	checkVerify(t, standby)
	standby = standby.Restart(t)
	produceTo(t, c, "t", 0, "1")
	awaitEnd(t, standby, "t", 0, 2)
}

func TestDeletedUsersAreRemoved(t *testing.T) {
	t.Parallel()
	cert, key := filepath.Join(t.TempDir(), "cert.pem"), filepath.Join(t.TempDir(), "key.pem")
	writeCertificate(t, cert, key)
	source, standby := guardedBroker(t, overTLS(cert, key)...), guardedBroker(t)
	for _, user := range []string{"mirror", "a", "b", "c"} {
		setPassword(t, source, user, "secret")
	}
	grant(t, source, allowed("mirror", acl.Alter, acl.Cluster, acl.ClusterName))
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{at(t, source, "SASL_SSL")}, ClientConfig: map[string]string{
		"security.protocol": "SASL_SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": cert, "sasl.mechanism": "SCRAM-SHA-512",
		"sasl.jaas.config": `org.apache.kafka.common.security.scram.ScramLoginModule required username="mirror" password="secret";`}})
	copied := func() int { return len(slices.Collect(standby.Image().Scrams())) }
	remove := func(mechanism kadm.ScramMechanism, users ...string) {
		var list []kadm.DeleteSCRAM
		for _, user := range users {
			list = append(list, kadm.DeleteSCRAM{User: user, Mechanism: mechanism})
		}
		if out, err := source.Admin(t).AlterUserSCRAMs(harness.Context(t), list, nil); err != nil || out.Error() != nil {
			t.Fatal(out, err)
		}
	}
	harness.Eventually(t, "the users are copied", func() bool { return copied() == 8 })
	remove(kadm.ScramSha256, "a")
	remove(kadm.ScramSha512, "a")
	harness.Eventually(t, "one deleted user is removed, with events", func() bool { return copied() == 6 && len(messagesOf(standby, "SYNC_REMOVED")) == 2 })
	standby.Stop(t)
	remove(kadm.ScramSha256, "b", "c")
	remove(kadm.ScramSha512, "b", "c")
	standby = standby.Restart(t)
	harness.Eventually(t, "all users but the mirror's are removed", func() bool { return copied() == 2 })
}
