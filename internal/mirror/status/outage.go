package status

import (
	"fmt"

	"tidemark/internal/core/types"
)

// The kinds of outage at a source.
const (
	// OutageUnreachable: no broker responds, so either the source or the link to it is down.
	OutageUnreachable = "unreachable"
	// OutageNoLeader: partitions have no leader.
	OutageNoLeader = "no-leader"
	// OutageUnresponsive: some brokers do not respond, although the source still lists them.
	OutageUnresponsive = "unresponsive"
	// OutageUnderMinISR: partitions have too few in-sync replicas, and reject writes with acks=all.
	OutageUnderMinISR = "under-min-isr"
	// OutageNoController: the brokers respond, but no controller does.
	OutageNoController = "no-controller"
)

// Outage is one thing that is down at the source.
type Outage struct {
	// Kind is unreachable, no-leader, unresponsive, under-min-isr or no-controller.
	Kind string `json:"kind"`
	// Since is when the mirror first noticed it.
	Since types.Millis `json:"since"`
	// Partitions counts the mirrored partitions that it affects.
	Partitions int `json:"partitions,omitempty"`
	// Internal counts the affected partitions of __consumer_offsets and __transaction_state, if the mirror may see them.
	Internal int `json:"internal,omitempty"`
	// Brokers are those that do not respond.
	Brokers []types.BrokerID `json:"brokers,omitempty"`
}

// SourceHealth is what one node has observed of the source as a whole.
type SourceHealth struct {
	Node types.BrokerID `json:"node"`
	// Responds is set if a broker of the source has responded to this node in the last few seconds.
	Responds bool `json:"responds,omitempty"`
	// Outages do not count mirrored partitions, because each partition's status has its own.
	Outages []Outage `json:"outages,omitempty"`
}

// SplitBrainQuiet is for how long the old source must be seen without a write before a split brain has ended.
const SplitBrainQuiet = types.Millis(30_000)

// HasEnded reports whether a check of the old source at this time shows that the writes have stopped.
func (a *SplitBrainAlarm) HasEnded(checkedAt types.Millis) bool {
	return checkedAt-a.LastAt >= SplitBrainQuiet
}

// Reason is the reason of an alarmed partition that was last checked at this time.
func (a *SplitBrainAlarm) Reason(checkedAt types.Millis) string {
	if a.HasEnded(checkedAt) {
		return fmt.Sprintf("SPLIT_BRAIN: the old source accepted offsets %d to %d after the failover, and none since %s",
			a.From, a.To-1, UTC(a.LastAt))
	}
	return "SPLIT_BRAIN: " + a.Words()
}
