package tasks

import "tidemark/internal/mirror/peer"

// Peers returns the router for a driver's requests that are not tasks.
func (d *Dispatcher) Peers() *peer.Router { return d.peers }
