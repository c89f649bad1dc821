//go:build vm && kafka

package vm_test

import (
	"fmt"
	"testing"

	"tidemark/test/fixture/cluster"
)

func startSource(t *testing.T, keystore string) source {
	props := map[string]string{
		"ssl.keystore.type": "PEM", "ssl.keystore.location": keystore, "sasl.enabled.mechanisms": "SCRAM-SHA-512",
		"broker.session.timeout.ms": "120000",
	}
	for _, listener := range []string{"client", "relayed0", "relayed1"} {
		key := "listener.name." + listener + ".scram-sha-512.sasl.jaas.config"
		props[key] = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
	}
	kafka := cluster.Start(t, cluster.Options{
		Listener: "SASL_SSL", Authorizer: true, Relayed: []string{routedAddress, mirrorAddress}, Props: props,
	})
	n := kafka.Node(1)
	admin := fmt.Sprint("127.0.0.1:", n.Internal)
	return source{admin: admin, routed: n.Relayed[0], mirror: n.Relayed[1], crash: kafka.KillAll}
}
