//go:build kafka

package scenarios

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// fixedFaultSeeds are the short form. They lie in one block, and so share their Kafka clusters.
var fixedFaultSeeds = []uint64{2, 13, 39, 68}

// TestOneFault runs scenarios beside the twin in which one thing is broken before an operation. Either the
// result equals the twin's, or the check was failing beforehand and the fault's remedy cures it.
func TestOneFault(t *testing.T) { runSuite(t, faultSuite()) }

func faultSuite() suite {
	var pairs []string
	for _, f := range faults {
		for _, op := range operations {
			pairs = append(pairs, pairOf(f, op))
		}
	}
	return suite{
		target: "faults", generate: generateWithFault, fixedSeeds: fixedFaultSeeds, features: pairs, blockedOneIn: 20, hasTwin: true,
	}
}

// operation is what happens while a fault lasts.
type operation string

const (
	mirroring          operation = "mirroring"
	routineChanges     operation = "routine changes"
	plainFailover      operation = "failover"
	consistentFailover operation = "consistent failover"
	switchover         operation = "switchover"
	restore            operation = "restore"
	rebuild            operation = "rebuild"
	wayBack            operation = "return"
)

var operations = []operation{
	mirroring, routineChanges, plainFailover, consistentFailover, switchover, restore, rebuild, wayBack,
}

// fault is one thing that can be broken.
type fault struct {
	name string
	// prepare chooses the setup that the fault needs, and begin adds the steps that cause it.
	prepare, begin func(*generator)
	// reportedIn are the items of which one must fail the check, until cure has run. Without any, the fault lasts,
	// and the check must pass once its advice is followed.
	reportedIn []string
	cure       func(*run)
	// sustain keeps the fault going while the check has yet to notice it.
	sustain func(*run)
	// atSource is set if the check can notice the fault only while Kafka is mirrored.
	atSource bool
	// local is set if the fault concerns only the bystander, so that the other topics must recover without a cure.
	local bool
}

func pairOf(f fault, op operation) string { return fmt.Sprintf("fault: %s; %s", f.name, op) }

// generateWithFault takes the pairs of fault and operation in turn, so that consecutive seeds cover them all.
func generateWithFault(seed uint64) *scenario {
	g := newGenerator(seed)
	g.brokerDefaults = brokerDefaults(seed / uint64(len(faults)*len(operations)))
	g.otherClusters = []kafkaRole{neverFails}
	g.fault = &faults[seed/uint64(len(operations))%uint64(len(faults))]
	g.operation = operations[seed%uint64(len(operations))]
	g.archives = g.operation == rebuild
	g.fault.prepare(g)
	g.beginTwin()
	g.work(1, 3)
	g.transactionsOnBoth()
	g.groupReads()
	g.add((*run).awaitCleanCheck, "mirror check passes")
	g.breakBefore(mirroring, routineChanges, restore, rebuild, plainFailover, consistentFailover, switchover)
	switch g.operation {
	case restore:
		g.undo()
		g.loseKafka()
	case rebuild:
		g.loseBothClusters()
	case switchover:
		g.switchOverAsPrinted()
	case plainFailover:
		g.loseKafka("--no-consistent")
	default:
		g.loseKafka()
	}
	g.add((*run).cureFault, "the fault is cured, if it has a cure and still lasts")
	g.work(1, 3)
	g.transactionsOnBoth()
	g.compareWithTwin("during the stay on Tidemark")
	if g.operation == rebuild && g.routed {
		return g.scenario // the balancer has no way to a new Kafka
	}
	if g.operation == wayBack {
		g.add(func(r *run) {
			r.connect(original)
			r.awaitAdvice("return")
		}, "Kafka is back")
	}
	g.breakBefore(wayBack)
	g.goBack()
	g.add((*run).awaitReportAndCure, "mirror check fails until the cure, if the fault still lasts")
	g.add((*run).awaitCleanCheck, "mirror check passes")
	g.compareWithTwin("at the end")
	return g.scenario
}

