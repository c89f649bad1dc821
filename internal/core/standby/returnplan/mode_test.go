package returnplan_test

import (
	"cmp"
	"fmt"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

func TestALongStayNeedsARebuildOnlyIfTombstonesMayBeGone(t *testing.T) {
	for name, c := range map[string]struct {
		stay          types.Millis
		keeps         bool
		kafkaEnd      types.Offset // the failover was at 50
		retentionThen string
		rebuilt       bool
	}{
		"a short stay":                      {stay: day / 2, kafkaEnd: 50},
		"tombstones were kept":              {stay: 3 * day, keeps: true, kafkaEnd: 50},
		"they were not":                     {stay: 3 * day, kafkaEnd: 50, rebuilt: true},
		"Kafka has lost mirrored records":   {stay: 3 * day, keeps: true, kafkaEnd: 40, rebuilt: true},
		"kept under a shorter retention":    {stay: day / 2, keeps: true, kafkaEnd: 50, retentionThen: "1000"},
		"expired under a shorter retention": {stay: day / 2, kafkaEnd: 50, retentionThen: "1000", rebuilt: true},
	} {
		s := newSite(writeback.Survey{
			End: 100, Tail: c.kafkaEnd, KafkaEnd: c.kafkaEnd, Mirrored: 50, Backlog: writeback.Backlog{Gaps: 10},
		})
		s.Topics[0].Compact = true
		s.Topics[0].Partitions[0].Failover = &meta.PromotionRecord{At: s.Now - c.stay, LogEnd: 50}
		s.Topics[0].Partitions[0].KeepsTombstones = c.keeps
		s.target.Configs.Set = map[string]string{"delete.retention.ms": cmp.Or(c.retentionThen, fmt.Sprint(day))}
		got := s.plan().Preview.Topics[0]
		if (got.Recommended == meta.ModeRebuild) != c.rebuilt || !c.rebuilt && got.Mode != meta.ModeContinue {
			t.Errorf("%s: the mode is %q, and %q is recommended", name, got.Mode, got.Recommended)
		}
	}
}
