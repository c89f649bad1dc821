package inspect

import (
	"slices"
	"testing"

	"tidemark/internal/config"
)

func TestTheControllersMechanismsAreIgnored(t *testing.T) {
	got := unserved(map[string]string{
		"controller.listener.names":                     "OLD, QUORUM",
		"listener.name.quorum.sasl.enabled.mechanisms":  "PLAIN",
		"listener.name.clients.sasl.enabled.mechanisms": "GSSAPI",
	}, &config.Broker{})
	if !slices.Equal(got, []string{"SASL/GSSAPI"}) {
		t.Errorf("it warns of %v", got)
	}
}
