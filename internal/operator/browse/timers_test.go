package browse

import (
	"testing"

	"tidemark/internal/core/types"
)

func TestTrendsKeepAnHour(t *testing.T) {
	var trends Trends
	for at := types.Millis(0); at <= 3_600_000; at += 5000 {
		trends.add(map[string]Sample{"m": {At: at}})
	}
	if oldest := trends.Of("m")[0].At; oldest != 5000 {
		t.Errorf("the oldest sample is from %d", oldest)
	}
}
