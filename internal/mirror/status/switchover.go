package status

import (
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// SwitchoverRequest changes sides without losing a record.
type SwitchoverRequest struct {
	// Timeout bounds the drain; after it everything goes back. 0: one minute.
	TimeoutMs types.Millis `json:"timeoutMs,omitempty"`
	// SettleMs is how long a source that can't be fenced must stand still. 0: three seconds.
	SettleMs types.Millis `json:"settleMs,omitempty"`
	// Reverse has the source, if it is Tidemark, become a mirror of this cluster afterwards.
	Reverse bool `json:"reverse,omitempty"`
	// FenceACL stops the writers of an Apache Kafka source with a DENY ACL instead of a size limit.
	FenceACL bool `json:"fenceAcl,omitempty"`
	// SkipFence leaves it to the operator to stop them.
	SkipFence bool `json:"noFence,omitempty"`
	// AdminConfig holds client properties that may set the fence. Empty: the mirror's.
	AdminConfig map[string]string `json:"adminConfig,omitempty"`
	// DryRun says what would be waited for and changes nothing.
	DryRun bool `json:"dryRun,omitempty"`
	// StartID names the mirror's start that is ended, as its status tells it; empty: the present one.
	StartID string `json:"startId,omitempty"`
	// Usable, if set, is called when applications can work before the switchover is complete.
	Usable func() `json:"-"`
}

// NotSwitched counts what a switchover leaves at the source. The result's messages name it.
type NotSwitched struct {
	// Partitions were selected by the mirror but never copied.
	Partitions int `json:"partitions"`
	// Groups had members in this cluster, so the source's offsets were not written.
	Groups int `json:"groups"`
}

// SwitchoverStatus is the newest switchover of a mirror's present start, as its record
// has it (docs/internals/adr/0032). A source that is no Tidemark has none.
type SwitchoverStatus struct {
	// Attempt is its number: what fences at the source name.
	Attempt int64 `json:"attempt"`
	// State is working, ordered (the promotion is decided), returning (given up, its
	// fences at the source are taken back) or over (given up, and that is done).
	State string `json:"state"`
	// Broker works at it, or at its way back.
	Broker types.BrokerID `json:"broker"`
	// AtWork: the broker still has the registration in which it does so. Without it
	// another one takes over, and gives the switchover up.
	AtWork bool `json:"atWork"`
	// Since is when the switchover began.
	Since types.Millis `json:"since"`
	// Error is why its fences could not be taken back yet, as the broker at work knows it.
	Error string `json:"error,omitempty"`
	// Message says it in one sentence; empty where there is nothing left to be done or known.
	Message string `json:"message,omitempty"`
}

// Words says how a switchover stands, at a time. stays says why nobody gives it up, where that is so.
func (s *SwitchoverStatus) Words(stays string, now types.Millis) string {
	name := fmt.Sprintf("switchover %d, started at %s (%s ago)", s.Attempt, UTC(s.Since), SpanText(max(int64(now-s.Since), 0)))
	switch {
	case s.State == meta.SwitchOrdered:
		return ""
	case s.State == meta.SwitchOver && now-s.Since >= overShown:
		return ""
	case s.State == meta.SwitchOver:
		return name + ", was canceled; the source's fences were lifted where possible (see tidemark events)"
	case stays != "":
		return fmt.Sprintf("%s, was not rolled back: %s. On the source, run `tidemark mirror reopen` to allow writes, or a failback to make it a mirror", name, stays)
	case s.State == meta.SwitchReturning && s.Error != "":
		return fmt.Sprintf("%s, was canceled. Broker %d cannot lift the source's fence yet: %s. It retries until the source responds; to lift it now, run `tidemark mirror reopen` at the source", name, s.Broker, s.Error)
	case s.State == meta.SwitchReturning:
		return fmt.Sprintf("%s, was canceled; broker %d is lifting the source's fence", name, s.Broker)
	case s.AtWork:
		return fmt.Sprintf("%s: in progress on broker %d; the source is fenced, and the fence is lifted if the switchover fails", name, s.Broker)
	}
	return fmt.Sprintf("%s: broker %d was running it and is gone; another broker will cancel it and lift the source's fence", name, s.Broker)
}

// overShown is for how long a switchover that went back is told of.
const overShown = types.Millis(24 * 60 * 60 * 1000)
