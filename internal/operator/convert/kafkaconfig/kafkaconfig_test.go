package kafkaconfig

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/base/properties"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// secondNode returns node 2 of three, of which the first two share a host.
func secondNode(t *testing.T, newPorts bool, lines ...string) Node {
	t.Helper()
	var settings []config.Setting
	for _, line := range append([]string{"node.id=2", "listeners=MAIN://0.0.0.0:9092",
		"listener.security.protocol.map=MAIN:PLAINTEXT"}, lines...) {
		key, value, _ := strings.Cut(line, "=")
		settings = append(settings, config.Flag("--set", key, value))
	}
	cfg, _, err := config.Resolve(settings)
	if err != nil {
		t.Fatal(err)
	}
	var brokers []*meta.BrokerRecord
	for i, e := range []meta.Endpoint{{Host: "a", Port: 9093}, {Host: "a", Port: 9092}, {Host: "b", Port: 9092}} {
		e.Listener = "MAIN"
		brokers = append(brokers, &meta.BrokerRecord{ID: types.BrokerID(i + 1), Endpoints: []meta.Endpoint{e}})
	}
	network, err := PlanNetwork(cfg, brokers, []int32{9093, 9094, 9095, 9096, 9097}, newPorts)
	if err != nil {
		t.Fatal(err)
	}
	return Node{Config: cfg, LogDirs: []string{"/d"}, Network: network, User: "u", Password: "p"}
}

func requireProperties(t *testing.T, n Node, want ...string) {
	t.Helper()
	props, faults := Properties(n)
	if len(faults) > 0 {
		t.Fatal(faults)
	}
	for _, line := range want {
		if key, value, _ := strings.Cut(line, "="); props[key] != value {
			t.Errorf("%s=%s, want %s", key, props[key], value)
		}
	}
}

func TestAddresses(t *testing.T) {
	requireProperties(t, secondNode(t, false), "controller.quorum.voters=1@a:9094,2@a:9095,3@b:9093",
		"listeners=MAIN://0.0.0.0:9092,CONTROLLER://0.0.0.0:9095", "advertised.listeners=CONTROLLER://a:9095,MAIN://a:9092")
	requireProperties(t, secondNode(t, true), "controller.quorum.voters=1@a:9095,2@a:9097,3@b:9094",
		"listeners=MAIN://0.0.0.0:9096,CONTROLLER://0.0.0.0:9097", "advertised.listeners=CONTROLLER://a:9097,MAIN://a:9096")
}

func TestSettingsComeAlong(t *testing.T) {
	n := secondNode(t, false, "log.retention.hours=2", "num.shards=4", "group.consumer.session.timeout.ms=10000",
		"authorizer=acl")
	n.Config.SetDynamic(nil, nil, map[string]string{"log.retention.ms": "5", "num.partitions": "6",
		"default.replication.factor": "5"})
	n.Groups = []map[string]string{{"share.delivery.count.limit": "20"}}
	requireProperties(t, n, "log.retention.ms=7200000", "num.partitions=6", "default.replication.factor=3", "num.shards=",
		"group.consumer.min.session.timeout.ms=10000", "group.share.max.delivery.count.limit=20", "super.users=User:u")
}

func TestADynamicRetentionThatKeepsMoreIsAlsoStatic(t *testing.T) {
	n := secondNode(t, false, "log.retention.hours=2")
	n.Config.SetDynamic(nil, map[string]string{"log.retention.ms": "-1", "log.retention.bytes": "1000"}, nil)
	requireProperties(t, n, "log.retention.ms=-1", "log.retention.bytes=", "log.cleanup.policy=")
}

const withSASL = "listener.security.protocol.map=MAIN:SASL_PLAINTEXT"

func TestOAuthTokensAreStillVerified(t *testing.T) {
	n := secondNode(t, false, withSASL, "sasl.enabled.mechanisms=SCRAM-SHA-512,OAUTHBEARER",
		"sasl.oauthbearer.expected.audience=kafka",
		`sasl.jaas.config=ScramLoginModule required username="node" password="pw";`)
	requireProperties(t, n, "listener.name.main.sasl.oauthbearer.expected.audience=kafka",
		"listener.name.main.oauthbearer.sasl.server.callback.handler.class="+
			kafkaSecurity+"oauthbearer.OAuthBearerValidatorCallbackHandler",
		"listener.name.main.scram-sha-512.sasl.jaas.config="+
			kafkaSecurity+`scram.ScramLoginModule required "password"="pw" "username"="node";`)
}

func TestWhatKafkaCannotDoIsNamed(t *testing.T) {
	for want, lines := range map[string][]string{
		"log.segment.bytes":              {"log.segment.bytes=100000"},
		"transactional.id.expiration.ms": {"transactional.id.expiration.ms=3000000000"},
		"log.retention.ms=0":             {"log.retention.ms=0"},
		"replica.fetch.wait.max.ms":      {"replica.lag.time.max.ms=100"},
		"checks PLAIN passwords":         {withSASL, "sasl.enabled.mechanisms=PLAIN"},
		"without an audience":            {withSASL, "sasl.enabled.mechanisms=OAUTHBEARER"},
	} {
		_, faults := Properties(secondNode(t, false, lines...))
		if !slices.ContainsFunc(faults, func(fault string) bool { return strings.Contains(fault, want) }) {
			t.Errorf("%v: faults %q", lines, faults)
		}
	}
}

func TestTheFileIsReadBack(t *testing.T) {
	const value = "two\nlines \\ é \U0001F600"
	read, err := properties.Parse("server.properties", string(Format(map[string]string{"key": value}, 1)))
	if err != nil || len(read) != 1 || read[0].Value != value {
		t.Errorf("%+v, %v", read, err)
	}
}

func TestKafkaSyncsBeforeItAcknowledgesIfTidemarkDid(t *testing.T) {
	requireProperties(t, secondNode(t, false, "log.flush.acks=true"), "log.flush.interval.messages=1")
}
