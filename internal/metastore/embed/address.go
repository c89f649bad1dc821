package embed

import (
	"net"
	"path/filepath"
	"strconv"
)

// JoinError is a request to join that failed. The directory is left ready for another attempt.
type JoinError struct{ error }

func (e JoinError) Unwrap() error { return e.error }

// NeedsCluster reports whether a metadata directory has yet to join or found a cluster, and
// whether it has already tried to join one.
func NeedsCluster(dir string) (needs, tried bool, err error) {
	p, err := readPlace(dir)
	switch {
	case err != nil:
		return false, false, err
	case p != nil:
		return !p.Joined, true, nil
	}
	return !exists(filepath.Join(dir, etcdFolder)) && !exists(filepath.Join(dir, restoringFolder)), false, nil
}

// followHost moves the member's listeners to the address that its host name has now.
func (s *Server) followHost() error {
	moved, err := s.place.moved(s.o)
	if err != nil || !moved {
		return err
	}
	return s.place.write(s.o.Dir)
}

// warnOfIgnoredPorts reports settings that differ from the ports the other members know.
func (s *Server) warnOfIgnoredPorts() {
	check := func(key string, want int, addr string) {
		if _, port, _ := net.SplitHostPort(addr); want != 0 && port != strconv.Itoa(want) {
			s.o.Logger.Warn("metadata: a member's port cannot change, so this setting is ignored; "+
				"to apply it, "+replaceMember(unknownMember), "setting", key, "configured", want, "inUse", port)
		}
	}
	check("metadata.peer.port", s.o.PeerPort, s.place.Peer)
	check("metadata.client.port", s.o.ClientPort, s.place.Client)
}
