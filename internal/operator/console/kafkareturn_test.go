package console

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/report/arrivals"
	"tidemark/internal/mirror/tokafka"
	"tidemark/internal/mirror/tokafka/truncation"
	"tidemark/internal/mirror/txn/opentxns"
)

// withoutMirrors is a node for which every return is of an unknown mirror.
type withoutMirrors struct{ host.Node }

func (withoutMirrors) Image() *meta.Image { return meta.Empty("c") }

func (withoutMirrors) NodeID() types.BrokerID { return 1 }

func (*fakeMirrors) Returns() *tokafka.Service {
	env := &host.Env{Options: host.Options{Node: withoutMirrors{}}}
	return tokafka.New(env, peer.NewRouter(env), nil, nil, nil, nil)
}

func (*fakeMirrors) Truncations() *truncation.Service {
	env := &host.Env{Options: host.Options{Node: withoutMirrors{}}}
	return truncation.New(env, peer.NewRouter(env))
}

func (*fakeMirrors) Arrivals() *arrivals.Service {
	return arrivals.New(arrivals.Deps{Node: withoutMirrors{}, Peers: peer.NewRouter(nil)})
}

func (*fakeMirrors) OpenTransactions() *opentxns.Service {
	return opentxns.New(opentxns.Deps{Node: withoutMirrors{}, Peers: peer.NewRouter(nil)})
}
