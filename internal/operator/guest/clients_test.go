package guest

import (
	"fmt"
	"strings"
	"testing"

	"tidemark/internal/testkit/authtest"
)

func TestClientEndpoints(t *testing.T) {
	t.Setenv("KAFKA_OPTS", "")
	const file = brokerNode + `listeners=PLAINTEXT://:9092,apps://:9094,CONTROLLER://:9093
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,apps:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
sasl.enabled.mechanisms=PLAIN
advertised.listeners=`
	const direct, served = "PLAINTEXT://127.0.0.1:9092,apps://127.0.0.1:9094", "SASL_PLAINTEXT 127.0.0.1 :0 false"
	const unserved = "APPS://HOST:PORT in --guest-address"
	for name, c := range map[string]struct{ advertised, addresses, want string }{
		"on this machine":       {direct, "", served},
		"Kerberos":              {direct + "\nlistener.name.apps.sasl.enabled.mechanisms=GSSAPI", "", "127.0.0.1 :0 true"},
		"a forwarded port":      {"PLAINTEXT://127.0.0.1:9092,apps://127.0.0.1:19094", "", unserved},
		"in a container":        {"PLAINTEXT://192.0.2.1:9092,apps://localhost:9094", "", unserved},
		"another network":       {"PLAINTEXT://127.0.0.1:9092,apps://192.0.2.1:9094", "", unserved},
		"only the brokers' own": {direct, "127.0.0.1:7000", unserved},
		"named":                 {direct, "127.0.0.1:7000,apps://192.0.2.1:7001", "SASL_PLAINTEXT 192.0.2.1 :7001 false"},
	} {
		site, err := readSite(t, file+c.advertised, c.addresses)
		authtest.Check(t, err)
		listeners := site.clientListeners()
		e, err := site.clientEndpoint("APPS")
		got := fmt.Sprintln(e.protocol, e.host, e.listener.Address, e.isKerberos, err)
		if len(listeners) != 1 || listeners[0] != "APPS" || !strings.Contains(got, c.want) {
			t.Errorf("%s: the listeners %v have %s", name, listeners, got)
		}
	}
	if _, err := readSite(t, file+direct, "OTHER://127.0.0.1:7001"); err == nil || !strings.Contains(err.Error(), "does not have") {
		t.Errorf("an unknown listener: %v", err)
	}
}

func TestAListenerWithoutALoginGetsNoFreePortAtASecuredKafka(t *testing.T) {
	t.Setenv("KAFKA_OPTS", "")
	const file = brokerNode + `listeners=peers://127.0.0.1:9092,local://127.0.0.1:9094,CONTROLLER://:9093
inter.broker.listener.name=peers
listener.security.protocol.map=peers:SASL_PLAINTEXT,local:PLAINTEXT,CONTROLLER:PLAINTEXT
sasl.enabled.mechanisms=PLAIN
sasl.mechanism.inter.broker.protocol=PLAIN
listener.name.peers.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b";`
	for addresses, isServed := range map[string]bool{"": false, "127.0.0.1:7000,local://127.0.0.1:7001": true} {
		site, err := readSite(t, file, addresses)
		authtest.Check(t, err)
		if _, err := site.clientEndpoint("LOCAL"); (err == nil) != isServed {
			t.Errorf("with the addresses %q: %v", addresses, err)
		}
	}
}
