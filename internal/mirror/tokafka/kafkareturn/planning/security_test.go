package planning

import (
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestTheFencesGrantsAreNotCountedAsKafkas(t *testing.T) {
	grant, likeTheFence := mirrortest.ACL("t", "User:app", acl.Read, acl.Allow), mirrortest.ACL("t", acl.Everyone, acl.All, acl.Allow)
	env, rec, kafka := mirrortest.CarryingACLs(t, grant, likeTheFence)
	rec.SourceFence = &meta.SourceFence{ID: "f", Denied: []string{"t"}, Open: []string{"t"}}
	check(t, kafka.CreateACLs(t.Context(), []source.ACL{aclfence.SourceACL(likeTheFence),
		aclfence.SourceACL(mirrortest.ACL("t", acl.Everyone, acl.Write, acl.Deny))}))
	r, err := (&Service{env: env}).connect(rec, rec.Return)
	check(t, err)
	defer r.close()
	g := &gatherer{reader: r}
	check(t, g.readView(t.Context(), []string{}))
	check(t, g.readSecurity(t.Context()))

	security := g.facts.Security
	if len(security.KafkaACLs.Items) > 0 || security.KafkaACLs.Failure != nil || len(security.ACLs) != 2 {
		t.Fatalf("%+v", security)
	}
	for _, a := range security.ACLs {
		if a.IsOfFence != (a.Binding == likeTheFence) {
			t.Errorf("%+v", a)
		}
	}
}
