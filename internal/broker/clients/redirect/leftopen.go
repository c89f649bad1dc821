package redirect

import "tidemark/internal/protocol/wire"

// Java does not close a connection when the address of its node id changes, so it takes one to this cluster for one to the
// primary's broker of that id. Once no more clients are sent on, it would get this cluster's leaders there, and write to a
// read-only mirror. A connection that is closed instead makes it use the address that it has learned.

// noteCovered records a connection whose client may be sent on.
func (s *Service) noteCovered(conn *wire.Conn) {
	for {
		newest := s.newestCovered.Load()
		if conn.Number <= newest {
			return
		}
		s.newestCovered.CompareAndSwap(newest, conn.Number)
	}
}

// hasOutlivedHandover reports an application's connection that was open while a return sent the clients on.
func (s *Service) hasOutlivedHandover(req *wire.Request) bool {
	if s.Config.Listener != "" { // that listener always sends them on, and the others never do
		return false
	}
	if !isApplication(req) || req.Conn.Number > s.newestCovered.Load() {
		return false
	}
	former, _ := s.role()
	return former
}
