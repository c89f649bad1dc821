package mirror

import (
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/txn/adopter"
	"tidemark/internal/mirror/txn/opentxns"
)

// Producers knows the producers of the mirrors' sources.
func (m *Mirrors) Producers() *adopter.Service { return m.producers }

func (m *Mirrors) newProducers() *adopter.Service {
	env := m.env
	return adopter.New(adopter.Deps{
		Node: env.Node, LedHere: env.LedHere, Emit: env.Emit, Peers: m.peers,
		ProducerExpiration: func() types.Millis { return env.Config.Current().ProducerIDExpirationMs },
		Defaults:           env.Config.Mirror,
		Follower: func(name string) *adopter.Follower {
			if r := m.run(name); r != nil {
				return r.producers
			}
			return nil
		},
	})
}

// OpenTransactions lists the transactions that a promotion keeps or aborts.
func (m *Mirrors) OpenTransactions() *opentxns.Service { return m.openTxns }

func (m *Mirrors) newOpenTransactions() *opentxns.Service {
	env := m.env
	return opentxns.New(opentxns.Deps{
		Node: env.Node, Coordinator: env.Transactions, Producers: m.producers, Peers: m.peers, LedHere: env.LedHere, Emit: env.Emit, Logger: env.Logger, Start: env.Start, Ctx: env.Ctx,
	})
}
