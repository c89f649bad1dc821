package tokafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

func TestAnAbortLeavesTheSettingsOfARecreatedTopicAlone(t *testing.T) {
	inBubble(t, layout{delay: 40 * time.Millisecond}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a")
		p.startMirror("orders")
		p.failOver()
		p.here.produce("orders", "b")
		longer := []kadm.AlterConfig{{Name: "retention.ms", Value: new("1209600000")}}
		_, err := p.here.admin.AlterTopicConfigs(t.Context(), longer, "orders")
		check(t, err)
		p.startReturn(status.ReturnRequest{})
		own := map[string]string{"retention.ms": "-1"}
		p.kafka.deleteTopic("orders") // before the return's first request arrives
		p.kafka.createTopic("orders", 1, own)
		check(t, p.abortReturn(false))
		p.awaitEnd(meta.ReturnAborted, "")
		p.wantSettings("orders", own)
	})
}
