package kernel

import "fmt"

// Mutation is one rule switched off, to see that the checkers find it. The zero value changes nothing.
type Mutation struct {
	Name string
	Rule string // what is switched off, in words
	// Finds are the invariants of which one must be found broken.
	Finds []string
	// Profile is where the mutation is looked for.
	Profile string
	// FirstSeed is the first seed that the test looks at: below it nothing is found.
	FirstSeed uint64
	Change    Change
}

// Change is the part of a mutation that only its own system understands: the disabled rules,
// and the mixture of features and faults that exposes them.
type Change interface {
	// HasMixture reports whether the change adjusts its profile's options.
	HasMixture() bool
	// Mixture returns the same features and faults with all rules enabled.
	Mixture() Change
}

// ChangeOf returns a mutation's change as a system's own type, or false if the mutation
// belongs to another system. The zero Mutation gives a zero T.
func ChangeOf[T any](m *Mutation) (*T, bool) {
	if m.Change == nil {
		return new(T), true
	}
	c, ok := any(m.Change).(*T)
	return c, ok
}

// FindMutation looks a mutation up by name; the empty name gives the one that changes nothing.
func FindMutation(list []*Mutation, name string) (*Mutation, error) {
	if name == "" {
		return &Mutation{}, nil
	}
	for _, m := range list {
		if m.Name == name {
			return m, nil
		}
	}
	return nil, fmt.Errorf("no mutation %q", name)
}
