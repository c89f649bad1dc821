package tokafka

import (
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
)

// setGroupConfig removes the config if the value is empty.
func (b *node) setGroupConfig(group, key, value string) {
	b.t.Helper()
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value}
	if value == "" {
		change.Op = kmsg.IncrementalAlterConfigOpDelete
	}
	request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change},
	}}}
	response, err := request.RequestWith(b.t.Context(), b.client)
	check(b.t, err)
	check(b.t, kerr.ErrorForCode(response.Resources[0].ErrorCode))
}

func TestChangedSettingsOfAGroupThatDoesNotMoveAreCarried(t *testing.T) {
	const lock, reset = "share.record.lock.duration.ms", "share.auto.offset.reset"
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.kafka.setGroupConfig("workers", reset, "earliest")
		p.startMirror("orders")
		p.failOver()
		p.kafka.createTopic("other", 1, nil)
		p.kafka.commit("workers", "other", 0)
		p.here.setGroupConfig("workers", lock, "20000")
		p.here.setGroupConfig("workers", reset, "")
		p.startReturn(withChanges)
		p.awaitEnd(meta.ReturnDone, "")
		if got := p.kafka.Image().ConfigsOf(meta.Entity{Group: "workers"}); !maps.Equal(got, map[string]string{lock: "20000"}) {
			t.Errorf("the group has %v at Kafka", got)
		}
	})
}
