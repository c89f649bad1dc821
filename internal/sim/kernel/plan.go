package kernel

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Action is one thing that happens from outside: a client's, an operator's, a
// fault. All of them are planned before the run; the shrinker leaves some out.
type Action struct {
	Number int
	At     time.Duration
	kind   string
	dice   Dice // its own, so that leaving out another action changes nothing
}

// ActionKinds are a system's kinds of actions, in the order in which options and plans are
// drawn: new kinds go to the end.
type ActionKinds[W any] []actionKind[W]

// actionKind is a kind of action with its usual rate per virtual minute.
type actionKind[W any] struct {
	Name string
	Rate float64
	Do   func(w W, d Dice) string // says what it did, "" if there was nothing to do
}

// Act carries out one action of the plan.
func (kinds ActionKinds[W]) Act(w W, kind string, d Dice) string {
	for _, a := range kinds {
		if a.Name == kind {
			return a.Do(w, d)
		}
	}
	return ""
}

// Plan draws the plan of a run.
func (kinds ActionKinds[W]) Plan(seed uint64, rates map[string]float64, length time.Duration) []Action {
	names := make([]string, len(kinds))
	for i, a := range kinds {
		names[i] = a.Name
	}
	return makePlan(seed, names, rates, length)
}

// Describe lists what happens how often, as the end of a run's options.
func (kinds ActionKinds[W]) Describe(rates map[string]float64) string {
	out := "\nper minute:"
	for _, a := range kinds {
		if r := rates[a.Name]; r > 0 {
			out += fmt.Sprintf(" %s %.1f", a.Name, r)
		}
	}
	return out
}

// makePlan draws the plan of a run: each kind comes at random moments of its own stream.
func makePlan(seed uint64, kinds []string, rates map[string]float64, length time.Duration) []Action {
	var plan []Action
	for i, kind := range kinds {
		rate := rates[kind]
		if rate <= 0 {
			continue
		}
		d := NewDice(seed, 0x706c616e_00+uint64(i))
		for at := time.Duration(0); ; {
			at += time.Duration(d.ExpFloat64() * float64(time.Minute) / rate)
			if at >= length {
				break
			}
			own := NewDice(d.Uint64(), seed)
			plan = append(plan, Action{At: at, kind: kind, dice: own})
		}
	}
	slices.SortStableFunc(plan, func(a, b Action) int { return cmp.Compare(a.At, b.At) })
	for i := range plan {
		plan[i].Number = i
	}
	return plan
}

// schedule puts the plan's actions on the clock, but for those left out.
func (k *Kernel) schedule(plan []Action, keep func(int) bool, do func(kind string, d Dice) string) {
	for _, a := range plan {
		if !keep(a.Number) {
			continue
		}
		k.After(a.At, "plan "+a.kind, func() {
			if what := do(a.kind, a.dice); what != "" {
				k.Note("PLAN", "#%d %s: %s", a.Number, a.kind, what)
			}
		})
	}
}

// String is the action's number, moment and kind.
func (a Action) String() string {
	return fmt.Sprintf("#%d %v %s", a.Number, a.At.Round(time.Millisecond), a.kind)
}
