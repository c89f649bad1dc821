//go:build kafka

package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/outage"
	"tidemark/test/fixture/relay"
	"tidemark/test/fixture/site"
)

const (
	// outagePace is below the round trip to the standby, so that some records are always on their way there.
	outagePace = 60 * time.Millisecond
	// idleTopic completes the quarter of the partitions that an outage hits.
	idleTopic = "idle"
)

// TestBusyOutage keeps the busy applications running while a part of Kafka has failed, fails over, and returns.
func TestBusyOutage(t *testing.T) {
	for _, kind := range outage.Kinds {
		t.Run(string(kind), func(t *testing.T) { busyOutage(t, kind) })
	}
}

// outageRun is the busy applications and three transactional producers in an outage.
type outageRun struct {
	*run
	busy   *busy
	outage *outage.Outage
	// transactional has a producer that the outage spares, one that writes to an exposed partition, and one whose
	// coordinator is exposed. Each has its own topic.
	transactional    []*app
	stopTransactions func()
	// The standby had everything that was acknowledged before mirrored, and has been the primary since moved.
	mirrored, moved time.Time
}

func busyOutage(t *testing.T, kind outage.Kind) {
	o := startOutageRun(t, kind)
	o.outage.Begin(func() { o.busy.awaitTails(o.kafka.Endpoints) })
	o.note("the outage has begun")
	o.keepWorking(outage.Length(t))
	t.Log(o.standby.Mirror("status"))

	began := time.Now()
	result := o.standby.Mirror("failover", "--groups-ahead", "reread", "--yes")
	o.moved = time.Now()
	t.Logf("%s: the failover took %.1f s:\n%s", kind, o.moved.Sub(began).Seconds(), result)
	o.judgeFailover()
	if kind == outage.FailedLink {
		o.writeAtStandby()
	} else {
		o.judgeStay()
	}

	o.outage.End()
	o.note("Kafka is repaired")
	o.returnAsAdvised()
}

func startOutageRun(t *testing.T, kind outage.Kind) *outageRun {
	o := &outageRun{run: newRun(t, variant{nodes: 3, firstID: 1})}
	var links []*relay.Link
	options := kafkaOptions(nil)
	options.Linked = false
	options.RoundTrip = outage.RoundTrip
	options.Gateway = func(listener string) string {
		links = append(links, relay.StartLink(t, listener))
		return links[len(links)-1].Addr().String()
	}
	delete(options.Props, "listener.security.protocol.map") // the default includes the distant listener
	kind.Configure(&options.Options)
	// Behind a failed link, the hook does not reach the clients at Kafka's site.
	followHook := kind != outage.FailedLink
	s := site.Start(t, site.Options{Kafka: options, Standby: o.standby, RouteBootstrap: true, RouteBrokers: followHook})
	o.kafka = s.Kafka
	bootstrap := s.Address
	if !followHook {
		bootstrap = o.kafka.Client[0]
	}
	o.note("the clusters are up")
	o.busy = startBusy(t, o.kafka.Endpoints, bootstrap, o.logDir, orders, outagePace)
	o.startTransactions()
	o.note("the applications work")
	o.outage = outage.Prepare(t, kind, o.kafka.Cluster, links, o.targets())
	o.standby.Mirror("create", "--source", o.kafka.DistantBootstrap())
	o.mirrored = time.Now()
	o.awaitCheck()
	return o
}

func (o *outageRun) startTransactions() {
	for _, library := range []string{java44, franz, librdkafka} {
		o.transactional = append(o.transactional, newApp(o.busy.drivers[library], library, transactional, ""))
	}
	createTopics(o.t, o.kafka.Endpoints, append(o.transactionalTopics(), idleTopic)...)
	requests, abandon := context.WithCancel(o.t.Context())
	writing, stop := context.WithCancel(requests)
	var running sync.WaitGroup
	for _, a := range o.transactional {
		a.open(requests)
		if !a.writeOnce(requests) {
			o.t.Fatalf("%s cannot write", a.name)
		}
		running.Go(func() { a.run(requests, writing) })
	}
	o.stopTransactions = func() {
		stop()
		defer time.AfterFunc(waitLimit, abandon).Stop()
		running.Wait()
	}
	o.t.Cleanup(o.stopTransactions)
}

func (o *outageRun) transactionalTopics() (topics []string) {
	for _, a := range o.transactional {
		topics = append(topics, a.topic)
	}
	return topics
}

