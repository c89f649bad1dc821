package e2e

import (
	"slices"
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/test/fixture/harness"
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

	grant(t, a.any(), allowed("local", acl.Read, acl.Topic, backTopic))
	grant(t, b.any(), allowed("new", acl.Read, acl.Topic, backTopic))
	setClientQuota(t, b.any(), "new", rate, 1)
	a.failBack(t, 0)
	await(a, "1000", "kept", "local", "new", "node", "revoked")
	harness.Eventually(t, "A has copied the quotas", func() bool {
		return a.any().Image().ConfigsOf(meta.Entity{Client: meta.Named("new")})[rate] == "1"
	})

	deleteACLs(t, b.any(), revoked)
	setClientQuota(t, b.any(), "app", rate, 2000)
	await(a, "2000", "kept", "local", "new", "node")
}
