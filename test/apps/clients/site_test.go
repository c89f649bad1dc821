//go:build kafka

package clients

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/testkit/authtest"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/site"
)

const (
	brokers        = 3
	host           = "localhost"
	user, password = "app", "app-secret"
	// waitLimit bounds each wait. It is not what the table measures.
	waitLimit = time.Minute
	// franz-go's share consumer discards a fetch when it rejoins, and gets those records once their locks
	// expire. The source has shorter locks than the default, and the mirror copies that setting.
	lockDurationKey, lockDurationMs = "group.share.record.lock.duration.ms", "5000"
)

// security is the SASL_SSL setup of both clusters. A nil one is PLAINTEXT.
type security struct {
	ca, keystore string
	authority    *authtest.Identity
}

func newSecurity(t *testing.T) *security {
	ca := authtest.NewCA(t)
	broker := ca.Issue("broker", 24*time.Hour, host)
	return &security{authtest.File(t, ca.CertPEM()), authtest.File(t, broker.KeyPEM()+broker.CertPEM()), ca}
}

// brokerSettings are the same for Kafka and Tidemark.
func (s *security) brokerSettings() map[string]string {
	if s == nil {
		return map[string]string{"listener.security.protocol.map": "CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT"}
	}
	return map[string]string{
		"listener.security.protocol.map": "CLIENT:SASL_SSL,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"ssl.keystore.type":              "PEM", "ssl.keystore.location": s.keystore,
		"ssl.truststore.type": "PEM", "ssl.truststore.location": s.ca,
		"sasl.enabled.mechanisms": "PLAIN",
		"listener.name.client.plain.sasl.jaas.config": fmt.Sprintf(
			"org.apache.kafka.common.security.plain.PlainLoginModule required user_%s=%q;", user, password),
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":           "User:ANONYMOUS",
	}
}

func (s *security) driverArgs() []string {
	if s == nil {
		return nil
	}
	return []string{s.ca, user, password}
}

// allow grants the applications' user what applications need, and nothing on the cluster.
func (s *security) allow(t *testing.T, at site.Endpoints) {
	if s == nil {
		return
	}
	acls := kadm.NewACLs().Allow("User:"+user).Topics("*").Groups("*").TransactionalIDs("*").
		Operations(kadm.OpRead, kadm.OpWrite, kadm.OpCreate, kadm.OpDescribeConfigs).ResourcePatternType(kadm.ACLPatternLiteral)
	_, err := kclient.Admin(t, at.Direct()).CreateACLs(t.Context(), acls)
	must.NoError(t, err)
}

// kafkaOptions describe three brokers, which clients reach through links.
func kafkaOptions(sec *security) site.KafkaOptions {
	props := sec.brokerSettings()
	for _, prefix := range []string{"default", "offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
		props[prefix+".replication.factor"] = fmt.Sprint(brokers)
	}
	maps.Copy(props, map[string]string{
		"broker.session.timeout.ms": "30000", "controller.quorum.fetch.timeout.ms": "20000",
		// a busy machine causes no elections
		"log.retention.check.interval.ms": "300000", "log.cleaner.backoff.ms": "15000",
		"group.share.min.record.lock.duration.ms": lockDurationMs, lockDurationKey: lockDurationMs,
	})
	props["share.coordinator.state.topic.num.partitions"] = "3"
	props["transaction.abort.timed.out.transaction.cleanup.interval.ms"] = "1000"
	return site.KafkaOptions{Linked: true, Options: cluster.Options{Brokers: brokers, Combined: true, Host: host,
		Props: props}}
}

// newTidemark returns a stopped cluster with the listeners that Kafka has.
func newTidemark(t *testing.T, sec *security, name string, nodes, firstID int) *site.Tidemark {
	c := site.NewTidemark(t, site.TidemarkOptions{Name: name, Nodes: nodes, FirstID: firstID, ClientHost: host})
	for key, value := range sec.brokerSettings() {
		c.Set(key + "=" + value)
	}
	return c.Set(fmt.Sprint("default.replication.factor=", nodes))
}
