package planning

import (
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
)

// A history from release 0.3.0 lacks the settings that the mirror excludes, and so does a deleted topic.
func TestATopicWithAnUnknownPolicyKeepsEveryRecord(t *testing.T) {
	node := config.Default()
	node.Mirror.ConfigExclude = []string{writeback.CleanupPolicy}
	p := restoredSettings{to: &meta.ToSource{}, draft: &returnplan.Draft{}, reader: &reader{
		env: &host.Env{Options: host.Options{Config: node}}, image: meta.Empty("c"), rec: &meta.MirrorRecord{},
		ret: &meta.Return{}, settings: &node.Mirror, facts: &returnplan.Facts{},
	}}
	topic := &meta.ReturnTopic{Name: "t", Past: &meta.PastTopic{}}
	defaults := map[string]string{writeback.CleanupPolicy: "delete", writeback.RetentionMs: "604800000", writeback.RetentionBytes: "1000"}
	p.decideSettings(topic, status.RestoredTopic{Of: "t"}, outcome.Topic{Defaults: defaults}, nil)

	after := writeback.Values(topic.Settings, writeback.After)
	for _, key := range []string{writeback.RetentionMs, writeback.RetentionBytes} {
		if after[key] == nil || *after[key] != "-1" {
			t.Errorf("%s is not unlimited after the restore: %+v", key, topic.Settings)
		}
	}
	if len(topic.Past.Final) > 0 || len(p.draft.Notes.Messages()) == 0 {
		t.Errorf("--finish would set %+v, and the notes are %q", topic.Past.Final, p.draft.Notes.Messages())
	}
}
