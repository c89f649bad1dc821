package browse

import (
	"testing"

	"tidemark/internal/telemetry"
)

func TestADeletedTopicDoesNotLowerTheRate(t *testing.T) {
	var copied copiedBytes
	counters := telemetry.New().Mirror
	counters.Bytes.WithLabelValues("m", "gone").Add(1000)
	counters.Bytes.WithLabelValues("m", "recreated").Add(1000)
	counters.Bytes.WithLabelValues("m", "live").Add(10)
	copied.advance(counters.Bytes)
	counters.ForgetTopic("m", "gone")
	counters.ForgetTopic("m", "recreated")
	counters.Bytes.WithLabelValues("m", "recreated").Add(2)
	counters.Bytes.WithLabelValues("m", "live").Add(5)
	if got := copied.advance(counters.Bytes)["m"]; got != 7 {
		t.Errorf("%g bytes since the last sample, want 7", got)
	}
}
