package redirect

import (
	"context"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// After a move, an old broker address may lead to a node with another id. Java and aiokafka keep such a
// connection under the old id, and use it for this cluster's node of that id until it is closed.
// After an election, in contrast, a client finds the right node within a few requests.
const (
	misdirectedFor = types.Millis(1000)
	// misdirectedAgain is the age at which an error counts as a separate incident.
	misdirectedAgain = types.Millis(10_000)
)

// misdirections has the time since which a connection's requests for each partition have reached the wrong node.
type misdirections map[meta.PartitionID]types.Millis

// Misdirected is told that a request belongs to another leader of a partition or, for the zero id, to another coordinator.
// It closes an application's connection on which that continues. ctx ends with the connection.
func (s *Service) Misdirected(ctx context.Context, req *wire.Request, id meta.PartitionID) {
	if c := clients.Of(req); c == nil || c.IsTidemark() || !s.hasMovedAddresses() {
		return
	}
	conn, now := req.Conn, s.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.misdirected[conn] == nil {
		s.misdirected[conn] = misdirections{}
		context.AfterFunc(ctx, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.misdirected, conn)
		})
	}
	since, known := s.misdirected[conn][id]
	switch {
	case !known, now-since > misdirectedAgain:
		s.misdirected[conn][id] = now
	case now-since >= misdirectedFor:
		conn.Retire()
	}
}

// hasMovedAddresses reports whether another cluster's addresses may lead here.
func (s *Service) hasMovedAddresses() bool {
	for e := range s.Image().Mirrors() {
		if e.Record.Want == meta.WantStopped {
			return true
		}
	}
	return s.Config.Hook != ""
}
