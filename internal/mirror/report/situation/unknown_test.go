package situation

import (
	"strings"
	"testing"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
)

func TestAnUncountedPartitionQualifiesEveryCountOfTheOldSource(t *testing.T) {
	uncounted := func(f *Facts) { f.Status.Partitions[1].Stale, f.Status.Partitions[1].OldSource = true, nil }
	tail := back(status.SourceKafka, status.OldSource{Unmirrored: 5})
	for name, changes := range map[string][]change{
		"no tail":             {back(status.SourceKafka, status.OldSource{})},
		"a tail":              {tail},
		"a split brain":       {tail, splitBrain},
		"a mirror of ours":    {back(status.SourceTidemark, status.OldSource{Mirror: true})},
		"a source lost again": {tail, func(f *Facts) { f.Nodes[1].Source = "" }},
	} {
		const warning = "The 1 partition that is not counted there yet may have records"
		if s := describe(changes...); s.Uncounted != 0 || strings.Contains(s.Risk, warning) {
			t.Errorf("%s, with all partitions counted: %+v", name, s)
		}
		s := describe(append(changes, uncounted)...)
		if s.Uncounted != 1 || s.Level == verdict.Pass || !strings.Contains(s.Risk, warning) ||
			strings.Contains(s.Risk, "No record") {
			t.Errorf("%s: %+v", name, s)
		}
	}
	if s := describe(tail, uncounted); !strings.HasSuffix(s.Happening, "only at Kafka, not counting 1 partition") {
		t.Errorf("the heading is %q", s.Happening)
	}
}

func TestWritesAreNotCountedWithoutEveryLeader(t *testing.T) {
	s := describe(failedOver, func(f *Facts) { f.Status.Partitions[1].MarkUnreported() })
	if s.Primary.Written != -1 {
		t.Errorf("%+v", s.Primary)
	}
}
