package restore

import "tidemark/internal/mirror/status"

// NewestChange returns the newest destructive change that this node has noticed, or nil. It has
// no size or command, because those need the other nodes.
func (s *Service) NewestChange(mirror string) *status.DestructiveChange {
	if s.d.History == nil {
		return nil
	}
	n, ok := s.d.History.NewestNotice(mirror)
	if !ok {
		return nil
	}
	return &status.DestructiveChange{At: n.At, Before: n.Before, Kind: n.Kind, Topic: n.Topic, Group: n.Group, Detail: n.Detail}
}
