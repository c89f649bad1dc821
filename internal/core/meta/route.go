package meta

import "tidemark/internal/core/types"

// Where the source's broker addresses lead. These are also the route hook's first argument.
const (
	RouteSource  = "source"
	RouteStandby = "standby"
	RouteCut     = "cut" // to neither cluster
)

// The states of a Route.
const (
	RoutePending = "pending"
	RouteDone    = "done"
	RouteFailed  = "failed"
)

// Route is the newest request to a mirror's route hook, and its outcome.
type Route struct {
	Target string `json:"target"`
	// Previous is the last target other than RouteCut.
	Previous string `json:"previous,omitempty"`
	// Sequence rises with each request, so that the hook can reject one that arrives late.
	Sequence int64        `json:"sequence"`
	State    string       `json:"state"`
	Error    string       `json:"error,omitempty"`
	At       types.Millis `json:"at"`
	// Broker runs the hook. Another one takes over once the registration BrokerEpoch has ended.
	Broker      types.BrokerID    `json:"broker"`
	BrokerEpoch types.BrokerEpoch `json:"brokerEpoch"`
}
