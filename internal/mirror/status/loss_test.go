package status

import (
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestLossNow(t *testing.T) {
	f := func(srcEnd, end types.Offset, completeAt types.Millis, copied bool, seenAt types.Millis, want Loss) {
		t.Helper()
		p := PartitionStatus{SrcEnd: srcEnd, SrcEpoch: 4, End: end}
		want.SrcEnd, want.SrcEpoch, want.SeenAt = srcEnd, 4, seenAt
		if got := LossNow(&p, copied, seenAt, completeAt, 10_000); *got != want {
			t.Errorf("lossNow(%d, %d) = %+v, want %+v", srcEnd, end, *got, want)
		}
	}
	f(20, 20, 9_400, true, 9_500, Loss{Ms: 600, Known: true})
	f(20, 15, 1_000, true, 9_500, Loss{Records: 5, Ms: 9_000, Known: true})
	f(20, 15, -1, true, 1_000, Loss{Records: 5, Ms: UnknownMs, Known: true})
	f(15, 20, 9_500, true, 9_500, Loss{Ms: 500, Known: true}) // the source was truncated
	f(20, 0, -1, false, 9_500, Loss{})                        // looked at, never fetched from
	f(0, 0, 9_500, false, 9_500, Loss{Ms: 500, Known: true})  // nothing to fetch
	f(-1, 0, 0, true, -1, Loss{})
}

func TestLossOf(t *testing.T) {
	made := &meta.PromotionRecord{LogEnd: 15, SourceEnd: 20, SourceEpoch: 4, SourceSeenAt: 9_000, At: 10_000, MissingMs: 3_000}
	if got := *LossOf(made); got != (Loss{SrcEnd: 20, SrcEpoch: 4, SeenAt: 9_000, Records: 5, Ms: 3_000, Known: true}) {
		t.Errorf("%+v", got)
	}
	made.MissingMs, made.SourceEnd, made.EndBefore = 0, 12, 18
	if got := *LossOf(made); got.Records != 3 || got.Ms != UnknownMs {
		t.Errorf("truncated after a restart: %+v", got)
	}
	made.NeverFetched = true
	if got := *LossOf(made); got.Known || got.Records != 0 {
		t.Errorf("never fetched: %+v", got)
	}
}

func TestSumLoss(t *testing.T) {
	if SumLoss(nil) != nil {
		t.Error("a mirror without partitions has a loss")
	}
	behind := PartitionStatus{Loss: &Loss{Known: true, Records: 3, Ms: 700, SeenAt: 50}}
	whole := PartitionStatus{Loss: &Loss{Known: true, Ms: 10, SeenAt: 90}}
	unknown := PartitionStatus{Loss: &Loss{SeenAt: -1}}
	s := SumLoss([]PartitionStatus{behind, whole, unknown})
	if s.Records != 3 || s.Ms != UnknownMs || s.Behind != 1 || s.Unknown != 1 || s.SeenAt != 50 {
		t.Errorf("%+v", s)
	}
	f := func(list []PartitionStatus, want ...string) {
		t.Helper()
		got := SumLoss(list).Statement
		for _, w := range want {
			if !strings.Contains(got, w) {
				t.Errorf("%q doesn't say %q", got, w)
			}
		}
	}
	f([]PartitionStatus{behind, whole, unknown}, "At most 3 records in 1 of 3 partitions", "700 ms", "not known for 1 of 3")
	f([]PartitionStatus{whole}, "caught up", "10 ms")
	f([]PartitionStatus{whole, {Loss: &Loss{Known: true, Ms: 9000, SourceDeleted: true}}}, "(10 ms earlier)", "deleted the topics of 1 partition")
	f([]PartitionStatus{unknown}, "not known")
	f([]PartitionStatus{behind, {Loss: &Loss{Known: true, Records: 1, Ms: UnknownMs}}}, "At most 4 records", "age is not known")
	again := PartitionStatus{Loss: whole.Loss.OfRecreatedTopic()}
	f([]PartitionStatus{again}, "recreated the topics of 1 partition")
	f([]PartitionStatus{again, behind, unknown}, "At most 3 records in 1 of 3", "not known for 1 of 3", "recreated")
	if got := SumLoss([]PartitionStatus{again}).Statement; strings.Contains(got, "caught up") || strings.Contains(got, "not known") {
		t.Error(got)
	}
}
