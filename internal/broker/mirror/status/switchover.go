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
	// DryRun says what would be waited for and changes nothing.
	DryRun bool `json:"dryRun,omitempty"`
	// StartID names the mirror's start that is ended, as its status tells it; empty: the present one.
	StartID string `json:"startId,omitempty"`
}

// SwitchoverStatus is the newest switchover of a mirror's present start, as its record
// has it (docs/internals/adr/0032). A cluster below level 4, and a source that is no Tidemark, have none.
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
	name := fmt.Sprintf("switchover %d, begun at %s (%s ago)", s.Attempt, UTC(s.Since), SpanText(max(int64(now-s.Since), 0)))
	switch {
	case s.State == meta.SwitchOrdered:
		return ""
	case s.State == meta.SwitchOver && now-s.Since >= overShown:
		return ""
	case s.State == meta.SwitchOver:
		return name + ", was given up; as far as the source could be asked, it is open to writes again (the events tell more)"
	case stays != "":
		return fmt.Sprintf("%s, is not taken back: %s. There, `tidemark mirror reopen` opens it, and a failback takes its place", name, stays)
	case s.State == meta.SwitchReturning && s.Error != "":
		return fmt.Sprintf("%s, was given up. Broker %d is to open the source again, and can't yet: %s. It goes on by itself once the source answers; `tidemark mirror reopen` at the source opens it at once", name, s.Broker, s.Error)
	case s.State == meta.SwitchReturning:
		return fmt.Sprintf("%s, was given up; broker %d opens the source again", name, s.Broker)
	case s.AtWork:
		return fmt.Sprintf("%s: broker %d is at work at it; the source is closed to writes meanwhile, and opened again if it fails", name, s.Broker)
	}
	return fmt.Sprintf("%s: broker %d was at work at it and is lost; another one gives it up and opens the source again", name, s.Broker)
}

// overShown is for how long a switchover that went back is told of.
const overShown = types.Millis(24 * 60 * 60 * 1000)
