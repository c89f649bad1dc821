package metadata

import (
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Identity distinguishes this process from earlier ones with the same node id, whose
// registrations stay in the image until their leases end.
type Identity struct {
	NodeID types.BrokerID
	// Process is a random prefix of the incarnations that this process registers.
	Process string
	// KeepsEpoch accepts an earlier process's registration and leaderships, for the simulator.
	KeepsEpoch bool
}

// IsReplica reports whether the partition is assigned to this node. The record may be nil.
func (id Identity) IsReplica(r *meta.PartitionRecord) bool {
	return r != nil && slices.Contains(r.Replicas, id.NodeID)
}

// RegistrationChanged reports whether a delta touches this node's registration.
func (id Identity) RegistrationChanged(d meta.Delta) bool {
	return slices.ContainsFunc(d.Brokers, func(c meta.Change[meta.Broker]) bool { return idOf(c) == id.NodeID })
}

func idOf(c meta.Change[meta.Broker]) types.BrokerID {
	if c.New != nil {
		return c.New.ID
	}
	return c.Old.ID
}

func (id Identity) epoch(image *meta.Image) (types.BrokerEpoch, bool) {
	e, ok := image.Broker(id.NodeID)
	if !ok || !strings.HasPrefix(e.Record.Incarnation, id.Process) && !id.KeepsEpoch {
		return types.NoBrokerEpoch, false
	}
	return types.BrokerEpoch(e.CreateRevision), true
}

// Leads is R10 without R19: the record names this node in its present registration.
func (id Identity) Leads(image *meta.Image, r *meta.PartitionRecord) bool {
	e, ok := id.epoch(image)
	return r != nil && ok && r.Leader == id.NodeID && (r.LeaderBrokerEpoch == e || id.KeepsEpoch)
}
