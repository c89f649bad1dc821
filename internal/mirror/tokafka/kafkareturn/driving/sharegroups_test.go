package driving

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

const lockDuration, isolation = "share.record.lock.duration.ms", "share.isolation.level"

// groupConfigs is a Kafka that rejects the value "rejected".
type groupConfigs map[meta.GroupKey]string

func (groupConfigs) ServesStreamsGroups(context.Context, string) (bool, error) { return true, nil }

func (groupConfigs) ServesShareGroups(context.Context, string) (bool, error) { return true, nil }

func (k groupConfigs) GroupConfigs(_ context.Context, groups []string) (map[string]source.TopicConfigs, error) {
	described := map[string]source.TopicConfigs{}
	for _, name := range groups {
		described[name] = source.TopicConfigs{Set: map[string]string{}, Inherited: map[string]string{lockDuration: "30000"}}
		for key, value := range k {
			if key.Group == name {
				described[name].Set[key.Key] = value
			}
		}
	}
	return described, nil
}

func (k groupConfigs) AlterGroupConfigs(_ context.Context, values source.ConfigValues, validateOnly bool) error {
	for name, configs := range values {
		for key, value := range configs {
			switch {
			case value != nil && *value == "rejected":
				return source.Rejection("alter", errcode.InvalidConfig, nil)
			case validateOnly:
			case value == nil:
				delete(k, meta.GroupKey{Group: name, Key: key})
			default:
				k[meta.GroupKey{Group: name, Key: key}] = *value
			}
		}
	}
	return nil
}

func imageWith(t *testing.T, configs tasks.ShareConfigs) *meta.Image {
	n := mirrortest.NewNode(t, 1)
	for name, c := range configs {
		n.Put(t, meta.KeysOf(mirrortest.ClusterID).EntityConfig(meta.Entity{Group: name}), meta.EntityConfigRecord{Configs: c}.Encode())
	}
	return n.Image()
}

func TestACutoverCarriesThePresentGroupConfigs(t *testing.T) {
	key := func(group, key string) meta.GroupKey { return meta.GroupKey{Group: group, Key: key} }
	original := groupConfigs{key("moving", lockDuration): "10000"}
	planned := []meta.GroupSetting{{GroupKey: key("moving", isolation), After: "read_committed"}, {GroupKey: key("moving", lockDuration), Before: "10000", After: "20000"}}
	image := imageWith(t, tasks.ShareConfigs{
		"moving": {lockDuration: "25000"}, "new": {isolation: "read_committed", lockDuration: "30000", "consumer.session.timeout.ms": "50000"},
		"idle": {isolation: "rejected"}, "filtered": {isolation: "read_committed"}, "staying": {isolation: "read_uncommitted"},
	})
	want := groupConfigs{key("moving", lockDuration): "25000", key("new", isolation): "read_committed"}
	for steps := range 3 { // an abort may follow each
		kafka, rec := maps.Clone(original), &meta.MirrorRecord{Groups: "moving|new|idle|staying", Return: &meta.Return{GroupSettings: planned}}
		err := kafkaaccess.SetGroupSettings(t.Context(), kafka, planned, false)
		for step := range steps {
			next, failed := refreshGroupSettings(t.Context(), kafka, image, rec,
				tasks.GroupSet{Groups: planrecord.Groups{Shares: []string{"moving"}, AtKafka: []string{"moving", "staying"}}})
			if failed != nil || (next != nil) != (step == 0) {
				t.Fatalf("step %d changes the record: %t, and fails with %v", step, next != nil, failed)
			}
			if next != nil {
				next(rec.Return)
			}
		}
		if steps == 2 &&
			(!maps.Equal(kafka, want) || !slices.Equal(rec.Return.Notes, []string{findings.SettingsStay.Text + ": idle."})) {
			t.Errorf("Kafka has %v, and the notes are %q", kafka, rec.Return.Notes)
		}
		if err := errors.Join(err, kafkaaccess.RevertGroupSettings(t.Context(), kafka, rec.Return.GroupSettings)); err != nil || !maps.Equal(kafka, original) {
			t.Errorf("an abort after %d steps leaves %v: %v", steps, kafka, err)
		}
	}
}

func TestARejectedConfigOfAMovingGroupHaltsTheReturn(t *testing.T) {
	image := imageWith(t, tasks.ShareConfigs{"moving": {isolation: "rejected"}})
	_, err := refreshGroupSettings(t.Context(), groupConfigs{}, image, &meta.MirrorRecord{Return: &meta.Return{}},
		tasks.GroupSet{Groups: planrecord.Groups{Shares: []string{"moving"}, AtKafka: []string{"moving", "staying"}}})
	if halts.Code(err) != meta.HaltRefused {
		t.Errorf("got %v", err)
	}
}

func TestAnAbortRevertsAListThatKafkaHasNormalized(t *testing.T) {
	tags := meta.GroupKey{Group: "app", Key: "streams.rack.aware.assignment.tags"}
	kafka := groupConfigs{tags: "zone,rack"}
	err := kafkaaccess.RevertGroupSettings(t.Context(), kafka, []meta.GroupSetting{{GroupKey: tags, Before: "zone", After: "zone, rack"}})
	if err != nil || kafka[tags] != "zone" {
		t.Errorf("Kafka has %q after the abort: %v", kafka[tags], err)
	}
}
