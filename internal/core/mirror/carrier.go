package mirror

// Shard is where a Carrier applies a Partition's effects: a broker's shard, or the exhaustive search's model of one.
type Shard interface {
	// Hold stops or resumes the responses to clients and followers.
	Hold(held bool)
	// Defer takes an effect that does not concern the log, in order.
	Defer(Effect)
	// Apply changes the log, and returns nil if that has succeeded. next is the checkpoint that a later effect of the
	// same step sets, and that a truncation makes true (R1 step 6), or nil.
	Apply(e Effect, next *SetCheckpoint) *LogFailed
}

// Carrier carries out the effects of one Partition, and holds the readers back from the proposal of R20's transaction to
// the end of the truncation, even if the first attempts fail. The zero value is ready, and a copy is independent.
type Carrier struct {
	holding    bool
	realigning bool   // R20's transaction is under way
	realign    Ticket // of the last one
	owing      bool   // a truncation is pending
}

// Carry carries out the effects of one step. It returns the event that reports on the log effects, or nil without any.
func (c *Carrier) Carry(list []Effect, s Shard) Event {
	var ticket Ticket
	hasLogEffects := false
	for _, e := range list {
		if t, onLog := logTicket(e); onLog {
			ticket, hasLogEffects = t, true
			continue
		}
		switch e := e.(type) {
		case Propose:
			if e.Purpose == ForRealign {
				c.realigning, c.realign = true, e.Ticket
				c.hold(s)
			}
		case Fetch:
			c.owing = c.owing && e.Peek // otherwise the logs agree
		}
		s.Defer(e)
	}
	if !hasLogEffects {
		return nil
	}
	for i, e := range list {
		if _, onLog := logTicket(e); !onLog {
			continue
		}
		failed := s.Apply(e, checkpointIn(list[i+1:]))
		if failed == nil {
			continue
		}
		if isSecondCut(e) {
			// R20's transaction covers the next attempt too. Until then nobody reads what is to go in its epoch (R29).
			c.owing = true
			c.hold(s)
		}
		failed.Ticket = ticket
		return *failed
	}
	return LogDone{Ticket: ticket}
}

// Observe takes each event from outside before the Partition does.
func (c *Carrier) Observe(ev Event) {
	if p, ok := ev.(Proposed); ok && c.Awaits(p.Ticket) { // an earlier proposal's outcome can come late
		c.owing = c.owing || p.Applied
		c.realigning = false // the Partition proposes again if it must
	}
}

// Awaits reports whether the readers are held for the outcome of a proposal.
func (c *Carrier) Awaits(t Ticket) bool { return c.realigning && t == c.realign }

// Release lets the readers continue if nothing is in the way. Call it after each event.
func (c *Carrier) Release(s Shard) {
	if c.holding && !c.realigning && !c.owing {
		c.Abandon(s)
	}
}

// Abandon lets the readers continue although a truncation is pending, because a role change keeps those records.
func (c *Carrier) Abandon(s Shard) {
	c.holding = false
	s.Hold(false)
}

// IsHolding reports whether the readers are held back.
func (c *Carrier) IsHolding() bool { return c.holding }

// Pending returns what the readers are held for, so that the exhaustive search can distinguish states.
func (c *Carrier) Pending() (proposal, truncation bool) { return c.realigning, c.owing }

func (c *Carrier) hold(s Shard) {
	c.holding = true
	s.Hold(true)
}

// logTicket returns the ticket of an effect on the log.
func logTicket(e Effect) (t Ticket, onLog bool) {
	switch e := e.(type) {
	case Cut:
		return e.Ticket, true
	case Restart:
		return e.Ticket, true
	case RaiseLogStart:
		return e.Ticket, true
	case SetCheckpoint:
		return e.Ticket, true
	case Append:
		return e.Ticket, true
	}
	return 0, false
}

func isSecondCut(e Effect) bool {
	switch e := e.(type) {
	case Cut:
		return e.Cause != CauseTimeline
	case Restart:
		return true
	}
	return false
}

func checkpointIn(list []Effect) *SetCheckpoint {
	for _, e := range list {
		if s, ok := e.(SetCheckpoint); ok {
			return &s
		}
	}
	return nil
}
