package config

import (
	"maps"
	"testing"
)

func TestInheritedValuesAreBelowTheOperators(t *testing.T) {
	b, _, err := Resolve([]Setting{
		Flag("--set", "log.roll.hours", "1"), Flag("--set", "group.consumer.session.timeout.ms", "6000"),
	})
	if err != nil {
		t.Fatal(err)
	}
	b.SetDynamic(nil, map[string]string{"message.max.bytes": "100"}, map[string]string{
		"log.retention.ms": "-1", "log.roll.ms": "5", "message.max.bytes": "200", "num.partitions": "3",
		"group.share.delivery.count.limit": "10", "group.consumer.heartbeat.interval.ms": "10000",
		"log.segment.bytes": "invalid", "newer.key": "1",
	})
	topic, current := b.Topic(nil), b.Current()
	if topic.RetentionMs != -1 || topic.SegmentMs != 3600000 || topic.MaxMessageBytes != 100 || topic.SegmentBytes != 1<<30 {
		t.Errorf("a topic has %+v", topic)
	}
	if current.NumPartitions != 3 || current.MessageMaxBytes != 100 || b.ShareGroup(nil).DeliveryCountLimit != 10 {
		t.Errorf("the broker has %+v", current)
	}
	if got := current.Group.ConsumerHeartbeatIntervalMs; got != 5000 {
		t.Errorf("a heartbeat interval of %d exceeds the operator's session timeout", got)
	}
	if b.SetsTopicDefault("retention.ms") || !b.SetsTopicDefault("segment.ms") {
		t.Errorf("the operator's defaults are %v", b.OwnTopicDefaults())
	}
	if got := b.WithInherited(nil); !maps.Equal(got, map[string]string{"retention.ms": "-1"}) {
		t.Errorf("a topic inherits %v", got)
	}
	if got := b.PastTopicText(nil, "retention.ms"); got != "604800000" {
		t.Errorf("a topic from before the inheritance had retention.ms=%s", got)
	}
}

func TestWithoutOwnFallsBackToTheClustersValue(t *testing.T) {
	b := &Broker{live: new(liveConfigs)}
	own := map[string]string{"log.retention.ms": "1", "message.max.bytes": "5000"}
	b.SetDynamic(own, map[string]string{"log.retention.ms": "2"}, nil)
	shared := b.WithoutOwn(func(name string) bool { return name == "log.retention.ms" }).DynamicTopicDefaults()
	if shared["retention.ms"] != "2" || shared["max.message.bytes"] != "5000" || b.DynamicTopicDefaults()["retention.ms"] != "1" {
		t.Errorf("the copy has %v, and the original %v", shared, b.DynamicTopicDefaults())
	}
}
