//go:build kafka

package scenarios

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"tidemark/test/scenarios/twin"
)

// scenario is the list of steps that a seed determines.
type scenario struct {
	seed  uint64
	steps []step
	// otherClusters are the Kafka clusters that the steps use besides the original.
	otherClusters []kafkaRole
	// archives is set if a step needs the standby's archive.
	archives bool
	// brokerDefaults are the settings of all Kafka clusters in a scenario with a twin, and nil in others.
	brokerDefaults map[string]string
	// exclusive is set if no other scenario may use the Kafka clusters meanwhile.
	exclusive bool
	// crash is what happens to a Kafka of three brokers. It is the zero value if Kafka has one.
	crash crash
	// obstacle is why a rebuild cannot remove the second copy of a retried record, or "".
	obstacle obstacle
	// avoided are the cases that the generator has left out.
	avoided []twin.Exemption
	// fault is what is broken before operation, or nil.
	fault     *fault
	operation operation
	setup
}

type step struct {
	text string
	run  func(*run)
}

// name returns the full name of one of the scenario's topics, groups or users.
func (s *scenario) name(short string) string { return fmt.Sprintf("s%d%s.%s", s.seed, s.policy, short) }

// generator tracks as much of the future state as it needs to generate valid steps.
type generator struct {
	*scenario
	// mayStopKafka allows a step that needs the shared Kafka to itself, and stopsKafka is set once there is one.
	mayStopKafka, stopsKafka bool
	rand                     *rand.Rand
	// mistakes decides the restores, so that they leave the other steps of a seed as they are.
	mistakes *rand.Rand
	// extras does the same for ACL restores and times inside outages.
	extras *rand.Rand
	// shares does the same for the share group, and is nil in a scenario without one.
	shares *rand.Rand
	// emphasis multiplies the weight of each choice, so that scenarios differ in kind and not only in order.
	emphasis map[string]int
	// topics are those that the cluster being written to has, and open its producers with an open transaction.
	topics map[string]topicSpec
	open   map[producerID]bool
	// kept are the topics that only the standby has.
	kept    map[string]topicSpec
	created int
	indent  string

	// The rest is for scenarios with a twin. recovers is set once some records may come back at other positions.
	recovers    bool
	readers     []reader
	sharedTopic string
	acls        []rule
	// hasAwkwardTails adds the steps of twintails_test.go to the loss of Kafka.
	hasAwkwardTails bool
	// changesDefaults is set once a step changes a default of the brokers.
	changesDefaults bool
	// applications run on the primary, and busyTopic is the last one that got many small gaps.
	applications []exactlyOnce
	busyTopic    string
	habits       habits
}

// choice is a kind of step. Its method reports false, and adds nothing, if it does not apply.
type choice struct {
	name   string
	weight int
	add    func(*generator) bool
}

// writes are possible on any writable cluster at any time.
var writes = []choice{
	{"records", 5, (*generator).records},
	{"updates", 2, (*generator).updates},
	{"transactions", 4, (*generator).transactions},
	{"open transaction", 2, (*generator).openTransaction},
	{"end transaction", 3, (*generator).endTransaction},
	{"commit", 2, (*generator).commitOffset},
}

// workload is what clients and administrators do on the primary cluster.
var workload = append([]choice{
	{"alter", 2, (*generator).alterTopic},
	{"create", 1, (*generator).createTopic},
	{"grow", 1, (*generator).addPartition},
	{"delete records", 1, (*generator).deleteRecords},
}, writes...)

// sourceEvents happen while Kafka is the primary.
var sourceEvents = []choice{
	{"outage", 6, (*generator).outage},
	{"lag", 1, (*generator).lag},
	{"delete topic", 1, (*generator).deleteTopic},
	{"recreate topic", 1, (*generator).recreateTopic},
	{"access", 2, (*generator).changeAccess},
}

// takeovers make Tidemark the primary.
var takeovers = []choice{
	{"failover", 4, (*generator).failover},
	{"switchover", 1, (*generator).switchover},
}

