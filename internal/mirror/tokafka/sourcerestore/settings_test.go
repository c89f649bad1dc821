package sourcerestore

import (
	"slices"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
)

func TestRecordsWithoutAKeyAreRestoredWithoutRetention(t *testing.T) {
	topic := meta.ReturnTopic{Settings: []meta.ReturnSetting{
		{Key: writeback.CleanupPolicy, During: "compact", After: "compact"},
		{Key: writeback.RetentionMs, During: "5", After: "5"}}}
	admit(&topic, config.Topic{}, &writeback.Forecast{Keyless: 1})
	want := []meta.ReturnSetting{{Key: writeback.CleanupPolicy, During: "delete", After: "compact"},
		{Key: writeback.RetentionMs, During: "-1", After: "5"}, {Key: writeback.RetentionBytes, During: "-1"}}
	if !slices.Equal(topic.Settings, want) {
		t.Errorf("got %+v", topic.Settings)
	}
}

func TestARestoreStopsBeforeALimitedRetentionCanDeleteItsRecords(t *testing.T) {
	for limit, stops := range map[string]bool{"-1": false, "86400000": false, "3600000": true} {
		topic := meta.ReturnTopic{Past: &meta.PastTopic{Final: []meta.ReturnSetting{{Key: writeback.RetentionMs, During: limit}}}}
		if err := checkLifetime(&topic, 1, 1000); halts.IsPermanent(err) != stops {
			t.Errorf("retention.ms=%s: %v", limit, err)
		}
	}
}
