package briefing

import (
	"fmt"
	"strings"
	"testing"

	"tidemark/internal/mirror/status"
)

func TestAFailoverThatMayHaveLostChangelogRecordsMentionsLocalState(t *testing.T) {
	for _, c := range []struct {
		topic          string
		lossless, want bool
	}{
		{"app-counts-changelog", false, true},
		{"changelog__app--clicks--default", false, true},
		{"app-counts-changelog", true, false},
		{"orders", false, false},
	} {
		notes := Promotion(status.Status{Partitions: []status.PartitionStatus{{Topic: c.topic}}}, c.lossless)
		if strings.Contains(fmt.Sprintf("%#v", notes), "local state") != c.want {
			t.Errorf("%+v: %+v", c, notes)
		}
	}
}
