package reserved

import (
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/wire"
)

// Upcoming reserves the names of the mirrors that a node's command line or configuration asks for. The node serves
// clients before it creates them, because it waits for the other nodes first. A nil Upcoming reserves nothing.
type Upcoming struct {
	mu      sync.Mutex
	filters map[string]*mirrorconfig.Filter // by mirror
}

// NewUpcoming reserves the names in each mirror's filter until Release.
func NewUpcoming(specs []mirrorconfig.Spec) (*Upcoming, error) {
	u := &Upcoming{filters: map[string]*mirrorconfig.Filter{}}
	for _, spec := range specs {
		filter, err := mirrorconfig.NewFilter(&meta.MirrorRecord{Topics: spec.Topics, Exclude: spec.Exclude})
		if err != nil {
			return nil, err
		}
		u.filters[spec.Name] = filter
	}
	return u, nil
}

// Release is called once a mirror has started, or is known not to be created.
func (u *Upcoming) Release(mirror string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.filters, mirror)
}

// CheckCreation returns the Kafka error with which a client's creation of a topic is rejected, or nil.
// A mirror that has been started decides for itself.
func (u *Upcoming) CheckCreation(image *meta.Image, topic string) error {
	if u == nil {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	for mirror, filter := range u.filters {
		e, exists := image.Mirror(mirror)
		hasStarted := exists && e.Record.Want != meta.WantCreated
		if !hasStarted && filter.Topic(topic) {
			return wire.Errorf(wire.ErrPolicyViolation,
				"Topic %s is not created, because mirror %s is about to start and may copy it. Try again later.", topic, mirror)
		}
	}
	return nil
}
