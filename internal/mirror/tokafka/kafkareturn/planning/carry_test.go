package planning

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// planningToCarry returns the planner of a return of topic "t" to an empty Kafka. This cluster has the given ACLs.
func planningToCarry(t *testing.T, here ...acl.Binding) *planner {
	env, rec, kafka := mirrortest.CarryingACLs(t, here...)
	return &planner{env: env, image: env.Node.Image(), rec: rec, ret: rec.Return, kafka: kafka, topics: []string{"t"},
		view: kafkastate.View{Metadata: &source.Metadata{}}, cluster: 1 << acl.Alter,
		moving: tasks.GroupSet{Groups: planrecord.Groups{Names: []string{"billing"}}}}
}

// lockouts returns what a preview says of the carried ACLs if Kafka allows everyone where it has none.
func lockouts(p *planner) (text string) {
	before := outcome.State{ACLs: p.carried.acls}
	d := outcome.Diff(before, outcome.After(before, p.ret, nil), outcome.Facts{Needs: p.carried.needs, MayAllowEveryone: true})
	for _, c := range d.Unaccepted(nil) {
		text += c.Text + "\n"
	}
	return text
}

func TestTheFencesGrantsHideNoLockout(t *testing.T) {
	grant, likeTheFence := mirrortest.ACL("t", "User:app", acl.Read, acl.Allow), mirrortest.ACL("t", acl.Everyone, acl.All, acl.Allow)
	p := planningToCarry(t, grant, likeTheFence)
	p.rec.SourceFence = &meta.SourceFence{ID: "f", Denied: []string{"t"}, Open: []string{"t"}}
	check(t, p.kafka.CreateACLs(t.Context(), []source.ACL{aclfence.SourceACL(likeTheFence),
		aclfence.SourceACL(mirrortest.ACL("t", acl.Everyone, acl.Write, acl.Deny))}))
	check(t, p.planCarriedACLs(t.Context()))
	if got := lockouts(p); !slices.Equal(p.ret.ACLs, []acl.Binding{grant}) || !strings.Contains(got, "User:ANONYMOUS") {
		t.Errorf("the plan carries %v, and reports %q", p.ret.ACLs, got)
	}
	if notes := strings.Join(p.notes.Messages(), " "); !strings.Contains(notes, "ALLOW User:* ALL") {
		t.Errorf("the ACL that goes with the fence is not named in %q", notes)
	}
}

func TestCarriedACLsThatLockSomebodyOut(t *testing.T) {
	const others = "any other user of Kafka"
	on := func(resource acl.ResourceType, pattern acl.PatternType, b acl.Binding) acl.Binding {
		b.Resource, b.Pattern = resource, pattern
		return b
	}
	own := mirrortest.ACL("t", "User:ANONYMOUS", acl.All, acl.Allow)
	for name, c := range map[string]struct {
		carried []acl.Binding
		want    string
	}{
		"a grant for the return's own user": {[]acl.Binding{own}, ""},
		"a denial of Describe":              {[]acl.Binding{own, mirrortest.ACL("t", "User:ANONYMOUS", acl.Describe, acl.Deny)}, "DESCRIBE on TOPIC"},
		"a group's first ACL":               {[]acl.Binding{on(acl.Group, acl.Literal, mirrortest.ACL("billing", "User:billing", acl.Read, acl.Allow))}, "DESCRIBE on GROUP"},
		"a prefix of other topics":          {[]acl.Binding{on(acl.Topic, acl.Prefixed, mirrortest.ACL("pay", "User:app", acl.Read, acl.Allow))}, others},
		"everyone may describe a topic":     {[]acl.Binding{mirrortest.ACL("other", acl.Everyone, acl.Describe, acl.Allow)}, others},
		"everyone may do anything":          {[]acl.Binding{mirrortest.ACL("other", acl.Everyone, acl.All, acl.Allow)}, ""},
	} {
		p := planningToCarry(t)
		p.ret.ACLs, p.carried = c.carried, carried{acls: map[acl.Binding]bool{}, mayAllowEveryone: true}
		check(t, p.findNeeds())
		if got := lockouts(p); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
