package situation

import (
	"testing"

	"tidemark/internal/mirror/status"
)

func TestADestructiveChangeIsShownForAnHour(t *testing.T) {
	f := Facts{Now: changeShown, Nodes: []status.Activity{{Change: &status.DestructiveChange{At: 1}}}}
	f.Status = &status.Status{}
	before := f.newestChange()
	f.Now++
	if after := f.newestChange(); before == nil || after != nil {
		t.Errorf("%v, and then %v", before, after)
	}
}

func TestADestructiveChangeIsNotShownAfterAChangeOfThePrimary(t *testing.T) {
	for name, f := range map[string]Facts{
		"failover": {Status: &status.Status{State: status.StateStopped}},
		"return":   {Status: &status.Status{}, ReturnedAt: 2},
	} {
		f.Nodes = []status.Activity{{Change: &status.DestructiveChange{At: 1}}}
		if change := f.newestChange(); change != nil {
			t.Errorf("after a %s: %+v", name, change)
		}
	}
}
