package control

import (
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// members are the nodes that can be given replicas. A node that is down is still a member.
type members struct {
	// running are those that can lead, with neighbours in different racks where possible.
	running []site
	// away are down or shutting down, by id.
	away []types.BrokerID
}

func membersOf(image *meta.Image) members {
	var m members
	for b := range image.Brokers() {
		if isActive(image, b.ID) && !isRemoved(image, b.ID) {
			m.running = append(m.running, site{id: b.ID, rack: b.Record.Rack})
		}
	}
	if len(m.running) == 0 { // a decommissioned node is better than none
		for b := range image.Brokers() {
			if isActive(image, b.ID) {
				m.running = append(m.running, site{id: b.ID, rack: b.Record.Rack})
			}
		}
	}
	m.running = alternateRacks(m.running)
	for n := range image.Nodes() {
		if !isActive(image, n.ID) && !isRemoved(image, n.ID) {
			m.away = append(m.away, n.ID)
		}
	}
	return m
}

func (m members) count() int { return len(m.running) + len(m.away) }

// Members lists the nodes that can be given replicas, those that run first.
func Members(image *meta.Image) []types.BrokerID {
	m := membersOf(image)
	ids := make([]types.BrokerID, 0, m.count())
	for _, s := range m.running {
		ids = append(ids, s.id)
	}
	return append(ids, m.away...)
}

// isActive reports whether a broker may lead a new partition or start in its ISR.
// One that is shutting down may only if all are.
func isActive(image *meta.Image, id types.BrokerID) bool {
	b, registered := image.Broker(id)
	if !registered {
		return false
	}
	if !b.Record.Draining {
		return true
	}
	for other := range image.Brokers() {
		if !other.Record.Draining {
			return false
		}
	}
	return true
}

// isRemoved reports whether a node was decommissioned and has not been assigned a replica since.
func isRemoved(image *meta.Image, id types.BrokerID) bool {
	n, known := image.Node(id)
	if !known || !n.Record.Decommissioned {
		return false
	}
	for p := range image.Partitions() {
		if r := p.Record; r != nil && slices.Contains(r.Replicas, id) && !slices.Contains(r.Removing, id) {
			return false
		}
	}
	return true
}

// checkAssignable rejects a broker that an explicit assignment may not name.
func checkAssignable(image *meta.Image, id types.BrokerID) error {
	if _, registered := image.Broker(id); registered {
		return nil
	}
	if _, known := image.Node(id); !known {
		return fmt.Errorf("%w: broker %d isn't registered", ErrInvalidAssignment, id)
	}
	if isRemoved(image, id) {
		return fmt.Errorf("%w: broker %d was decommissioned; start it to assign replicas to it again", ErrInvalidAssignment, id)
	}
	return nil
}

// Decommission records that a node is to get no more replicas.
func Decommission(image *meta.Image, id types.BrokerID, me Me) ([]meta.Plan, error) {
	n, known := image.Node(id)
	if !known || n.Record.Decommissioned {
		return nil, nil
	}
	if err := me.registered(image); err != nil {
		return nil, err
	}
	record := *n.Record
	record.Decommissioned = true
	key := image.Keys().Node(id)
	return []meta.Plan{checked(meta.Plan{
		Why:  fmt.Sprintf("decommission node %d", id),
		If:   []meta.Compare{me.compare(image), meta.ModRevisionIs(key, n.ModRevision)},
		Then: []meta.Op{meta.Put(key, record.Encode())},
	})}, nil
}
