//go:build kafka

package scenarios

import (
	"slices"
	"strings"

	"tidemark/test/fixture/cluster"
	"tidemark/test/scenarios/twin"
)

// knownFailure is a seed that meets a known defect of Tidemark on the newest Kafka.
type knownFailure struct {
	seed uint64
	// kind and topic identify the wrong result with which it must end.
	kind   twin.Kind
	topic  string
	defect string
}

// knownFailures are the twin's. A seed that fails in another way, or no longer fails, fails the test.
var knownFailures []knownFailure

func (s suite) knownSeeds() (seeds []uint64) {
	for _, k := range s.knownFailures {
		seeds = append(seeds, k.seed)
	}
	return seeds
}

func (s suite) knownFailureOf(seed uint64) *knownFailure {
	i := slices.IndexFunc(s.knownFailures, func(k knownFailure) bool { return k.seed == seed })
	if i < 0 {
		return nil
	}
	return &s.knownFailures[i]
}

// wrong fails the scenario for each new difference, and lets it continue. Its known failure ends it as skipped.
func (r *run) wrong(when string, found ...twin.Difference) {
	r.t.Helper()
	if !r.t.Failed() && slices.ContainsFunc(found, r.isKnown) {
		r.t.Skipf("known failure: %s: %v", r.known.defect, found)
	}
	for _, d := range found {
		key := twin.Difference{Kind: d.Kind, Subject: d.Subject}
		if r.twin.reported[key] {
			continue
		}
		r.twin.reported[key] = true
		r.cover("DIFFERENCE: " + string(d.Kind) + " at " + r.target.name)
		r.t.Errorf("WRONG at %s %s: %v", r.target.name, when, d)
	}
}

func (r *run) isKnown(d twin.Difference) bool {
	if r.known == nil || d.Kind != r.known.kind {
		return false
	}
	topic := r.name(r.known.topic)
	return d.Subject == topic || strings.Contains(d.Subject, topic+"-")
}

func (r *run) requireNoKnownFailure() {
	if r.known != nil && r.version == cluster.Latest && !r.t.Failed() {
		r.t.Errorf("the seed no longer fails, so move it from knownFailures to the fixed seeds: %s", r.known.defect)
	}
}
