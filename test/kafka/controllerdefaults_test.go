//go:build kafka

package kafka_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/protocol/source"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

func TestTheControllersDefaultsAreInherited(t *testing.T) {
	kafka := startRealSource(t, cluster.Options{
		Authorizer: true, Users: map[string]string{"mirror": "mirror-pw"},
		Props:           map[string]string{"auto.create.topics.enable": "true", "broker.session.timeout.ms": "60000"},
		ControllerProps: map[string]string{"num.partitions": "6"},
	})
	kafka.create("plain")
	m := &migration{roundTrip: newRoundTrip(t, kafka.AdminBootstrap(), 1, "mirror.config.sync.ms=500", "mirror.acl.sync.ms=-1")}
	reading := []kadm.ACLOperation{kadm.OpRead, kadm.OpDescribe, kadm.OpDescribeConfigs}
	m.allow(kafka.Cluster, kadm.NewACLs().Allow("User:mirror").Topics("*").Groups("*").Clusters().Operations(reading...))
	m.mirror("create", "--source", kafka.Bootstrap(), "--source-config", m.login("mirror"))
	m.awaitStandby(m.kafka, "plain")
	here := m.admin(m.here)
	newTopicHas := func(want int32) error {
		topics, err := here.ValidateCreateTopics(m.ctx, -1, -1, nil, "new")
		if err == nil && topics["new"].NumPartitions != want {
			err = fmt.Errorf("a new topic is %+v, want %d partitions", topics["new"], want)
		}
		return err
	}
	must.NoError(t, newTopicHas(1))

	m.allow(kafka.Cluster, kadm.NewACLs().Allow("User:mirror").Topics(source.DefaultsProbeTopic).Operations(kadm.OpCreate))
	eventually(t, time.Minute, "the default is inherited", func() error { return newTopicHas(6) })
	m.mirror("failover", "--yes")
	atKafka, err := m.admin(m.kafka).ListTopics(m.ctx)
	must.NoError(t, err, newTopicHas(6))
	if len(atKafka) != 1 {
		t.Errorf("Kafka has the topics %v", atKafka.Names())
	}
}
