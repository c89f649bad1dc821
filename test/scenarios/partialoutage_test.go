//go:build kafka

package scenarios

import (
	"slices"
	"testing"
	"time"

	"tidemark/test/fixture/outage"
	"tidemark/test/scenarios/twin"
)

const (
	// exposedTopic has the quarter of the applications' partitions that an outage hits.
	exposedTopic      = "t85"
	exposedPartitions = 3
	// roundInterval is the time between the rounds of work during an outage.
	roundInterval = 5 * time.Second
)

// TestPartialOutage runs scenarios beside the twin in which people keep working while a part of Kafka has failed.
func TestPartialOutage(t *testing.T) { runSuite(t, outageSuite(outage.Length(t), outage.RoundTrip)) }

func outageSuite(length, roundTrip time.Duration) suite {
	s := suite{target: "outages", blockedOneIn: 20, hasTwin: true, isPartial: true, fixedCoverAll: true}
	s.generate = func(seed uint64) *scenario { return generateWithOutage(seed, length, roundTrip) }
	for seed, kind := range outage.Kinds {
		s.fixedSeeds = append(s.fixedSeeds, uint64(seed))
		s.features = append(s.features, outageFeature(kind))
	}
	return s
}

func outageFeature(kind outage.Kind) string { return "outage: " + string(kind) }

// partialOutage generates the steps of an outage, and holds what they share when they run.
type partialOutage struct {
	*generator
	kind    outage.Kind
	current *outage.Outage
}

// generateWithOutage takes the outages in turn. Nothing that is written during an outage depends on a dead partition,
// so the standby must equal the twin after the failover, except behind a failed link.
func generateWithOutage(seed uint64, length, roundTrip time.Duration) *scenario {
	g := partialOutage{generator: newGenerator(seed), kind: outage.Kinds[seed%uint64(len(outage.Kinds))]}
	g.otherClusters = []kafkaRole{neverFails}
	g.brokerDefaults = map[string]string{"num.partitions": "1"}
	g.crash = crash{happens: true, outage: g.kind}
	g.threeNodes = true
	g.routed = true
	g.chooseApplications(100)
	g.beginTwin()
	g.createAs(exposedTopic, topicSpec{partitions: exposedPartitions})
	delete(g.topics, exposedTopic)
	g.writeExposed()
	g.groupReads()
	g.begin(roundTrip)
	g.keepWorking(length)
	g.failOverAtOnce()
	if g.kind == outage.FailedLink {
		g.healLink()
	}
	g.writeExposed()
	g.runApplications()
	g.some(1, 2, kafkaWork)
	if g.kind != outage.FailedLink {
		g.add(func(*run) { g.current.End() }, "Kafka is repaired")
	}
	g.returnBy(recommended)
	g.add((*run).awaitCleanCheck, "mirror check passes")
	return g.scenario
}

func (g *partialOutage) writeExposed() {
	for n := range int32(exposedPartitions) {
		g.writeOnBoth(exposedLoad(n))
	}
}

func exposedLoad(partition int32) load {
	l := fewRecords(exposedTopic, 3)
	l.partition = partition
	return l
}

func (g *partialOutage) begin(roundTrip time.Duration) {
	g.add(func(r *run) {
		r.connectAt(original, roundTrip)
		g.current = outage.Prepare(r.t, g.kind, r.kafka[original].Cluster, r.links, r.outageTargets())
	}, "Kafka is %v away, and its replicas are placed", roundTrip)
	g.add((*run).awaitCleanCheck, "mirror check passes")
	g.add(func(r *run) {
		if g.kind == outage.FailedLink {
			r.noteMirrored()
			r.twin.fate = r.twin.allowed.Unmirrored
		}
		g.current.Begin(func() {
			for n := range int32(exposedPartitions) {
				r.writeOnBoth(plainProducer, r.twinRecords(exposedLoad(n)), true)
			}
			r.awaitCleanCheck()
		})
		r.cover(outageFeature(g.kind))
		// The old clients would keep sending requests to a failed broker for longer than a step may take.
		r.source.closeProducers()
		r.source.client.Client = r.newSite(r.source.name, r.source.addr).client.Client
	}, "OUTAGE: %s", g.kind)
	g.recovers = g.kind == outage.FailedLink
}

// outageTargets spares the coordinators of all groups and producers that the steps use.
func (r *run) outageTargets() outage.Targets {
	var targets outage.Targets
	for n := range int32(exposedPartitions) {
		targets.Partitions.Add(r.name(exposedTopic), n)
	}
	for _, group := range slices.Concat(twinGroups, []string{streams.group(), listener.group()}) {
		targets.Groups.Spared = append(targets.Groups.Spared, r.name(group))
	}
	for _, id := range []producerID{{java, 1}, {franzGo, 1}, {franzGoV1, 1}, {java, 2}, streams.producer, listener.producer} {
		targets.TransactionalIDs.Spared = append(targets.TransactionalIDs.Spared, r.name(id.String()))
	}
	return targets
}

// keepWorking ends with a round of work, so that the failover follows the last commits at once.
func (g *partialOutage) keepWorking(length time.Duration) {
	var began time.Time
	g.add(func(*run) { began = time.Now() }, "people keep working for %v", length)
	work := kafkaWork
	if g.kind == outage.FailedLink { // no return recovers the offsets that a plain group has committed in a tail
		work = traffic
	}
	g.nested(func() {
		for due := time.Duration(0); due < length; due += roundInterval {
			g.some(1, 1, work)
			g.add(func(*run) { time.Sleep(time.Until(began.Add(due + roundInterval))) }, "time passes")
		}
		g.transactionsOnBoth()
		g.runApplications()
		g.some(1, 1, work)
	})
}

func (g *partialOutage) failOverAtOnce() {
	g.add(func(r *run) {
		r.twin.fate = nil
		r.twin.firstOfStay = twin.ID(r.serial + 1)
		began := time.Now()
		r.failOverBy("tidemark mirror failover standby")
		r.t.Logf("%s: the failover took %.1f s", g.kind, time.Since(began).Seconds())
		if g.kind != outage.FailedLink {
			r.source.closeProducers()
			r.noteMirroredAt(r.tidemark)
		}
	}, "fail over")
	g.compareWithTwin("after the failover")
}

// healLink lets the clients at Kafka's site write until the status asks the operator to stop them.
func (g *partialOutage) healLink() {
	g.add(func(r *run) {
		r.target = r.source
		r.twin.fate = r.twin.allowed.Unmirrored
	}, "the clients at Kafka's site keep writing")
	g.nested(func() {
		g.runApplications()
		g.add(func(*run) { g.current.End() }, "the link heals")
		g.some(1, 2, traffic)
	})
	topic := g.anyTopic()
	g.add(func(r *run) {
		r.poll("the status reports a split brain", func() error {
			r.writeOnBoth(plainProducer, r.twinRecords(fewRecords(topic, 1)), true)
			s := r.situation()
			return errorUnless(s.State == "split-brain", "%+v", s)
		})
		r.source.closeProducers()
		r.target = r.tidemark
		r.twin.fate = nil
		r.twin.firstOfStay = twin.ID(r.serial + 1)
	}, "the status reports a split brain, and the operator stops those clients")
}
