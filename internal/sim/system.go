package sim

import (
	"cmp"
	"slices"

	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/mirrors"
)

// System is one arrangement of production code, models and checkers. Names of profiles
// and of mutations are unique across systems.
type System interface {
	// Profiles lists the mixtures of features and faults that select this system.
	Profiles() []string
	// Mutations lists the rules that the system can disable.
	Mutations() []*kernel.Mutation
	// Probes lists the rare branches that a long search of a profile must reach.
	Probes(profile string) []string
	// Build creates a run. It rejects another system's profile or mutation.
	Build(kernel.Spec) (*kernel.Simulation, error)
}

var systems = []System{cluster.System{}, mirrors.System{}}

// systemOf finds the system that has a profile.
func systemOf(profile string) (System, bool) {
	for _, s := range systems {
		if slices.Contains(s.Profiles(), profile) {
			return s, true
		}
	}
	return nil, false
}

// Profiles lists the mixtures that runs can be made with.
func Profiles() []string {
	var names []string
	for _, s := range systems {
		names = append(names, s.Profiles()...)
	}
	slices.Sort(names)
	return names
}

// Mutations are all that there are, in the order of their names.
func Mutations() []*kernel.Mutation {
	var list []*kernel.Mutation
	for _, s := range systems {
		list = append(list, s.Mutations()...)
	}
	slices.SortFunc(list, func(a, b *kernel.Mutation) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// MutationNamed finds one; the empty name is the one that changes nothing.
func MutationNamed(name string) (*kernel.Mutation, error) {
	return kernel.FindMutation(Mutations(), name)
}

// Mixtures names the mutations that have a mixture of their own.
func Mixtures() []string {
	var names []string
	for _, m := range Mutations() {
		if m.Change.HasMixture() {
			names = append(names, m.Name)
		}
	}
	return names
}

// KnownProbesOf are the rare branches that a long search of these profiles must
// reach: of the simulator's own, and of the product's (package probe).
func KnownProbesOf(profiles ...string) []string {
	var out []string
	for _, p := range profiles {
		if s, ok := systemOf(p); ok {
			out = append(out, s.Probes(p)...)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
