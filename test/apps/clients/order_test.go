//go:build kafka

package clients

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/site"
)

// orderedProducers have a batch in flight to every leader. Each has a topic of its own.
type orderedProducers struct {
	drivers map[string]*driver
	apps    []*app
	writing sync.WaitGroup
}

// orderedPartitions gives each leader more partitions than a producer has requests in flight. A partition then has only
// one batch in flight during a pause, and no retry in the producer's queue holds its next one back.
const orderedPartitions = 12

// perLibrary has most of Java's, which alone send to a partition's new leader while the old one has yet to respond.
var perLibrary = map[string]int{java44: 2, java39: 1, librdkafka: 1, franz: 1}

// add starts another set of producers, which write until ctx ends. Their topics exist.
func (o *orderedProducers) add(ctx context.Context, set []*app) {
	for _, a := range set {
		a.open(ctx)
		o.apps = append(o.apps, a)
		o.writing.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				a.send(a.newWrite(), n%orderedPartitions)
				<-time.After(5 * busyPace)
			}
		})
	}
}

func (o *orderedProducers) newSet(t *testing.T, at site.Endpoints, name string) (set []*app) {
	var topics []string
	for library, count := range perLibrary {
		for i := range count {
			a := newApp(o.drivers[library], library, idempotent, fmt.Sprint("-", name, "-", i))
			set, topics = append(set, a), append(topics, a.topic)
		}
	}
	createTopicsOf(t, at, orderedPartitions, topics)
	return set
}

func (o *orderedProducers) awaitWrites(t *testing.T, stage string) {
	since := time.Now()
	var longest time.Duration
	err := retry(t.Context(), func() (err error) {
		for _, a := range o.apps {
			at, ok := a.wroteAgain(since)
			if !ok {
				err = errors.Join(err, fmt.Errorf("%s does not write", a.name))
			}
			longest = max(longest, at.Sub(since))
		}
		return err
	})
	if err != nil {
		t.Fatalf("%s: %v", stage, err)
	}
	t.Logf("%s, all producers write within %.1f s", stage, longest.Seconds())
}

// openReaders starts Java consumers without a group. They keep fetching from their old leaders while metadata has none.
func (o *orderedProducers) openReaders(ctx context.Context, topic string) (readers []*app) {
	for _, library := range []string{java44, java39} {
		a := newApp(o.drivers[library], library, assigned, "")
		a.topic = topic
		a.open(ctx)
		readers = append(readers, a)
	}
	return readers
}

func awaitReads(t *testing.T, readers []*app, stage string) {
	since := time.Now()
	for _, a := range readers {
		await.Within(t, waitLimit, a.name+" reads "+stage, func() (hasRead bool) {
			a.update(func() { hasRead = slices.ContainsFunc(slices.Collect(maps.Values(a.reads)), since.Before) })
			return hasRead
		})
	}
}

// busyOrder takes producers through a round trip. Kafka knows the sequence numbers of those that have started there, and
// accepts any first batch from those that have started on the standby.
func busyOrder(t *testing.T) {
	// With equal ids, Java would send many of its batches for Kafka on its connections to the standby.
	r := newRun(t, variant{nodes: 2, firstID: 11})
	options := kafkaOptions(nil)
	options.Linked = false
	s := site.Start(t, site.Options{Kafka: options, Standby: r.standby, RouteBootstrap: true, RouteBrokers: true})
	o := &orderedProducers{drivers: map[string]*driver{}}
	for library := range perLibrary {
		o.drivers[library] = startDriver(t, library, r.logDir, s.Address)
	}
	early, late := o.newSet(t, s.Kafka.Endpoints, "early"), o.newSet(t, s.Kafka.Endpoints, "late")
	ctx, stop := context.WithCancel(t.Context())
	defer o.writing.Wait()
	defer stop()
	o.add(ctx, early)
	r.standby.Mirror("create", "--source", s.Kafka.Direct())
	r.awaitCheck()

	r.operate("switchover")()
	o.add(ctx, late)
	o.awaitWrites(t, "after the switchover")
	readers := o.openReaders(ctx, late[0].topic)
	awaitReads(t, readers, "on the standby")
	r.operate("return", "--wait", "3m")()
	o.awaitWrites(t, "after the return")
	awaitReads(t, readers, "after the return")
	stop()
	o.writing.Wait()

	var topics []string
	for _, a := range o.apps {
		topics = append(topics, a.topic)
	}
	err := retryFor(t.Context(), waitLimit/2, func() error {
		log, err := readTopics(t.Context(), s.Kafka.Endpoints, topics)
		for _, a := range o.apps {
			a.update(func() { err = errors.Join(err, judgeProducer(a, log[a.topic])) })
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}
