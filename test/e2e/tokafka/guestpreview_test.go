package tokafka

import (
	"slices"
	"testing"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/status"
)

func TestThePreviewOfAGuestNamesAReplicationThrottle(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("moved", 1, map[string]string{"follower.replication.throttled.replicas": "0:1"})
		p.kafka.createTopic("plain", 1, nil)
		p.startMirror("moved", "plain")
		p.failOver()
		for guest, want := range map[bool][]string{true: {"moved"}, false: nil} {
			var got []string
			findings := p.preview(status.ReturnRequest{Guest: guest}).Findings
			if i := slices.IndexFunc(findings, func(n note.Note) bool { return n.Code == "throttled" }); i >= 0 {
				got = findings[i].Subjects
			}
			if !slices.Equal(got, want) {
				t.Errorf("with guest=%t, the throttled topics are %q, want %q", guest, got, want)
			}
		}
	})
}
