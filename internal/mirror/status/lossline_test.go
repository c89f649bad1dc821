package status

import (
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestSourceEndIsNotBelowWhatWasMirrored(t *testing.T) {
	loss := LossOf(&meta.PromotionRecord{SourceEnd: 812, EndBefore: 930, LogEnd: 921})
	line := LossLine(types.TopicPartition{Topic: "t"}, 921, loss)
	if loss.Records != 9 || !strings.Contains(line, "had records up to 929") {
		t.Errorf("%+v: %s", loss, line)
	}
}
