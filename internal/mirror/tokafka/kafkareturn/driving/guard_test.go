package driving

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

func TestTheCopysSettingsAreWrittenAgain(t *testing.T) {
	for name, halted := range map[string]bool{"after somebody has changed them": false,
		"when a halted return has postponed them": true} {
		d := carrying(t)
		md, err := d.kafka.Metadata(t.Context(), []string{})
		check(t, err)
		created := d.kafka.CreateTopics(t.Context(), md.Controller,
			[]source.NewTopic{{Name: "t", Partitions: 1, Replicas: 1}}, false)[0]
		check(t, created.Err)
		topic := meta.ReturnTopic{Name: "t", KafkaID: created.ID, Partitions: make([]meta.ReturnPartition, 1),
			Settings: []meta.ReturnSetting{{Key: writeback.RetentionMs, During: "-1"}}}
		d.ret.Phase, d.ret.Prepared, d.ret.Topics = meta.ReturnCopying, true, []meta.ReturnTopic{topic}
		d.parts, d.shown = tasks.PartsOf(topic), &progress{}
		kafka := d.kafka
		if halted {
			d.shown.unwritten.Store(true)
			err = d.protectHalted(t.Context())
		} else {
			_, err = d.enforceSettings(t.Context())
		}
		check(t, err)
		configs, err := kafka.TopicConfigs(t.Context(), []string{"t"})
		check(t, err)
		if blames := d.shown.remarks.revertedKeys() != ""; configs["t"].Set[writeback.RetentionMs] != "-1" || blames == halted {
			t.Errorf("%s: Kafka has %v, and the notes are %q", name, configs["t"].Set, d.shown.remarks.after(nil))
		}
	}
}
