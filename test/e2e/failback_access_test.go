package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func TestAFormerPrimaryFollowsTheACLsAndQuotasThatItOnceSet(t *testing.T) {
	t.Parallel()
	const rate = "consumer_byte_rate"
	options := []harness.Option{
		harness.WithSetting("authorizer", "acl"), harness.WithSetting("super.users", "User:ANONYMOUS"),
		harness.WithSetting("mirror.config.sync.ms", "100"), harness.WithSetting("mirror.acl.sync.ms", "100"),
	}
	a, _ := startSideWith(t, "A", 1, options...)
	b, _ := startSideWith(t, "B", 1, options...)
	await := func(s *side, quota string, users ...string) {
		t.Helper()
		harness.Eventually(t, s.name+" has the ACLs and the quota", func() bool {
			got := s.any().Image().ConfigsOf(meta.Entity{Client: meta.Named("app")})[rate]
			return got == quota && slices.Equal(principals(s.any()), users)
		})
	}
	revoked := allowed("revoked", acl.Read, acl.Topic, backTopic)
	ofNodes := allowed("node", acl.ClusterAction, acl.Cluster, "kafka-cluster")
	grant(t, a.any(), revoked, ofNodes, allowed("kept", acl.Read, acl.Topic, backTopic))
	setClientQuota(t, a.any(), "app", rate, 1000)
	b.mirrorOf(t, a, 1)
	await(b, "1000", "kept", "revoked")
	b.failOver(t, 1)

	grant(t, a.any(), allowed("unmirrored", acl.Read, acl.Topic, backTopic))
	grant(t, b.any(), allowed("new", acl.Read, acl.Topic, backTopic))
	setClientQuota(t, b.any(), "new", rate, 1)
	a.failBack(t, 0)
	await(a, "1000", "kept", "new", "node", "revoked")
	alterMirror(t, a.any(), mirror.Alteration{Settings: map[string]string{"mirror.acl.exclude": "*;*;*;*;User:local"}})
	grant(t, a.any(), allowed("local", acl.Read, acl.Topic, backTopic))
	alterMirror(t, a.any(), mirror.Alteration{Unset: []string{"mirror.acl.exclude"}})
	harness.Eventually(t, "A has copied the quotas", func() bool {
		return a.any().Image().ConfigsOf(meta.Entity{Client: meta.Named("new")})[rate] == "1"
	})

	deleteACLs(t, b.any(), revoked)
	setClientQuota(t, b.any(), "app", rate, 2000)
	await(a, "2000", "kept", "local", "new", "node")
}