// breakBefore causes the scenario's fault if its operation is one of those that follow.
func (g *generator) breakBefore(next ...operation) {
	if !slices.Contains(next, g.operation) {
		return
	}
	g.add(func(r *run) { r.cover(pairOf(*g.fault, g.operation)) }, "FAULT: %s, before: %s", g.fault.name, g.operation)
	g.nested(func() {
		g.fault.begin(g)
		g.add(func(r *run) { r.awaitsCure = g.fault.cure != nil }, "the fault has begun")
	})
	staysBroken := g.fault.local && slices.Contains([]operation{plainFailover, consistentFailover, restore, rebuild}, g.operation)
	switch {
	case staysBroken:
		g.add((*run).awaitReport, "mirror check fails, and nobody cures it")
		g.transactionsOnBoth()
		g.groupReads()
		return
	case g.operation == wayBack && (g.fault.atSource || g.fault.cure == nil):
		return
	case g.operation == routineChanges:
		g.work(3, 6)
	case g.operation != wayBack:
		g.some(1, 2, traffic)
	}
	g.add((*run).awaitReportAndCure, "mirror check fails until the cure, if the fault has one")
}

// awaitReport requires that the check fails for the fault, and offers a fix.
func (r *run) awaitReport() {
	r.poll("mirror check fails in "+fmt.Sprint(r.fault.reportedIn), func() error {
		if r.fault.sustain != nil {
			r.fault.sustain(r)
		}
		var check checkResult
		if err := r.get("/check", &check); err != nil {
			return err
		}
		reported := slices.ContainsFunc(check.Items, func(n note) bool { return r.reportsFault(n) && n.Fix != "" })
		return errorUnless(reported && !check.Ready, "%+v", slices.DeleteFunc(check.Items, func(n note) bool { return n.Level == "pass" }))
	})
}

// reportsFault tells the fault's items from others of their area, such as a recreated topic or Kafka's tail.
func (r *run) reportsFault(n note) bool {
	concerns := !r.hasBystander || strings.Contains(n.Detail, r.name(bystander))
	return n.Level == "fail" && slices.Contains(r.fault.reportedIn, n.Area) && concerns
}

func (r *run) awaitReportAndCure() {
	if r.awaitsCure {
		r.awaitReport()
		r.cureFault()
	}
}

func (r *run) cureFault() {
	if !r.awaitsCure {
		return
	}
	r.awaitsCure = false
	r.fault.cure(r)
	if r.fault.atSource && r.target != r.source {
		return // the check now describes the moment of the failover
	}
	r.poll("the cure has an effect on the check", func() error {
		var check checkResult
		err := r.get("/check", &check)
		for _, n := range check.Items {
			if r.reportsFault(n) && !r.follow(n.Fix) {
				return fmt.Errorf("%+v", n)
			}
		}
		return err
	})
}

// awaitMirroredDespiteFault stands in for a clean check while the bystander makes that fail.
func (r *run) awaitMirroredDespiteFault() {
	r.poll("all but the bystander is mirrored", func() error {
		if err := r.get("/check", new(checkResult)); err != nil { // it has the settings read anew
			return err
		}
		got, err := r.view(r.tidemark)
		if err != nil {
			return err
		}
		want, err := r.view(r.source)
		if err != nil {
			return err
		}
		for name, topic := range want.Topics {
			for key, here := range got.Topics[name].Settings {
				if there, known := topic.Settings[key]; known && (here.Own || there.Own) && here.Value != there.Value {
					return fmt.Errorf("%s has %s=%s, and %s at the source", name, key, here.Value, there.Value)
				}
			}
			for n, p := range topic.Partitions {
				here := got.Topics[name].Partitions
				if n >= len(here) || here[n].End != p.End || fmt.Sprint(here[n].Groups) != fmt.Sprint(p.Groups) {
					return fmt.Errorf("%s-%d differs", name, n)
				}
			}
		}
		return nil
	})
	r.awaitHistory(time.Now())
}
