package returnplan_test

import (
	"strings"
	"testing"

	. "tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/types"
)

func TestAnAppendWarnsThatRestoredStateLacksTheTail(t *testing.T) {
	for _, c := range []struct {
		changelog      string
		rebuild, warns bool
	}{
		{"g-counts-changelog", false, true},
		{"changelog__g--t--default", false, true},
		{"g-counts-changelog", true, false},
		{"other-counts-changelog", false, false},
	} {
		s := newReadSite(60)
		s.Topics = append(s.Topics, s.Topics[0])
		s.Topics[0].Name, s.Topics[0].ID = c.changelog, types.TopicID{2}
		s.Kafka.Topics[c.changelog] = &KafkaTopic{ID: s.Topics[0].ID, Partitions: 1}
		s.Known.Targets.Set(TargetQuestion{Topic: c.changelog}, s.target)
		s.request.Append = []string{c.changelog, "t"}
		if c.rebuild {
			s.request.Append, s.request.Rebuild = []string{c.changelog}, []string{"t"}
		}
		if got := finding(s.plan(), "state-lacks-tail"); strings.HasSuffix(got, "--rebuild for: t.") != c.warns {
			t.Errorf("%+v: the warning is %q", c, got)
		}
	}
}