func TestFormerPrimaryFollowsWhatWasRevokedMeanwhile(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ exportsKeys, isPartial, isEmptied bool }{
		"copied": {exportsKeys: true}, "added by hand": {}, "with a topic of its own": {isPartial: true},
		"after its records have expired": {isEmptied: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cert, key := newCertificate(t)
			a, b := lockedSideWithTLS(t, cert, key), lockedSideWithTLS(t, cert, key)
			specOf := func(src *harness.Broker) mirrorconfig.Spec {
				spec := mirrorconfig.Spec{Name: "m", Bootstrap: []string{at(t, src, "SASL_SSL")}, ClientConfig: overTLSLogIn(cert)}
				if !c.exportsKeys {
					spec.Bootstrap, spec.ClientConfig = []string{at(t, src, "SASL_PLAINTEXT")}, mirrorLogIn("between")
				}
				spec.Topics = "orders"
				return spec
			}
			a.CreateTopic(t, "orders", 1, nil)
			a.Produce(t, "orders", 0, "a")
			if c.isPartial {
				a.CreateTopic(t, "own", 1, nil)
			}
			users := []string{"changed", "deleted", "kept"}
			for _, user := range users {
				setPassword(t, a, user, "old")
				if !c.exportsKeys {
					setPassword(t, b, user, "old")
				}
			}
			revoked, kept := allowed("kept", acl.Write, acl.Topic, "orders"), allowed("kept", acl.Read, acl.Topic, "orders")
			grant(t, a, revoked, kept)
			mirrorOf(t, b, specOf(a))
			awaitOrigins(t, b, append(users, "mirror")...)
			harness.Eventually(t, "the ACLs are copied", func() bool { return b.Image().ACLs().Len() == 2 })
			awaitEnd(t, b, "orders", 0, 1)
			failover(t, b)
			setPassword(t, b, "changed", "new")
			removeUser(t, b, "deleted")
			deleteACLs(t, b, revoked)
			if c.isEmptied {
				deleted, err := a.Admin(t).DeleteRecords(t.Context(), kadm.Offsets{"orders": {0: {Topic: "orders", At: 1}}})
				must.NoError(t, err, deleted.Error())
			}

			if c.isPartial {
				grant(t, a, allowed("kept", acl.Write, acl.Topic, acl.Wildcard))
			}

			sessions := map[string]func() error{}
			for _, user := range users {
				sessions[user] = openSession(t, a, user, "old")
			}
			must.NoError(t, a.Mirrors().Create(t.Context(), specOf(b)))
			preview, _ := operate(t, a).run("mirror", "failback", "m", "--dry-run")
			if strings.Contains(preview, "are removed here") == c.isPartial {
				t.Errorf("the preview: %s", preview)
			}
			failBack := []string{"mirror", "failback", "m", "--yes"}
			if c.isPartial {
				_, said, code := operate(t, a).try(failBack...)
				if code != 1 || !strings.Contains(said, "User:kept") || !a.RecordOf("orders", 0).Writable {
					t.Fatalf("a failback that keeps a revoked grant exits %d: %s", code, said)
				}
				requireText(t, preview, "--accept kept-rights")
				failBack = append(failBack, "--accept", "kept-rights")
			}
			result, _ := operate(t, a).run(failBack...)
			if c.isPartial {
				requireText(t, result, "keeps its SCRAM users")
				harness.Eventually(t, "the grant on the topic is gone", func() bool { return !a.Image().ACLs().Has(revoked) })
				awaitNote(t, a, verdict.Fail, "revoked at the source before the failback")
				awaitNote(t, a, verdict.Warn, "able to authenticate here: deleted")
				must.NoError(t, sessions["deleted"]())
				return
			}
			harness.Eventually(t, "the revoked rights are gone", func() bool {
				return !a.Image().ACLs().Has(revoked) && credentialsOf(a, "deleted") == 0 && sessions["changed"]() != nil
			})
			if c.exportsKeys {
				harness.Eventually(t, "the new password is copied", func() bool { return credentialsOf(a, "changed") == 2 })
				openSession(t, a, "changed", "new")
			} else {
				awaitNote(t, a, verdict.Fail, "no credential here for changed")
			}
			must.NoError(t, sessions["kept"]())
			openSession(t, a, "mirror", "between")
			openSession(t, a, "broker", "inner")
			if !a.Image().ACLs().Has(kept) {
				t.Error("a grant that the source has is gone")
			}
		})
	}
}

