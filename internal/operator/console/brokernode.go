package console

import "tidemark/internal/server"

// NodeOf presents a running broker to the API.
func NodeOf(b *server.Broker) Node { return brokerNode{b} }

type brokerNode struct{ *server.Broker }

func (n brokerNode) Healthy() error         { return n.Health() }
func (n brokerNode) Mirrors() Mirrors       { return n.Broker.Mirrors() }
func (n brokerNode) Membership() Membership { return n.Broker }
func (n brokerNode) Vault() Vault           { return n.Broker.Vault() }
