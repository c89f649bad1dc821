//go:build kafka

package scenarios

import (
	"fmt"
	"strings"

	"tidemark/test/scenarios/judge"
)

// The words in a topic's name for which the Java class TopicPolicy rejects unlimited retention, or a rehearsal's name.
const (
	createPolicy = "createlimited"
	alterPolicy  = "alterlimited"
	namePolicy   = "strictname"
)

// setup is what distinguishes a scenario's standby or Kafka from the plain ones.
type setup struct {
	threeNodes bool
	// policy holds the words that subject the scenario's topics to Kafka's policies.
	policy string
	// excluded, retentionMs and startsLate make the standby differ from its source.
	excluded    []string
	retentionMs string
	startsLate  bool

	// The rest is what a fault needs. more are further settings of the nodes.
	losesNode, hasBystander, routed, smallDisk, wrongClock bool
	damaged                                                fileKind
	more                                                   []string
}

func (s setup) diverges() bool { return s.trims() || s.retentionMs != "" || len(s.excluded) > 0 }

// trims reports whether the standby may lack records that its source has.
func (s setup) trims() bool { return s.startsLate || s.retentionMs == tightRetentionMs }

// special reports whether the setup exists to test restores.
func (s setup) special() bool { return s.threeNodes || s.policy != "" || s.diverges() }

// settings returns the node settings that the setup needs.
func (s setup) settings() (settings []string) {
	if len(s.excluded) > 0 {
		settings = append(settings, "mirror.config.exclude=min.insync.replicas,"+strings.Join(s.excluded, ","))
	}
	if s.retentionMs != "" {
		settings = append(settings, "mirror.retention.ms="+s.retentionMs)
	}
	if s.startsLate {
		settings = append(settings, "mirror.start.position=latest")
	}
	if s.threeNodes {
		settings = append(settings, threeReplicas)
	}
	return append(settings, s.more...)
}

const threeReplicas = "default.replication.factor=3"

func (g *generator) choosePolicy() {
	g.policy = oneOf(g, createPolicy, createPolicy, alterPolicy, namePolicy, createPolicy+"-"+alterPolicy)
}

// waivesRehearsal makes two in three operators under a creation policy replace topics unrehearsed. The plan cannot
// adapt to the policy then, so Kafka rejects the new topic after the deletion.
func (s *scenario) waivesRehearsal() bool {
	return strings.Contains(s.policy, createPolicy) && s.seed%3 != 2
}

func (g *generator) chooseDivergence() {
	for !g.diverges() {
		g.excluded = oneOf(g, nil, []string{"cleanup.policy"}, []string{"cleanup.policy"}, []string{"compression.type", "retention.bytes"})
		g.retentionMs, g.startsLate = oneOf(g, "", "", tightRetentionMs, "-1"), g.percent(35)
	}
}

// writeOlderRecords gives each topic records about which a standby can differ from its source.
func (g *generator) writeOlderRecords() {
	g.endAllTransactions()
	for _, name := range g.topicNames() {
		g.write(load{topic: name, count: 6, keys: "old", distinct: 6})
	}
}

// allowed replaces a value that Kafka's policy would reject.
func (g *generator) allowed(key, value string) string {
	if g.policy != "" && key == "retention.ms" && value == "-1" {
		return fmt.Sprint(7 * day.Milliseconds())
	}
	return value
}

// applySetup notes how the standby that is about to start will differ from its source.
func (r *run) applySetup() {
	r.divergence = judge.Choices{Excluded: r.excluded, RetentionMs: r.retentionMs, Starts: judge.Ends{}}
	for name, t := range r.source.ledger {
		for n, p := range t.Partitions {
			if r.startsLate {
				r.divergence.Starts.Set(name, int32(n), p.End)
			}
		}
	}
	r.coverIf(len(r.excluded) > 0, "standby: excluded settings")
	r.coverIf(r.retentionMs == tightRetentionMs, "standby: shorter retention")
	r.coverIf(r.retentionMs == "-1", "standby: longer retention")
	r.coverIf(r.startsLate, "standby: start position")
	r.coverIf(r.threeNodes, "standby: three nodes")
	r.coverIf(strings.Contains(r.policy, createPolicy), "setting: create policy")
	r.coverIf(strings.Contains(r.policy, alterPolicy), "setting: alter policy")
}
