package sourcefence

import (
	"context"
	"strings"
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/protocol/source"
)

type listing []source.ACL

func (l listing) ACLs(context.Context) ([]source.ACL, error) { return l, nil }

func (l listing) TopicConfigs(context.Context, []string) (map[string]source.TopicConfigs, error) {
	return nil, nil
}

func denial(topic string) source.ACL {
	return aclfence.SourceACL(acl.Binding{Resource: acl.Topic, Pattern: acl.Literal, Name: topic,
		Principal: acl.Everyone, Host: acl.Wildcard, Operation: acl.Write, Permission: acl.Deny})
}

func TestAFenceThatDoesNotHoldIsReported(t *testing.T) {
	var w Watch
	fence, whole := &meta.SourceFence{ID: "f", Kept: true, Denied: []string{"a", "b"}}, listing{denial("a"), denial("b")}
	poll := func(second types.Millis, acls listing, written bool, want string) {
		t.Helper()
		w.Observe(t.Context(), acls, fence, second*1000, written)
		if got := w.Fault(); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("at %d s: %q, want %q", second, got, want)
		}
	}
	poll(1, whole, true, "")
	poll(20, whole, true, "") // those writes may be older than the fence
	poll(40, whole[:1], false, "ACLs on b")
	poll(41, whole, true, "")
	poll(50, whole, false, "")
	poll(51, whole, true, "despite the fence")
	poll(70, whole, false, "despite the fence")
	fence = nil
	poll(71, nil, true, "")
}
