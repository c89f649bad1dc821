package writeback

import (
	"fmt"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestGroupRanges(t *testing.T) {
	tail, trimmed := Survey{End: 30, Tail: 10, KafkaEnd: 20}, Survey{End: 30, KafkaStart: 6, Tail: 10, KafkaEnd: 10}
	for _, c := range []struct {
		mode      string
		survey    Survey
		here, old types.Offset
		want      string // skipped and repeated
	}{
		{meta.ModeAppend, tail, 12, 14, "[{14 20 false}] []"},
		{meta.ModeAppend, tail, 12, -1, "[{10 20 false}] []"},
		{meta.ModeAppend, tail, 12, 20, "[] []"},
		{meta.ModeAppend, tail, 10, 10, "[] []"},
		{meta.ModeAppend, tail, 8, 14, "[] [{8 14 false}]"},
		{meta.ModeRebuild, tail, 8, 14, "[{14 20 false}] [{8 10 false}]"},
		{meta.ModeContinue, trimmed, 2, 4, "[{4 6 true}] [{2 4 false}]"},
		{meta.ModeContinue, trimmed, 25, 10, "[] []"},
	} {
		p, _ := Place(c.mode, c.survey)
		if got := fmt.Sprint(GroupRanges(c.mode, c.survey, p, c.here, c.old)); got != c.want {
			t.Errorf("%s at %d here and %d at Kafka: got %s, want %s", c.mode, c.here, c.old, got, c.want)
		}
	}
}
