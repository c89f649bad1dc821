package situation

import (
	"testing"

	"tidemark/internal/mirror/status"
)

func TestADestructiveChangeIsShownForAnHour(t *testing.T) {
	f := Facts{Now: changeShown, Nodes: []status.Activity{{Change: &status.DestructiveChange{At: 1}}}}
	before := f.newestChange()
	f.Now++
	if after := f.newestChange(); before == nil || after != nil {
		t.Errorf("%v, and then %v", before, after)
	}
}
