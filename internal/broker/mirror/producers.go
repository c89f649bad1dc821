package mirror

import "tidemark/internal/broker/mirror/adopter"

// Producers knows the producers of the mirrors' sources.
func (m *Mirrors) Producers() *adopter.Service { return m.producers }

func (m *Mirrors) newProducers() *adopter.Service {
	env := m.env
	return adopter.New(adopter.Deps{
		Node: env.Node, LedHere: env.LedHere, Emit: env.Emit, Peers: m.peers,
		ProducerExpiration: env.Config.ProducerIDExpirationMs,
		Follower: func(name string) *adopter.Follower {
			if r := m.run(name); r != nil {
				return r.producers
			}
			return nil
		},
	})
}
