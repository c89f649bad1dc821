package sim

import (
	"cmp"
	"fmt"
	"time"

	"tidemark/internal/sim/kernel"
)

// Run says which run to make.
type Run struct {
	Seed     uint64
	Profile  string // empty: swarm
	Mutation string // empty: none
	// Mixture names a mutation of which only the features and faults are taken: all rules are on. Empty: none.
	Mixture string
	Steps   int // 0: to the end
	// Keep are the numbers of the plan's actions that happen; nil: all.
	Keep []int
	// Story keeps the lines; StoryLines bounds them (0: all).
	Story      bool
	StoryLines int
}

// Result is what a run came to.
type Result struct {
	Run     Run
	Options fmt.Stringer
	Failure *kernel.Failure // nil: nothing was found
	Trace   uint64          // hash of all that happened
	Steps   int
	Virtual time.Duration
	Actions int
	Probes  map[string]int // rare branches that were reached
	story   *kernel.Story
	plan    []kernel.Action
}

// Make makes a run.
func Make(r Run) (*Result, error) {
	m, err := r.mutation()
	if err != nil {
		return nil, err
	}
	if r.Profile == "" {
		r.Profile = cmp.Or(m.Profile, "swarm")
	}
	out := &Result{Run: r}
	if r.Story {
		out.story = &kernel.Story{MaxLines: r.StoryLines}
	}
	system, ok := systemOf(r.Profile)
	if !ok {
		system = systems[0] // its Build reports the error
	}
	s, err := system.Build(kernel.Spec{Seed: r.Seed, Profile: r.Profile, Mutation: m, Story: out.story})
	if err != nil {
		return nil, err
	}
	keep := func(int) bool { return true }
	if r.Keep != nil {
		kept := map[int]bool{}
		for _, n := range r.Keep {
			kept[n] = true
		}
		keep = func(n int) bool { return kept[n] }
	}
	s.Run(keep, r.Steps)
	k := s.Kernel
	out.Options, out.plan, out.Actions = s.Options, s.Plan, len(s.Plan)
	out.Failure, out.Trace, out.Steps, out.Virtual, out.Probes = k.Failure, k.Trace, k.Steps, k.Now, k.Probes
	return out, nil
}

// mutation is what the run switches off, and the mixture that its options are made of.
func (r *Run) mutation() (*kernel.Mutation, error) {
	if r.Mixture == "" {
		return MutationNamed(r.Mutation)
	}
	if r.Mutation != "" {
		return nil, fmt.Errorf("a run has mutation %s or mixture %s, not both", r.Mutation, r.Mixture)
	}
	m, err := MutationNamed(r.Mixture)
	if err != nil {
		return nil, err
	}
	return &kernel.Mutation{Name: m.Name, Profile: m.Profile, Change: m.Change.Mixture()}, nil
}
