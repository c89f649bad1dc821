//go:build kafka

package kafka_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/config"
	"tidemark/internal/mirror/follow/inherit"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

func TestBrokerSettingsAreInherited(t *testing.T) {
	set := map[string]string{
		"log.retention.hours": "-1", "message.max.bytes": "2097152", "num.partitions": "2", "log.roll.ms": "3600000",
		"group.share.delivery.count.limit": "10", "broker.session.timeout.ms": "60000",
		// Kafka describes these internal settings only if they are set.
		"group.streams.task.offset.interval.ms": "30000", "group.streams.acceptable.recovery.lag": "500",
	}
	kafka := startRealSource(t, cluster.Options{Props: set})
	checkEverySettingIsClassified(kafka)

	r := newRoundTrip(t, kafka.AdminBootstrap(), 1)
	kafka.create("plain")
	kafka.create("daily", "retention.ms", "86400000")
	kafka.create("declared")
	r.mirror("create", "--source", r.kafka)
	r.awaitStandby(r.kafka, "plain", "daily", "declared")
	r.mirror("failover", "--yes")
	adm := r.admin(r.here)
	alter := func(topic string, change kadm.AlterConfig) {
		done, err := adm.AlterTopicConfigs(r.ctx, []kadm.AlterConfig{change}, topic)
		must.NoError(t, err, done[0].Err)
	}
	alter("daily", kadm.AlterConfig{Op: kadm.DeleteConfig, Name: "retention.ms"})
	alter("declared", kadm.AlterConfig{Name: "retention.ms", Value: new("-1")})
	created, err := adm.CreateTopic(r.ctx, -1, -1, nil, "created")
	if err != nil || created.NumPartitions != 2 {
		t.Fatalf("a new topic is %+v, %v", created, err)
	}
	r.write(r.here, "created", 0, 3, "new")
	if preview := r.mirror("return", "--dry-run", "-o", "wide"); strings.Contains(preview, "-3600000") {
		t.Errorf("the preview shows a change that is none:\n%s", preview)
	}
	r.goBack(0, "")
	r.requireSettings("plain")
	r.requireSettings("daily")
	r.requireSettings("created")
	r.requireSettings("declared", "retention.ms=-1")
}

// checkEverySettingIsClassified also checks that an inherited setting that nobody has set has the same default here.
func checkEverySettingIsClassified(s *realSource) {
	adm := kadm.NewClient(s.cl)
	brokers, err := adm.ListBrokers(s.ctx)
	must.NoError(s.t, err)
	described, err := adm.DescribeBrokerConfigs(s.ctx, brokers[0].NodeID)
	must.NoError(s.t, err, described[0].Err)
	inForce := map[string]string{}
	for _, c := range described[0].Configs {
		inForce[c.Key] = c.MaybeValue()
		if inherit.ClassOf(c.Key) == "" && !strings.HasPrefix(c.Key, "listener.name.") {
			s.t.Errorf("%s has no class", c.Key)
		}
	}
	for _, g := range inherit.Groups {
		for _, key := range g.Keys {
			if _, known := inForce[key]; !known && g.Class != inherit.Irrelevant {
				s.t.Errorf("%s is %s, but Kafka does not have it", key, g.Class)
			}
		}
	}
	differing := inherit.ValuesOf(inForce)
	maps.DeleteFunc(differing, func(key, value string) bool { return value == config.BuiltIn(key) })
	want := inherit.Values{
		"log.retention.ms": "-1", "message.max.bytes": "2097152", "num.partitions": "2", "log.roll.ms": "3600000",
		"group.share.delivery.count.limit":      "10",
		"group.streams.task.offset.interval.ms": "30000", "group.streams.acceptable.recovery.lag": "500",
		"auto.create.topics.enable": "false", "group.initial.rebalance.delay.ms": "0", // the fixture's
	}
	if !maps.Equal(differing, want) {
		s.t.Errorf("a standby would inherit %v, want %v", differing, want)
	}
}
