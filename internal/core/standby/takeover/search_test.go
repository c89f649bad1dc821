package takeover

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/mutation"
)

// The violations of R39.
const (
	coexistence    = "a record of the tail and one of the standby coexist"
	unsavedIsCut   = "an unsaved record is truncated"
	kafkaLeads     = "Kafka leads between the truncation and the hand-back"
	replicaDiffers = "a replica differs from the standby after the commit"
	needlessHalt   = "the return halts although nobody has written"
	stuck          = "the partition cannot get back to Kafka"
)

// visit is how the search has first reached a state.
type visit struct {
	parent          int32
	action, replica int8
}

// search visits every state of a scenario, breadth first.
type search struct {
	visits []visit
	// sources lists, for each state, those that lead to it without a fault.
	sources [][]int32
	ends    []int32
	// handBacks counts the ends that are no aborts.
	handBacks int
}

// run returns the first violation and the actions that lead to it, or nothing.
func (s *search) run(sc scenario) (violation, trace string) {
	queue := []world{newWorld(&sc)}
	key := queue[0].key(nil)
	known := map[string]int32{string(key): 0}
	s.visits, s.sources = []visit{{}}, [][]int32{nil}
	next := new(world)
	for at := int32(0); len(queue) > 0; at, queue = at+1, queue[1:] {
		if queue[0].isOver() {
			s.noteEnd(at, &queue[0])
			continue
		}
		for n, a := range actions {
			for i := 0; i == 0 || a.perReplica && i < sc.replicas; i++ {
				*next = queue[0]
				if !next.apply(a, i) {
					continue
				}
				how := visit{at, int8(n), int8(i)}
				if violation := next.check(); violation != "" {
					return violation, s.trace(how)
				}
				key = next.key(key[:0])
				to, isKnown := known[string(key)]
				if !isKnown {
					to = int32(len(s.visits))
					known[string(key)] = to
					s.visits, s.sources, queue = append(s.visits, how), append(s.sources, nil), append(queue, *next)
				}
				if !a.isFault && to != at {
					s.sources[to] = append(s.sources[to], at)
				}
			}
		}
	}
	return s.findStuck()
}

func (w *world) apply(a action, i int) bool {
	if a.isFault && w.faultsLeft == 0 || !a.do(w, i) {
		return false
	}
	if a.isFault {
		w.faultsLeft--
	}
	if !w.isSlow {
		w.hurry()
	}
	return true
}

func (s *search) noteEnd(at int32, w *world) {
	s.ends = append(s.ends, at)
	if !w.isAborted {
		s.handBacks++
	}
}

// findStuck looks for a state from which no end can be reached without another fault.
func (s *search) findStuck() (violation, trace string) {
	canEnd := make([]bool, len(s.visits))
	for queue := s.ends; len(queue) > 0; queue = queue[1:] {
		if at := queue[0]; !canEnd[at] {
			canEnd[at] = true
			queue = append(queue, s.sources[at]...)
		}
	}
	if at := slices.Index(canEnd, false); at >= 0 {
		return stuck, s.trace(s.visits[at])
	}
	return "", ""
}

func (s *search) trace(last visit) string {
	var lines []string
	for v := last; ; v = s.visits[v.parent] {
		line := actions[v.action].name
		if actions[v.action].perReplica {
			line += fmt.Sprintf(" (broker %d)", v.replica+1)
		}
		lines = append(lines, line)
		if v.parent == 0 {
			slices.Reverse(lines)
			return strings.Join(lines, "\n")
		}
	}
}

func TestEveryOrderOfTheSteps(t *testing.T) {
	for name, sc := range map[string]scenario{
		"a tail in the standby's epoch": {replicas: 2, tail: 2, standbyEpoch: 1, cut: 1, faults: 2},
		"a tail in an older epoch":      {replicas: 2, tail: 1, standbyEpoch: 2, cut: 1, faults: 1},
		"an empty epoch":                {replicas: 2, standbyEpoch: 1, cut: 1, faults: 1},
		"a copy from the start":         {replicas: 2, tail: 1, standbyEpoch: 1, faults: 1},
		"three replicas":                {replicas: 3, tail: 2, standbyEpoch: 1, cut: 1, faults: 1},
		"slow replicas":                 {replicas: 2, tail: 2, standbyEpoch: 1, cut: 1, faults: 1, isSlow: true},
	} {
		t.Run(name, func(t *testing.T) {
			var s search
			if violation, trace := s.run(sc); violation != "" {
				t.Fatalf("%s:\n%s", violation, trace)
			}
			if s.handBacks == 0 || s.handBacks == len(s.ends) {
				t.Errorf("%d of %d ends are hand-backs; want both those and aborts", s.handBacks, len(s.ends))
			}
			t.Logf("%d states", len(s.visits))
		})
	}
}

func TestEveryRuleIsNeeded(t *testing.T) {
	for rules, want := range map[mutation.Takeover]string{
		{ServesEarly: true}: coexistence,
		{KeepsISR: true}:    kafkaLeads,
		{CutsUnsaved: true}: unsavedIsCut,
	} {
		got, trace := new(search).run(scenario{replicas: 2, tail: 2, standbyEpoch: 1, cut: 1, faults: 1, rules: rules})
		if got != want {
			t.Errorf("%+v: found %q, want %q:\n%s", rules, got, want, trace)
		}
	}
}