func (o *outageRun) topics() []string { return slices.Concat(busyTopics, o.transactionalTopics()) }

// targets spare Streams. Spring has an exposed input partition, and one consumer an exposed coordinator.
func (o *outageRun) targets() (targets outage.Targets) {
	targets.Partitions.Add(clicksTopic, 0, 1, 2)
	targets.Partitions.Add(eventsTopic, 0, 1)
	targets.Partitions.Add(springInput, 0)
	targets.Partitions.Add(o.transactional[1].topic, 1)
	targets.Partitions.Add(idleTopic, 0, 1, 2)
	targets.Groups = outage.IDs{Exposed: []string{o.busy.consumers[0].id}, Spared: []string{o.busy.streams.id, springGroup}}

	exposed := o.transactional[2].id
	adm := kclient.Admin(o.t, o.kafka.Direct())
	defer adm.Close()
	listed, err := adm.ListTransactions(o.t.Context(), nil, nil)
	must.NoError(o.t, err)
	delete(listed, exposed)
	targets.TransactionalIDs = outage.IDs{Exposed: []string{exposed}, Spared: listed.TransactionalIDs()}
	return targets
}

// keepWorking requires that the applications which the outage spares still commit at its end.
func (o *outageRun) keepWorking(length time.Duration) {
	for end := time.Now().Add(length); time.Now().Before(end) && pause(o.t.Context()); {
		o.restartStoppedStreams()
	}
	since := time.Now()
	adm := kclient.Admin(o.t, o.survivor().Direct())
	defer adm.Close()
	streams := commitsAgain(o.t.Context(), adm, o.busy.streams.id)
	must.NoError(o.t, retryFor(o.t.Context(), 2*waitLimit, func() error {
		err := streams()
		if _, wrote := o.transactional[0].wroteAgain(since); !wrote {
			err = errors.Join(err, fmt.Errorf("%s commits nothing", o.transactional[0].name))
		}
		return err
	}))
}

// restartStoppedStreams acts as its supervisor. Kafka aborts a transaction that has waited too long for a frozen broker.
func (o *outageRun) restartStoppedStreams() {
	streams := o.busy.streams
	if dead, lastError := streams.state(); dead {
		o.t.Logf("%s has stopped at Kafka, and is restarted: %s", streams.name, lastError)
		streams.open(o.t.Context())
		streams.update(func() { streams.dead = false })
	}
}

// survivor is the broker that no outage hits.
func (o *outageRun) survivor() site.Endpoints {
	return site.Endpoints{Name: o.kafka.Name, Internal: o.kafka.Internal[:1]}
}

// judgeStay requires every application to work at the standby, and the results of Streams and Spring to be exact.
func (o *outageRun) judgeStay() {
	o.busy.awaitWork(o.standby.Endpoints)
	o.busy.stopInput()
	o.awaitLog(o.standby.Endpoints, "during the stay", judgeProcessors)
	o.busy.startInput()
	o.stopTransactions()
}

// writeAtStandby stands for the clients that the hook has moved.
func (o *outageRun) writeAtStandby() {
	var records []*kgo.Record
	for n := range int32(10 * partitions) {
		value := fmt.Append(nil, "stay-", n)
		records = append(records, &kgo.Record{Topic: clicksTopic, Partition: n % partitions, Key: value, Value: value})
	}
	must.NoError(o.t, kclient.Produce(o.t.Context(), o.standby.Direct(), records))
}

func (o *outageRun) returnAsAdvised() {
	var committed []*kgo.Record
	remember := func(at site.Endpoints) {
		log := o.awaitLog(at, "before the return", func(topicRecords) error { return nil })
		committed = append(committed, log.all()...)
	}
	remember(o.standby.Endpoints)
	remember(o.kafka.Endpoints)
	stopped := false
	advice := o.standby.ReturnAsAdvised(func() {
		if o.outage.Kind != outage.FailedLink {
			o.t.Fatal("the status reports a split brain, although the hook has moved every client")
		}
		if !stopped {
			o.stopTransactions()
			o.busy.kill()
			remember(o.kafka.Endpoints)
		}
		stopped = true
	})
	o.note("the incident has ended")
	o.t.Logf("the status has advised:\n%s", strings.Join(advice, "\n"))
	if !stopped {
		o.busy.without(franz).awaitWork(o.kafka.Endpoints) // it needs a restart if its topic was rebuilt
		o.busy.stopInput()
	}
	o.judgeReturn(committed)
}
