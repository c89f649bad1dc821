package returnplan_test

import (
	"testing"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

func TestTheRecommendedPlanLeavesNoDeletedRecordForAReview(t *testing.T) {
	for name, c := range map[string]struct {
		start, deletedBelow types.Offset
		rebuild             []string
		needsReview         bool
	}{
		"a request beyond Kafka's end": {start: 70, deletedBelow: 70},
		"a request before a rebuild":   {start: 40, deletedBelow: 40, rebuild: []string{"t"}},
		"retention":                    {start: 70, needsReview: true},
		"retention after a request":    {start: 70, deletedBelow: 40, needsReview: true},
	} {
		s := newSite(writeback.Survey{Start: c.start, End: 100, Tail: 50, KafkaEnd: 50, Mirrored: 50})
		s.Topics[0].Partitions[0].DeletedBelow = c.deletedBelow
		s.request.Rebuild = c.rebuild
		series := s.series()
		recommended := series[len(series)-1].Return.Topics[0]
		if needsReview := recommended.Partitions[0].ObsoleteTail.IsZero(); needsReview != c.needsReview {
			t.Errorf("after %s, Kafka's older records need a review: %t", name, needsReview)
		}
	}
}
