package kafkacmd

import (
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

func TestACompleteTruncationEndsWithThePreviewOfTheReturn(t *testing.T) {
	got := summarize(status.TruncationStatus{
		Mirror: "dr", Secured: true, Brokers: []meta.TruncatedBroker{{Finished: true}},
	})
	if want := "`tidemark mirror return dr --dry-run --wait 15m --admin-config admin.properties`"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
