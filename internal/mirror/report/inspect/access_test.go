package inspect

import (
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
)

func TestADenialCopiedSinceTheInspectionIsNoFinding(t *testing.T) {
	grant := acl.Binding{
		Resource: acl.Topic, Pattern: acl.Literal, Name: "t", Principal: "User:app", Host: "*", Operation: acl.Read,
		Permission: acl.Allow,
	}
	denial := grant
	denial.Permission = acl.Deny
	for owner, want := range map[string]int{"m": 0, "": 1} {
		var stored []meta.KV
		for _, b := range []acl.Binding{grant, denial} {
			stored = append(stored, meta.KV{
				Key: meta.KeysOf("c").ACL(b), Value: meta.NewACLRecord(b, owner).Encode(), CreateRevision: 1, ModRevision: 1,
			})
		}
		image, _ := meta.Load("c", stored, 1)
		here := Standby{
			Mirror: "m", Config: config.Default(), Image: image, Names: map[acl.ResourceType][]string{acl.Topic: {"t"}},
			Copies: func(acl.Binding) bool { return true },
		}
		if got := (Access{bindings: bindings{grant}}).Compare(here); len(got) != want {
			t.Errorf("a DENY of %q: %+v", owner, got)
		}
	}
}
