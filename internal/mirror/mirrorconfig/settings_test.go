package mirrorconfig

import (
	"errors"
	"strings"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/protocol/source"
)

func TestSettingsOf(t *testing.T) {
	node := config.Default().Mirror
	s, err := SettingsOf(node, map[string]string{"gap.policy": "continue", "mirror.epoch.headroom": "3"})
	if err != nil || s.GapPolicy != "continue" || s.EpochHeadroom != 3 || s.PromotionStep != node.PromotionStep {
		t.Errorf("got %+v, %v", s, err)
	}
	for name, own := range map[string]map[string]string{
		"unknown":     {"mirror.gap": "x"},
		"the node's":  {"num.partitions": "3"},
		"wrong value": {"mirror.promotion.step": "0"},
	} {
		if s, err := SettingsOf(node, own); !errors.Is(err, ErrSpec) || s.GapPolicy != node.GapPolicy {
			t.Errorf("%s: got %+v, %v", name, s, err)
		}
	}
	for key := range settingFields {
		if _, err := SettingsOf(node, map[string]string{key: "\x00("}); err == nil && key != "mirror.config.exclude" &&
			key != "mirror.check.accept" {
			t.Errorf("%s takes any value: is it a key at all?", key)
		}
	}
}

func TestFilter(t *testing.T) {
	f := func(rec meta.MirrorRecord, topic string, want bool) {
		t.Helper()
		filter, err := NewFilter(&rec)
		if err != nil {
			t.Fatal(err)
		}
		if got := filter.Topic(topic); got != want {
			t.Errorf("%+v: topic %q: got %v, want %v", rec, topic, got, want)
		}
	}
	f(meta.MirrorRecord{}, "any", true)
	f(meta.MirrorRecord{}, "__amazon_msk_canary_state", false)
	f(meta.MirrorRecord{Topics: ".*"}, "strimzi.cruisecontrol.metrics", false)
	f(meta.MirrorRecord{Topics: `.*|strimzi\.cruisecontrol\..*`}, "strimzi.cruisecontrol.metrics", true)
	f(meta.MirrorRecord{}, "_confluent-ksql-default__command_topic", true)
	f(meta.MirrorRecord{}, "__debezium-heartbeat.db", true)
	f(meta.MirrorRecord{}, "__vault.orders", false)
	f(meta.MirrorRecord{}, "__consumer_offsets", false)
	f(meta.MirrorRecord{Topics: "__.*"}, "__consumer_offsets", false)
	f(meta.MirrorRecord{Topics: "a|b"}, "a", true)
	f(meta.MirrorRecord{Topics: "a|b"}, "ab", false)
	f(meta.MirrorRecord{Topics: "a.*", Exclude: "ab"}, "ab", false)
	f(meta.MirrorRecord{Topics: "a.*", Exclude: "ab"}, "abc", true)
	for _, rec := range []meta.MirrorRecord{{Topics: "("}, {Exclude: "["}, {Groups: "(?=x)"}} {
		if _, err := NewFilter(&rec); !errors.Is(err, ErrSpec) || !strings.Contains(err.Error(), "RE2") {
			t.Errorf("%+v: got %v", rec, err)
		}
	}
	forks := func(topics, name string, tidemark, want bool) {
		t.Helper()
		filter, err := NewFilter(&meta.MirrorRecord{Topics: topics})
		if err != nil {
			t.Fatal(err)
		}
		if got := filter.LeavesOut(&source.Metadata{Tidemark: tidemark}, name); got != want {
			t.Errorf("topics %q leave %q out: got %v, want %v", topics, name, got, want)
		}
	}
	forks("", "drill.friday.orders", true, true)
	forks(".*", "drill.friday.orders.eu", true, true)
	forks("", "drill.friday.orders", false, false)
	forks("", "drill.orders", true, false)
	forks("", "drill.a_b.orders", true, false)
	forks("", "drills.friday.orders", true, false)
	forks(`orders|drill\.friday\..*`, "drill.friday.orders", true, false)
	forks("drill.friday.orders", "drill.friday.orders", true, false)
	all, _ := NewFilter(&meta.MirrorRecord{Groups: "g.*"})
	if !all.Group("g1") || all.Group("h") {
		t.Errorf("group filter")
	}
}
