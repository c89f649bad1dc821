package planning

import (
	"testing"

	"tidemark/internal/broker/clients"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
)

func TestAHookWithoutAddressesBlocksRunningClients(t *testing.T) {
	for name, c := range map[string]struct {
		addresses        []string
		running, byOwner bool
		want             string
	}{
		"only a hook":             {nil, true, false, "mirror.route.addresses"},
		"with addresses":          {[]string{"kafka:9092"}, true, false, ""},
		"no client is running":    {nil, false, false, ""},
		"the operator moves them": {nil, true, true, ""},
	} {
		p := &planner{env: &host.Env{Options: host.Options{Config: config.Default()}}, ret: &meta.Return{}}
		p.env.Config.Route, p.request.MoveClients = config.Route{Hook: "/hook", Addresses: c.addresses}, c.byOwner
		var connected []clients.Client
		if c.running {
			connected = []clients.Client{{ClientID: "app"}}
		}
		p.checkWayToKafka(connected)
		expectBlocker(t, name, p, c.want)
	}
}