// With one in-sync replica of the two that it needs, one topic waits, while the other one is copied.
func TestATopicWhoseFailbackIsAbandonedKeepsItsGrants(t *testing.T) {
	t.Parallel()
	options := []harness.Option{
		harness.WithSetting("authorizer", "acl"), harness.WithSetting("super.users", "User:ANONYMOUS"),
		harness.WithSetting("mirror.acl.sync.ms", "10"), harness.WithSetting("mirror.scram.sync.ms", "10"),
		harness.WithSetting("mirror.config.sync.ms", "100"),
	}
	a, cluster := startSideWith(t, "A", 3, options...)
	b, _ := startSideWith(t, "B", 1, options...)
	a.createTopic(t, 1)
	a.write(t, 1, "first", 3)
	leader := a.nodes[a.record(0).Leader]
	cluster.CreateTopic(t, "copied", []types.BrokerID{leader.NodeID()}, map[string]string{"min.insync.replicas": "1"})
	leader.Produce(t, "copied", 0, "a")
	mirrorOf(t, b.any(), mirrorconfig.Spec{Bootstrap: a.addresses()})
	awaitCopy(t, a, b, 1)
	awaitEnd(t, b.any(), "copied", 0, 1)
	b.failOver(t, 2)
	b.any().Produce(t, "copied", 0, "b")
	ofTopic, ofGroup := allowed("app", acl.Read, acl.Topic, backTopic), allowed("app", acl.Read, acl.Group, "app")
	grant(t, leader, ofTopic, ofGroup)
	setClientQuota(t, leader, "app", "consumer_byte_rate", 1000)
	setPassword(t, leader, "app", "secret")
	awaitSync := func(user string) {
		added := allowed(user, acl.Read, acl.Topic, "copied")
		grant(t, b.any(), added)
		harness.Eventually(t, "the ACLs are copied", func() bool { return leader.Image().ACLs().Has(added) })
	}
	for _, n := range a.nodes {
		if n != leader {
			n.Stop(t)
		}
	}
	harness.Eventually(t, "the leader is alone in sync", func() bool { return len(a.record(0).ISR) == 1 })
	must.NoError(t, leader.Mirrors().Create(t.Context(), mirrorconfig.Spec{Name: "m", Bootstrap: b.addresses()}))
	operate(t, leader).run("mirror", "failback", "m", "--yes")
	awaitSync("before")
	if acls := leader.Image().ACLs(); !acls.Has(ofTopic) || !acls.Has(ofGroup) {
		t.Error("a grant is gone while the failback can be abandoned")
	}
	_, err := leader.Mirrors().Abandon(harness.Context(t), "m", []string{backTopic})
	must.NoError(t, err)
	awaitSync("after")
	for _, kind := range []string{"1 ACL", "1 quota", "2 SCRAM credentials"} {
		awaitNote(t, leader, verdict.Fail, "the source lacks "+kind)
	}
	quota := func() string {
		return leader.Image().ConfigsOf(meta.Entity{Client: meta.Named("app")})["consumer_byte_rate"]
	}
	if acls := leader.Image().ACLs(); !acls.Has(ofTopic) || !acls.Has(ofGroup) || quota() == "" || credentialsOf(leader, "app") == 0 {
		t.Error("a right that the writable topic needs is gone")
	}
	operate(t, leader).run("mirror", "accept-removals", "m", "--yes")
	if acls := leader.Image().ACLs(); !acls.Has(ofTopic) || acls.Has(ofGroup) || quota() != "" || credentialsOf(leader, "app") > 0 {
		t.Error("the accepted removals are not those of the rights that name no topic")
	}
	later := allowed("later", acl.Read, acl.Group, "later")
	grant(t, b.any(), later)
	harness.Eventually(t, "a new grant is copied", func() bool { return leader.Image().ACLs().Has(later) })
	deleteACLs(t, b.any(), later)
	harness.Eventually(t, "its revocation is not held", func() bool { return !leader.Image().ACLs().Has(later) })
}

func TestAnAbandonedFailbackRestoresTheGroupsOffsets(t *testing.T) {
	t.Parallel()
	a, cluster := startSideWith(t, "A", 3, fewOffsets)
	b, _ := startSideWith(t, "B", 1, fewOffsets)
	cluster.CreateTopic(t, backTopic, []types.BrokerID{1, 2, 3}, map[string]string{"min.insync.replicas": "3"})
	a.write(t, 1, "first", 3)
	leader := a.nodes[1]
	commit(t, leader.Admin(t), "behind", backTopic, 1)
	mirrorOf(t, b.any(), mirrorconfig.Spec{Bootstrap: a.addresses()})
	awaitCopy(t, a, b, 1)
	b.pauseMirror(t)
	a.write(t, 1, "own", 2)
	commit(t, leader.Admin(t), "ahead", backTopic, 5)
	b.failOver(t, 1)
	commit(t, b.any().Admin(t), "behind", backTopic, 2)
	a.nodes[3].Stop(t) // the failback waits for a third replica
	cluster.AwaitISR(t, backTopic, 1, 2)
	must.NoError(t, leader.Mirrors().Create(t.Context(), mirrorconfig.Spec{Name: "m", Bootstrap: b.addresses()}))
	operate(t, leader).run("mirror", "failback", "m", "--yes")
	awaitGroupAt(t, leader, "ahead", backTopic, 3)
	loweredAt := leader.Now()
	harness.Eventually(t, "the groups have been read", func() bool { return syncOf(describe(t, leader), "groups").LastSuccess > loweredAt })
	operate(t, leader).run("mirror", "abandon", "m", "--yes")
	for group, want := range map[string]int64{"ahead": 5, "behind": 1} {
		if got := committed(t, leader.Admin(t), group, backTopic, 0); got != want {
			t.Errorf("the group %s is at %d, want %d", group, got, want)
		}
	}
}

