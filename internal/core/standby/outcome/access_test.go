package outcome

import (
	"slices"
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
)

func writeACL(permission acl.Permission, principal string) acl.Binding {
	return acl.Binding{Resource: acl.Topic, Pattern: acl.Literal, Name: "t", Principal: principal, Host: acl.Wildcard, Operation: acl.Write, Permission: permission}
}

func TestLockout(t *testing.T) {
	own, other, denial := writeACL(acl.Allow, "User:mover"), writeACL(acl.Allow, "User:app"), writeACL(acl.Deny, acl.Everyone)
	fromHost := writeACL(acl.Deny, "User:mover")
	fromHost.Host = "10.0.0.1"
	for name, c := range map[string]struct {
		present, carried []acl.Binding
		open, want       bool
	}{
		"the first ACL of an open topic":     {nil, []acl.Binding{other}, true, true},
		"the same with a grant for the user": {nil, []acl.Binding{other, own}, true, false},
		"a user that has its own grant":      {[]acl.Binding{own}, []acl.Binding{other}, true, false},
		"a denial":                           {[]acl.Binding{own}, []acl.Binding{denial}, false, true},
		"a user that must be a super user":   {nil, []acl.Binding{other}, false, false},
		"a denial without a known grant":     {nil, []acl.Binding{denial}, false, true},
		"a denial for one host":              {[]acl.Binding{own}, []acl.Binding{fromHost}, false, true},
		"a denial for another user":          {[]acl.Binding{own}, []acl.Binding{writeACL(acl.Deny, "User:app")}, false, false},
	} {
		before := State{ACLs: map[acl.Binding]bool{}}
		before.changeACLs(c.present, nil)
		facts := Facts{MayAllowEveryone: c.open, Needs: []Need{{"User:mover", acl.Write, acl.Topic, "t", false}}}
		d := Diff(before, After(before, &meta.Return{ACLs: c.carried}, nil), facts)
		if blocked := d.Unaccepted(nil); (len(blocked) > 0) != c.want || len(d.Unaccepted(Accepted{string(Lockout)})) > 0 {
			t.Errorf("%s: blocked by %v", name, blocked)
		}
	}
}

func TestMayLockOutBrokers(t *testing.T) {
	admin := acl.Binding{Resource: acl.Cluster, Pattern: acl.Literal, Name: acl.ClusterName, Principal: "User:admin", Host: acl.Wildcard, Operation: acl.All, Permission: acl.Allow}
	broker, denial := admin, admin
	broker.Principal, denial.Principal, denial.Permission = "User:broker", acl.Everyone, acl.Deny
	for name, c := range map[string]struct {
		present    map[acl.Binding]bool
		added      acl.Binding
		open, want bool
	}{
		"the first ACL of an open cluster": {nil, admin, true, true},
		"a further one":                    {map[acl.Binding]bool{broker: true}, admin, true, false},
		"a cluster that is not open":       {nil, admin, false, false},
		"a denial for everyone":            {map[acl.Binding]bool{broker: true}, denial, false, true},
		"an ACL on a topic":                {nil, writeACL(acl.Allow, "User:app"), true, false},
	} {
		if got := MayLockOutBrokers(c.present, []acl.Binding{c.added}, c.open); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestCarriedAccessIsShownAndCompared(t *testing.T) {
	alice := meta.QuotaKey{User: meta.Named("alice"), Key: "producer_byte_rate"}
	everyone := meta.QuotaKey{Client: meta.DefaultEntity, Key: "consumer_byte_rate"}
	own := meta.QuotaKey{User: meta.Named("bob"), Key: "producer_byte_rate"}
	before := State{ACLs: map[acl.Binding]bool{}, Quotas: map[meta.QuotaKey]string{alice: "1", own: "5"}}
	plan := &meta.Return{ACLs: []acl.Binding{writeACL(acl.Allow, "User:app")}, Quotas: PlanQuotas(before.Quotas, map[meta.QuotaKey]string{alice: "2", everyone: "3"})}
	after := After(before, plan, nil)
	want := []string{"adds " + plan.ACLs[0].String(), "consumer_byte_rate of the default client id: none -> 3", "producer_byte_rate of user alice: 1 -> 2"}
	if got := Summary(Diff(before, after, Facts{}).Changes); !slices.Equal(got, want) {
		t.Errorf("the changes are %q, want %q", got, want)
	}
	if unchanged, done := Compare(before, plan, nil), Compare(after, plan, nil); len(unchanged) != 3 || len(done) > 0 {
		t.Errorf("the mismatches are %q before the return and %q after it", unchanged, done)
	}
}
