package returnplan

import (
	"fmt"
	"slices"
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestAdviceForTwoTailsOfATopic(t *testing.T) {
	all, none, review := &meta.TailReplay{Scope: meta.ReplayAll}, &meta.TailReplay{Scope: meta.ReplayNone, Rewritten: []types.ProducerID{7}}, &meta.TailReplay{Scope: meta.ReplayReview}
	for _, c := range []struct {
		a, b *meta.TailReplay
		want string
	}{{none, nil, "none [7]"}, {nil, all, "all []"}, {none, none, "none [7]"}, {none, all, "part [7]"}, {all, review, "review []"}} {
		if got := mergeReplays(c.a, c.b); fmt.Sprint(got.Scope, " ", got.Rewritten) != c.want {
			t.Errorf("%+v and %+v: %+v, want %s", c.a, c.b, got, c.want)
		}
	}
}

func TestAFollowerLosesAnACLThatItAlreadyHad(t *testing.T) {
	kept, revoked := acl.Binding{Principal: "User:kept"}, acl.Binding{Principal: "User:revoked"}
	stored := &meta.Return{IsFollower: true, Following: &meta.Following{SharedACLs: []acl.Binding{kept, revoked}}}
	Merge(stored, &meta.Return{Following: &meta.Following{SharedACLs: []acl.Binding{kept}}})
	if got := stored.Following.Amendment; got.Phase != meta.ReturnPreparing || !slices.Equal(got.Revoked, []acl.Binding{revoked}) {
		t.Errorf("the amendment is %+v", got)
	}
}

func TestOnlyARevocationTakesAnACLFromAFollower(t *testing.T) {
	grant := func(principal string) acl.Binding {
		return acl.Binding{Resource: acl.Topic, Permission: acl.Allow, Principal: principal}
	}
	excluded, kept, revoked, admins := grant("User:excluded"), grant("User:kept"), grant("User:revoked"), grant("User:admin")
	earlier := []acl.Binding{excluded, kept, revoked}
	security := Security{ACLs: []ACL{{Binding: admins}, {Binding: kept}}}
	security.KafkaACLs.Items = []ACL{{Binding: admins}, {Binding: excluded, IsExcluded: true}, {Binding: kept}, {Binding: revoked}}
	if got := SharedACLs(security, admins.Principal, earlier); !slices.Equal(got, []acl.Binding{excluded, kept}) {
		t.Errorf("the shared ACLs are %v", got)
	}
	security.KafkaACLs = Listing[ACL]{Unread: true}
	if got := SharedACLs(security, admins.Principal, earlier); !slices.Equal(got, earlier) {
		t.Errorf("without Kafka's list, the shared ACLs are %v", got)
	}
}
