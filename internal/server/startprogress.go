package server

import (
	"fmt"
	"sync/atomic"

	"tidemark/internal/broker/partition"
)

// StartProgress shows how far Open has come. It is safe for concurrent use, and the zero value is ready.
type StartProgress struct{ step atomic.Pointer[startStep] }

type startStep struct {
	name          string
	number, count int
	partitions    *partition.Set
}

func (p *StartProgress) begin(step startStep) {
	if p != nil {
		p.step.Store(&step)
	}
}

// String describes the present step.
func (p *StartProgress) String() string {
	step := p.step.Load()
	if step == nil {
		return "its log says what it is waiting for"
	}
	text := fmt.Sprintf("step %d of %d: %s", step.number, step.count, step.name)
	var open, total int
	for held := range step.partitions.All() {
		total++
		if held.Log() != nil {
			open++
		}
	}
	if total == 0 {
		return text
	}
	return fmt.Sprintf("%s; %d of %d logs are open", text, open, total)
}
