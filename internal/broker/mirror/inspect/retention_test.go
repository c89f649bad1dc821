package inspect

import (
	"testing"

	"tidemark/internal/config"
)

func TestALongerOffsetsRetentionAtTheSourceIsReported(t *testing.T) {
	for _, c := range []struct {
		source string
		here   int32
		notes  int
	}{{"", 10080, 0}, {"", 60, 1}, {"86400", 10080, 1}, {"60", 10080, 0}} {
		var node config.Broker
		node.Offsets.RetentionMinutes = c.here
		if got := offsetsRetention(map[string]string{"offsets.retention.minutes": c.source}, &node); len(got) != c.notes {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}
