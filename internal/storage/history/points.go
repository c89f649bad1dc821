package history

import (
	"encoding/json"
	"reflect"

	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
)

// SeePoint takes a mirror's newest consistent point.
func (s *Store) SeePoint(mirror string, p restorepoint.Point) {
	if s.IsOn(mirror) {
		s.inbox.mu.Lock()
		defer s.inbox.mu.Unlock()
		s.inbox.points[mirror] = p
	}
}

func pointTopicKey(mirror string, id types.TopicID) string {
	return pointTopicKeys + mirror + sep + id.String()
}

// recordPoint writes only the topics that have changed.
func (s *Store) recordPoint(mirror string, p restorepoint.Point) {
	old, known := s.points[mirror]
	if !known {
		s.dropPoint(mirror) // the one from before the node's start
	}
	for id := range old.Topics {
		if p.Topics[id] == nil {
			s.journal.set(pointTopicKey(mirror, id), "")
		}
	}
	for id, t := range p.Topics {
		if !reflect.DeepEqual(t, old.Topics[id]) {
			s.journal.setJSON(pointTopicKey(mirror, id), t)
		}
	}
	s.journal.setJSON(pointKeys+mirror, p.Times)
	s.points[mirror] = p
}

func (s *Store) dropPoint(mirror string) {
	for id := range withPrefix(s.journal.state, pointTopicKeys+mirror+sep) {
		s.journal.set(pointTopicKeys+mirror+sep+id, "")
	}
	s.journal.set(pointKeys+mirror, "")
	delete(s.points, mirror)
}

// Point returns the newest consistent point that the node had, limited to some topics. It is empty if there was none.
func (p *Past) Point(topics []types.TopicID) restorepoint.Point {
	point := restorepoint.Point{Topics: map[types.TopicID]*restorepoint.Topic{}}
	if json.Unmarshal([]byte(p.state[pointKeys+p.mirror]), &point.Times) != nil {
		return restorepoint.Point{}
	}
	for _, id := range topics {
		var t restorepoint.Topic
		if json.Unmarshal([]byte(p.state[pointTopicKey(p.mirror, id)]), &t) == nil {
			point.Topics[id] = &t
		}
	}
	return point
}
