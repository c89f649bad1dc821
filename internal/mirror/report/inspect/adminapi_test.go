package inspect

import (
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
)

func TestAdminAPIOffLoopbackNeedsAToken(t *testing.T) {
	for listener, exposed := range map[string]bool{"": false, "localhost:1": false, "[::1]:1": false, ":1": true, "0.0.0.0:1": true, "n1.example:1": true} {
		for _, token := range []string{"", "admin.token"} {
			node := config.Default()
			node.HTTPListener, node.HTTPTokenFile = listener, token
			if notes := Listeners(node, &source.Config{}); (notes[0].Level == verdict.Fail) != (exposed && token == "") {
				t.Errorf("listener %q, token %q: %v", listener, token, notes)
			}
		}
	}
}
