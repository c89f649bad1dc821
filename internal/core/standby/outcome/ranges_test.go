package outcome

import (
	"testing"

	"tidemark/internal/core/acl"
)

func TestRemovingAGrantForARangeIsALockout(t *testing.T) {
	from := func(host string) acl.Binding {
		b := writeACL(acl.Allow, "User:mover")
		b.Host = host
		return b
	}
	facts := Facts{Needs: []Need{{Principal: "User:mover", Operation: acl.Write, Resource: acl.Topic, Name: "t"}}}
	for remaining, want := range map[string]int{"*": 0, "10.0.0.0/8": 0, "10.1.2.0/24": 1, "192.0.2.1": 1} {
		before := map[acl.Binding]bool{from("10.1.0.0/16"): true, from(remaining): true}
		if got := lockouts(before, map[acl.Binding]bool{from(remaining): true}, facts); len(got) != want {
			t.Errorf("a grant for %s remains: %+v", remaining, got)
		}
	}
}
