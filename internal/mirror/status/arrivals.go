package status

import (
	"tidemark/internal/broker/clients"
	"tidemark/internal/core/types"
)

// Where a group or producer is.
const (
	ArrivalAtSource = "at-source" // it uses the source
	ArrivalMissing  = "missing"   // it was active at the source, and has not been seen here
	ArrivalArrived  = "arrived"
	ArrivalIdle     = "idle" // it was not active at the source, and has not been seen here
)

// Arrivals says which of the source's clients have moved to this cluster.
type Arrivals struct {
	Mirror string `json:"mirror"`
	// FailoverAt is absent while no topic is promoted.
	FailoverAt types.Millis `json:"failoverAt,omitempty"`
	// Since is the time from which activity at the source counts.
	Since  types.Millis   `json:"since"`
	Groups []GroupArrival `json:"groups"`
	// Producers are the idempotent and transactional ones that are not idle.
	Producers []ProducerArrival `json:"producers"`
	// SourceWrites lists the promoted topics that the source has accepted writes to since the failover.
	SourceWrites []SourceWrites `json:"sourceWrites"`
	// Connected are the applications that use the mirror's topics on any node now.
	Connected []clients.Client `json:"connected"`
	// Fenced is set if a fence is recorded for the source.
	Fenced bool `json:"fenced,omitempty"`
	// Incomplete says what could not be checked.
	Incomplete []string `json:"incomplete,omitempty"`
	Message    []string `json:"message"`
}

// GroupArrival is a group with offsets on the mirror's topics.
type GroupArrival struct {
	Group string `json:"group"`
	// State is at-source, missing, arrived or idle.
	State string `json:"state"`
	// SourceAt is when a mirrored offset last changed, and HereAt the latest commit here.
	SourceAt    types.Millis `json:"sourceAt,omitempty"`
	HereAt      types.Millis `json:"hereAt,omitempty"`
	MembersHere bool         `json:"membersHere,omitempty"`
}

// ProducerArrival is a producer id that has written to the mirror's topics.
type ProducerArrival struct {
	// ProducerID is a string in JSON, because it can exceed what JavaScript's numbers hold.
	ProducerID types.ProducerID `json:"producerId,string"`
	// TransactionalID is known if the mirror reads the source's transaction state.
	TransactionalID string `json:"transactionalId,omitempty"`
	// State is at-source, missing or arrived.
	State  string   `json:"state"`
	Topics []string `json:"topics"`
	// SourceAt and HereAt are the timestamps of its latest known records on each side.
	SourceAt types.Millis `json:"sourceAt,omitempty"`
	HereAt   types.Millis `json:"hereAt,omitempty"`
}

// SourceWrites are records that the source has acknowledged and this cluster lacks.
type SourceWrites struct {
	Topic string `json:"topic"`
	// Offsets counts those past the failover point in the partitions that were written to.
	Offsets int64        `json:"offsets"`
	LastAt  types.Millis `json:"lastAt"`
	// Anonymous is set if a writer has no producer id.
	Anonymous bool `json:"anonymous,omitempty"`
}

// FenceRequest denies writes to the promoted topics at a Kafka source.
type FenceRequest struct {
	// AdminConfig holds client properties that may alter ACLs. Empty: the mirror's.
	AdminConfig map[string]string `json:"adminConfig,omitempty"`
	DryRun      bool              `json:"dryRun,omitempty"`
}
