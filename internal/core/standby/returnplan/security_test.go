package returnplan_test

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	. "tidemark/internal/core/standby/returnplan"
)

func topicACL(name, principal string, operation acl.Operation, permission acl.Permission) ACL {
	return ACL{Binding: acl.Binding{
		Resource: acl.Topic, Pattern: acl.Literal, Name: name, Principal: principal, Host: acl.Wildcard,
		Operation: operation, Permission: permission,
	}}
}

// carrying plans to carry ACLs to a Kafka that has none, and allows everyone. It returns the plan's harms.
func carrying(here ...ACL) (result Result, harms string) {
	s := newSite(prefix)
	s.Mirror.User = s.Kafka.User
	s.Groups.Names = []string{"billing"}
	s.Security = Security{ACLs: here, MayAllowEveryone: true}
	s.request.Carry = []string{meta.CarryACLs}
	result = s.plan()
	for _, c := range result.Preview.Difference.Unaccepted(nil) {
		harms += c.Text + "\n"
	}
	return result, harms
}

func TestTheFencesGrantsHideNoLockout(t *testing.T) {
	grant, likeTheFence := topicACL("t", "User:app", acl.Read, acl.Allow), topicACL("t", acl.Everyone, acl.All, acl.Allow)
	likeTheFence.IsOfFence = true
	result, harms := carrying(grant, likeTheFence)
	if !slices.Equal(result.Return.ACLs, []acl.Binding{grant.Binding}) || !strings.Contains(harms, "User:admin") {
		t.Errorf("the plan carries %v, and reports %q", result.Return.ACLs, harms)
	}
	if got := finding(result, "fence-acls"); !strings.Contains(got, "ALLOW User:* ALL") {
		t.Errorf("the ACL that goes with the fence is not named in %q", got)
	}
}

func TestCarriedACLsThatLockSomebodyOut(t *testing.T) {
	const others = "any other user of Kafka"
	on := func(resource acl.ResourceType, pattern acl.PatternType, a ACL) ACL {
		a.Resource, a.Pattern = resource, pattern
		return a
	}
	own := topicACL("t", "User:admin", acl.All, acl.Allow)
	for name, c := range map[string]struct {
		carried []ACL
		want    string
	}{
		"a grant for the return's own user": {[]ACL{own}, ""},
		"a denial of Describe":              {[]ACL{own, topicACL("t", "User:admin", acl.Describe, acl.Deny)}, "DESCRIBE on TOPIC"},
		"a group's first ACL": {
			[]ACL{on(acl.Group, acl.Literal, topicACL("billing", "User:billing", acl.Read, acl.Allow))}, "DESCRIBE on GROUP",
		},
		"a prefix of other topics":      {[]ACL{on(acl.Topic, acl.Prefixed, topicACL("pay", "User:app", acl.Read, acl.Allow))}, others},
		"everyone may describe a topic": {[]ACL{topicACL("other", acl.Everyone, acl.Describe, acl.Allow)}, others},
		"everyone may do anything":      {[]ACL{topicACL("other", acl.Everyone, acl.All, acl.Allow)}, ""},
	} {
		if _, got := carrying(c.carried...); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
