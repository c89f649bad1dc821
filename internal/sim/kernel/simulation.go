package kernel

import (
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"tidemark/internal/base/assert"
)

// Spec is what a system builds a simulation from.
type Spec struct {
	Seed     uint64
	Profile  string
	Mutation *Mutation // never nil
	Story    *Story    // nil: no lines are kept
}

// World is the state of one run: the code under test, its surroundings and its checkers.
type World interface {
	// Act carries out an action of the plan and describes it; "" if there was nothing to do.
	Act(kind string, d Dice) string
	// Bounds gives the length of the phase with faults, the bound of the one
	// without, and how many steps are too many.
	Bounds() (length, calm time.Duration, stepsMost int)
	// Heal ends all faults.
	Heal()
	// Unfinished says what has not converged; "" once everything has.
	Unfinished() string
	// Final runs the checks that need a converged world.
	Final()
	// End frees what the run holds.
	End()
}

// Simulation is a world and its plan, ready to run once.
type Simulation struct {
	Kernel  *Kernel
	World   World
	Options fmt.Stringer
	Plan    []Action
}

// Run carries out the actions that keep accepts, then waits for convergence. It stops after
// steps events unless steps is 0. The kernel holds the outcome.
func (s *Simulation) Run(keep func(number int) bool, steps int) {
	s.Kernel.schedule(s.Plan, keep, s.World.Act)
	s.Kernel.live(s.World, steps)
	s.World.End()
}

// live runs both phases. A panic of the system under test is a failure like any other.
func (k *Kernel) live(w World, steps int) {
	length, calm, stepsMost := w.Bounds()
	defer func() {
		r := recover()
		if r == nil {
			return
		}
		err, ok := r.(error)
		if !ok {
			err = fmt.Errorf("%v", r)
		}
		where := ""
		var broken *assert.Error
		if !errors.As(err, &broken) {
			where = "\n" + string(debug.Stack())
		}
		k.Fail("PANIC", "%v%s", err, where)
	}()
	if steps == 0 {
		defer func() {
			if k.Steps >= stepsMost && k.Failure == nil {
				k.Fail("Convergence", "%d steps: something goes round and round without progress", stepsMost)
			}
		}()
		steps = stepsMost
	}
	if !k.RunUntil(length, steps) {
		return
	}
	w.Heal()
	end := k.Now + calm
	why := "nothing was tried"
	for k.Now < end {
		if !k.RunUntil(k.Now+5*time.Second, steps) {
			return
		}
		if why = w.Unfinished(); why == "" {
			w.Final()
			return
		}
	}
	k.Fail("Convergence", "%v after the last fault: %s", calm, why)
}
