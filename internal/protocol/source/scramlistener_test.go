package source

import (
	"fmt"
	"testing"
)

func TestScramListenersAreFoundInABrokersConfigs(t *testing.T) {
	for want, configs := range map[string]map[string]string{
		"[]": {"listeners": "PLAINTEXT://:9092", "sasl.enabled.mechanisms": "SCRAM-SHA-512"},
		"[{own:9093 true [SCRAM-SHA-512]}]": {
			"listeners": "SSL://:9092, SASL_SSL://:9093", "sasl.enabled.mechanisms": "PLAIN, SCRAM-SHA-512",
		},
		"[{[::1]:9094 false [SCRAM-SHA-256]}]": {
			"listeners":                                  "mirror://:9092,apps://:9093,OLD://:9094,CONTROLLER://:9095",
			"advertised.listeners":                       "mirror://k1:9092,apps://k1:9093,OLD://[::1]:9094",
			"listener.security.protocol.map":             "mirror:SSL,apps:SASL_SSL,OLD:SASL_PLAINTEXT,CONTROLLER:SASL_SSL",
			"sasl.enabled.mechanisms":                    "SCRAM-SHA-256",
			"listener.name.apps.sasl.enabled.mechanisms": "OAUTHBEARER",
		},
	} {
		if got := fmt.Sprint(scramListeners(configs, "own")); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
