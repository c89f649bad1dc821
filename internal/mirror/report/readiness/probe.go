package readiness

import (
	"context"
	"sync"

	"tidemark/internal/core/standby/verdict"
)

// Probe holds the last result of a test that is too slow to repeat for each status.
type Probe struct {
	Run func(context.Context) []verdict.Note

	mu sync.Mutex
	// guards the following
	started, stored int
	state           string
	notes           []verdict.Note
}

// refresh runs the test. Of overlapping runs, the one that began last counts.
func (p *Probe) refresh(ctx context.Context, state string) {
	p.mu.Lock()
	p.started++
	run := p.started
	p.mu.Unlock()
	notes := p.Run(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	if ctx.Err() == nil && run > p.stored {
		p.stored, p.state, p.notes = run, state, notes
	}
}

// last returns the notes, which the caller must not change, and the mirror's state when their run began.
func (p *Probe) last() (notes []verdict.Note, state string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.notes, p.state
}
