package sharedsteps

import (
	"context"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

// returning returns the steps of a return of topic "t" to an empty Kafka.
func returning(t *testing.T) *Steps {
	env, rec, kafka := mirrortest.CarryingACLs(t)
	peers := peer.NewRouter(env)
	tasks.ServeOpenWrites(env, peers)
	return New(&running.Operation{Env: env, Mirror: rec, Ret: rec.Return, Kafka: kafka, Progress: &running.Progress{},
		Leaders: tasks.NewDispatcher(env, peers)}, unchanged)
}

func unchanged(_ context.Context, offsets []meta.RestoredOffset) ([]meta.RestoredOffset, error) {
	return offsets, nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestTheCopysSettingsAreWrittenAgain(t *testing.T) {
	for name, halted := range map[string]bool{"after somebody has changed them": false,
		"when a halted return has postponed them": true} {
		d := returning(t)
		md, err := d.Kafka.Metadata(t.Context(), []string{})
		must(t, err)
		created := d.Kafka.CreateTopics(t.Context(), md.Controller,
			[]source.NewTopic{{Name: "t", Partitions: 1, Replicas: 1}}, false)[0]
		must(t, created.Err)
		topic := meta.ReturnTopic{Name: "t", KafkaID: created.ID, Partitions: make([]meta.ReturnPartition, 1),
			Settings: []meta.ReturnSetting{{Key: writeback.RetentionMs, During: "-1"}}}
		d.Ret.Phase, d.Ret.Prepared, d.Ret.Topics = meta.ReturnCopying, true, []meta.ReturnTopic{topic}
		d.Parts = tasks.PartsOf(topic)
		kafka := d.Kafka
		if halted {
			d.memory.unwritten.Store(true)
			err = d.ProtectHalted(t.Context())
		} else {
			_, err = d.enforceSettings(t.Context())
		}
		must(t, err)
		configs, err := kafka.TopicConfigs(t.Context(), []string{"t"})
		must(t, err)
		if blames := d.memory.revertedKeys() != ""; configs["t"].Set[writeback.RetentionMs] != "-1" || blames == halted {
			t.Errorf("%s: Kafka has %v, and somebody is blamed for %q", name, configs["t"].Set, d.memory.revertedKeys())
		}
	}
}
