package pace

import (
	"slices"
	"testing"

	"tidemark/internal/core/types"
)

func TestOnlyACopyThatLosesGroundIsBehind(t *testing.T) {
	trend := Trend{}
	for second := range types.Offset(45) {
		for topic, p := range map[string][2]types.Offset{
			"outrun":    {18 * second, 3600 + 30*second},
			"gaining":   {40 * second, 3600 + 30*second},
			"caught up": {30 * second, 30*second + second},
			"waiting":   {0, 3600 + 30*second},
		} {
			trend.Observe(types.Millis(second)*1000, types.TopicPartition{Topic: topic}, p[0], p[1], 0)
		}
		trend.Observe(types.Millis(second)*1000, types.TopicPartition{Topic: "gaps"}, 6*second, 3600+30*second, int64(second))
	}
	if got := trend.Behind(); !slices.Equal(got, []string{"outrun"}) {
		t.Errorf("behind: %q", got)
	}
}
