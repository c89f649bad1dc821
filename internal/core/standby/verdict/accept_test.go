package verdict

import (
	"slices"
	"testing"
)

func TestAcceptingAFindingHidesNoOther(t *testing.T) {
	alice := IDAbout("missing-users", "alice")
	for name, c := range map[string]struct {
		note     Note
		accepted bool
	}{
		"the named failure":     {Note{Area: Users, Level: Fail, ID: alice}, true},
		"a further subject":     {Note{Area: Users, Level: Fail, ID: IDAbout("missing-users", "alice", "bob")}, false},
		"a warning of the area": {Note{Area: Disk, Level: Warn}, true},
		"a failure of the area": {Note{Area: Disk, Level: Fail}, false},
	} {
		e := healthy()
		e.Notes, e.Accepted = []Note{c.note}, []string{alice, "disk", ""}
		got := Assess(e)
		listed := slices.ContainsFunc(got.Items, func(n Note) bool { return n.Accepted && n.Area == c.note.Area })
		if listed != c.accepted || got.Ready != c.accepted {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
