package planning

import (
	"context"

	"tidemark/internal/core/standby/note"
)

// planBalancer blocks a return that would move the addresses to a Kafka that the load balancer cannot reach.
func (p *planner) planBalancer(ctx context.Context) {
	if !p.hook.Enabled() {
		return
	}
	if len(p.request.To) > 0 { // the hook cannot tell the old brokers from the new ones
		p.notes.Add(note.Before.Of("balancer").Asks("Point the load balancer's source backends at the new Kafka's brokers."))
	}
	if p.ret.CopyOnly {
		return
	}
	if err := p.hook.CheckTarget(ctx, p.rec, p.topics); err != nil {
		p.notes.Add(blocker("source-side-down", "The addresses cannot move to Kafka: %v.", err))
	}
}
