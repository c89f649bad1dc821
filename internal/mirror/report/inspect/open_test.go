package inspect

import (
	"strings"
	"testing"

	"tidemark/internal/protocol/source"
)

func TestAHiddenValueIsNotReportedAsAFact(t *testing.T) {
	for value, want := range map[string]string{"": "the source does not show", "true": "these need no ACL"} {
		access := accessOf(&source.Config{}, nil, nil, brokerConfig{set: map[string]string{allowEveryone: value}})
		notes := access.Compare(standbyWith())
		if len(notes) != 1 || !strings.HasPrefix(notes[0].Detail, want) || strings.HasPrefix(notes[0].Fix, "set ") {
			t.Errorf("the value %q: %+v", value, notes)
		}
	}
}
