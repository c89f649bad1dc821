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

func TestOnlyARevocationTakesAnACLFromAFollower(t *testing.T) {
	grant := func(principal string) acl.Binding {
		return acl.Binding{Resource: acl.Topic, Permission: acl.Allow, Principal: principal}
	}
	admins, excluded, kept, revoked := grant("User:admin"), grant("User:excluded"), grant("User:kept"), grant("User:revoked")
	earlier := []acl.Binding{admins, excluded, kept, revoked}
	listed := Listing[ACL]{Items: []ACL{{Binding: admins}, {Binding: excluded, IsExcluded: true}, {Binding: kept}, {Binding: revoked}}}
	for _, c := range []struct {
		atKafka         Listing[ACL]
		shared, deleted []acl.Binding
	}{{listed, []acl.Binding{kept}, []acl.Binding{revoked}}, {Listing[ACL]{Unread: true}, earlier, nil}} {
		stored, plan := &meta.Return{IsFollower: true, Following: &meta.Following{SharedACLs: earlier}}, &meta.Following{}
		security := Security{ACLs: []ACL{{Binding: kept}}, KafkaACLs: c.atKafka}
		plan.SharedACLs, plan.Amendment.Revoked = SharedACLs(security, admins.Principal, earlier)
		Merge(stored, &meta.Return{Following: plan})
		got := stored.Following
		isPreparing := got.Amendment.Phase == meta.ReturnPreparing
		if !slices.Equal(got.SharedACLs, c.shared) || !slices.Equal(got.Amendment.Revoked, c.deleted) || isPreparing != (c.deleted != nil) {
			t.Errorf("with %+v at Kafka: %+v", c.atKafka, got)
		}
	}
}
