package e2e

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/acl"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
)

func TestDrillInheritsPermissions(t *testing.T) {
	t.Parallel()
	src, b := harness.StartBroker(t), guardedBroker(t)
	src.CreateTopic(t, "orders", 1, nil)
	src.Produce(t, "orders", 0, "a")
	const fork = "drill.friday.orders"
	b.CreateTopic(t, "drill.never.orders", 1, nil)

	denial, unrelated, explicit := allowed("denied", acl.All, acl.Topic, "orders"), allowed("other", acl.All, acl.Topic, "dr"), allowed("tester", acl.All, acl.Topic, "drill.")
	denial.Permission, unrelated.Pattern, explicit.Pattern = acl.Deny, acl.Prefixed, acl.Prefixed
	grant(t, b, denial, unrelated, explicit, allowed("denied", acl.All, acl.Topic, "*"),
		allowed("writer", acl.Write, acl.Topic, "orders"), allowed("reader", acl.Read, acl.Topic, "orders"), allowed("reader", acl.Read, acl.Group, "billing"))
	mirrorOf(t, b, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, b, "orders", 0, 1)
	var report mirrorstatus.DrillReport
	operate(t, b).json(&report, "mirror", "drill", "m", "friday")
	for user, want := range map[string]error{"writer": nil, "tester": nil,
		"reader": kerr.TopicAuthorizationFailed, "denied": kerr.TopicAuthorizationFailed, "other": kerr.TopicAuthorizationFailed} {
		setPassword(t, b, user, "secret")
		if err := produceAs(t, as(t, b, sha256Of(user, "secret"), kgo.DisableIdempotentWrite()), fork); !errors.Is(err, want) {
			t.Errorf("%s writes: %v, want %v", user, err, want)
		}
	}
	if err := produceAs(t, as(t, b, sha256Of("writer", "secret")), "drill.never.orders"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a topic that only looks like a drill's: %v", err)
	}
	for group, want := range map[string]error{"drill.friday.billing": nil, "drill.friday.payroll": kerr.GroupAuthorizationFailed} {
		fetches := as(t, b, sha256Of("reader", "secret"), kgo.ConsumerGroup(group), kgo.ConsumeTopics(fork)).PollFetches(harness.Context(t))
		if err := fetches.Err(); !errors.Is(err, want) || (want == nil) != (fetches.NumRecords() > 0) {
			t.Errorf("%s reads %d records: %v, want %v", group, fetches.NumRecords(), err, want)
		}
	}
}