func newGenerator(seed uint64) *generator {
	stream := func(n uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, n)) }
	return &generator{
		scenario: &scenario{seed: seed}, rand: stream(0), mistakes: stream(2), extras: stream(3), emphasis: map[string]int{},
		topics: map[string]topicSpec{}, kept: map[string]topicSpec{}, open: map[producerID]bool{},
	}
}

// generate builds a scenario of one or two rounds from Kafka to Tidemark and back. The seed's last digit
// selects the setup, so that consecutive seeds have each in a fixed share.
func generate(seed uint64) *scenario {
	g := newGenerator(seed)
	switch seed % 10 {
	case 0:
		g.threeNodes = true
	case 6:
		g.followPrinted()
		return g.scenario
	case 8:
		g.chooseDivergence()
	case 9:
		g.choosePolicy()
	}
	g.chooseShareGroup()
	g.repeat(1, 3, func() { g.createTopic() })
	g.changeAccess()
	g.some(0, 3, workload)
	if g.percent(15) {
		g.cleanUp()
	}
	if g.diverges() {
		g.writeOlderRecords()
	}
	g.add((*run).startStandby, "start the standby %s", strings.Join(g.settings(), " "))
	for round := range 2 {
		g.some(2, 5, workload)
		if !g.special() {
			g.repeat(0, 2, func() {
				g.some(1, 1, sourceEvents)
				g.some(0, 2, workload)
			})
		}
		g.acceptRecords()
		g.restoreInsideOutage()
		g.mistakeAndRestore()
		g.some(1, 1, takeovers)
		g.some(2, 6, workload)
		g.acceptRecords()
		if !g.percent(80) || g.diverges() {
			g.cleanUp()
			break
		}
		if again := g.returnToKafka(); round > 0 || !again || g.special() || !g.percent(15) {
			break
		}
	}
	return g.scenario
}

func (g *generator) add(do func(*run), format string, args ...any) {
	g.steps = append(g.steps, step{g.indent + fmt.Sprintf(format, args...), do})
}

// avoid counts a case that the scenario leaves out.
func (g *generator) avoid(e twin.Exemption) { g.avoided = append(g.avoided, e) }

// nested indents the steps that add generates.
func (g *generator) nested(add func()) {
	g.indent += "  "
	add()
	g.indent = g.indent[2:]
}

// using generates steps from another source of randomness.
func (g *generator) using(other *rand.Rand, add func()) {
	own := g.rand
	g.rand = other
	add()
	g.rand = own
}

func (g *generator) percent(n int) bool { return g.rand.IntN(100) < n }

func (g *generator) between(least, most int) int { return least + g.rand.IntN(most-least+1) }

func (g *generator) repeat(least, most int, add func()) {
	for range g.between(least, most) {
		add()
	}
}

func oneOf[T any](g *generator, values ...T) T { return values[g.rand.IntN(len(values))] }

// some adds steps from a table, which must have a choice that always applies.
func (g *generator) some(least, most int, table []choice) {
	var weighted []choice
	for _, c := range table {
		if g.emphasis[c.name] == 0 {
			g.emphasis[c.name] = oneOf(g, 1, 2, 2, 6)
		}
		weighted = append(weighted, slices.Repeat([]choice{c}, c.weight*g.emphasis[c.name])...)
	}
	for left := g.between(least, most); left > 0; {
		if oneOf(g, weighted...).add(g) {
			left--
		}
	}
}

func (g *generator) topicNames() []string { return slices.Sorted(maps.Keys(g.topics)) }

func (g *generator) anyTopic() string { return oneOf(g, g.topicNames()...) }

// describe lists the steps that were completed, with the time that each took, and marks the next.
func (s *scenario) describe(took []time.Duration) string {
	var text strings.Builder
	for i, d := range took {
		fmt.Fprintf(&text, "\n%5.1fs %s", d.Seconds(), s.steps[i].text)
	}
	if len(took) < len(s.steps) {
		fmt.Fprintf(&text, "\n    => %s", s.steps[len(took)].text)
	}
	return text.String()
}