// A standby's passwords have other salts than the source's, and it has users and grants of its own.
func TestAStandbyKeepsItsRightsInARollback(t *testing.T) {
	t.Parallel()
	src, standby := lockedSide(t), lockedSide(t)
	src.CreateTopic(t, "orders", 1, nil)
	src.Produce(t, "orders", 0, "a")
	for _, user := range []string{"alice", "bob"} {
		setPassword(t, src, user, "same")
		setPassword(t, standby, user, "same")
	}
	setPassword(t, standby, "local", "own")
	own := allowed("local", acl.Read, acl.Topic, "orders")
	grant(t, standby, own)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{at(t, src, "SASL_PLAINTEXT")}, ClientConfig: mirrorLogIn("between")})
	awaitOrigins(t, standby, "alice", "bob")
	awaitEnd(t, standby, "orders", 0, 1)
	failover(t, standby)
	operate(t, standby).run("mirror", "failback", "m", "--rollback", "--yes")

	removeUser(t, src, "bob")
	later := allowed("alice", acl.Read, acl.Topic, "orders")
	grant(t, src, later)
	harness.Eventually(t, "both syncs have run", func() bool {
		return credentialsOf(standby, "bob") == 0 && standby.Image().ACLs().Has(later)
	})
	openSession(t, standby, "alice", "same")
	openSession(t, standby, "local", "own")
	if !standby.Image().ACLs().Has(own) {
		t.Error("the standby's own grant is gone")
	}
}

func TestAFormerPrimaryLosesTheDenialsAndSettingsThatWereRemovedMeanwhile(t *testing.T) {
	t.Parallel()
	const rate, reset = "consumer_byte_rate", "share.auto.offset.reset"
	options := []harness.Option{
		harness.WithSetting("authorizer", "acl"), harness.WithSetting("super.users", "User:ANONYMOUS"),
		harness.WithSetting("mirror.config.sync.ms", "100"), harness.WithSetting("mirror.acl.sync.ms", "100"),
	}
	a, _ := startSideWith(t, "A", 1, options...)
	b, _ := startSideWith(t, "B", 1, options...)
	setReset := func(s *side, value string) {
		request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: reset, Value: &value}},
		}}}
		response, err := request.RequestWith(t.Context(), s.any().Client(t))
		must.NoError(t, err)
		must.NoError(t, kerr.ErrorForCode(response.Resources[0].ErrorCode))
	}
	await := func(s *side, quota, position string, users ...string) {
		t.Helper()
		harness.Eventually(t, s.name+" has the ACLs and the settings", func() bool {
			image := s.any().Image()
			return image.ConfigsOf(meta.Entity{Client: meta.Named("app")})[rate] == quota &&
				image.ConfigsOf(meta.Entity{Group: "workers"})[reset] == position && slices.Equal(principals(s.any()), users)
		})
	}
	denial := allowed("denied", acl.Read, acl.Topic, backTopic)
	denial.Permission = acl.Deny
	grant(t, a.any(), denial, allowed("kept", acl.Read, acl.Topic, backTopic))
	setClientQuota(t, a.any(), "app", rate, 1000)
	setReset(a, "earliest")
	b.mirrorOf(t, a, 1)
	await(b, "1000", "earliest", "denied", "kept")
	b.failOver(t, 1)

	deleteACLs(t, b.any(), denial)
	setClientQuota(t, b.any(), "app", rate, 2000)
	setReset(b, "latest")
	a.failBack(t, 0)
	await(a, "2000", "latest", "kept")
}

func alterMirror(t *testing.T, b *harness.Broker, a mirror.Alteration) {
	t.Helper()
	if _, err := b.Mirrors().Alter(harness.Context(t), "m", a); err != nil {
		t.Fatal(err)
	}
}

func TestOnlyAStandbyWarnsOfAPasswordThatItCannotCompare(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t), startStandby(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	jaas := filepath.Join(t.TempDir(), "jaas.conf")
	const users = `KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_app="secret"; };`
	must.NoError(t, os.WriteFile(jaas, []byte(users), 0o600))
	for _, node := range []*harness.Broker{source, standby} {
		if out := terminal(t, node)(0, "", "user", "import", jaas); strings.Contains(out, "cannot compare") != (node == standby) {
			t.Errorf("the import says: %s", out)
		}
	}
}
