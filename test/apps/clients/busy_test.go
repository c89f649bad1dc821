//go:build kafka

package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/testkit/await"
	"tidemark/test/apps/spring"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/site"
)

const (
	// busyPace is the time between a busy producer's records. Two cores also have to run both clusters.
	busyPace = 20 * time.Millisecond

	paymentsTopic, clicksTopic = "payments", "clicks"
	countsTopic, paidTopic     = "counts", "paid"
	springInput, springOutput  = "in", "out"
	eventsTopic                = "events"
	springGroup                = "copier"
)

var (
	busyTopics = []string{feedTopic, paymentsTopic, clicksTopic, eventsTopic, countsTopic, paidTopic, springInput, springOutput}
	// slower topics get only every nth record: Spring commits a transaction for each, and four consumers fetch each.
	slower = map[string]int{springInput: 40, eventsTopic: 7}
)

// busy is a few applications that always have requests in flight. Their input comes from their own producers.
type busy struct {
	t                    *testing.T
	producers, consumers []*app
	streams              *app
	spring               *spring.Application
	drivers              map[string]*driver
	// pace is the time between a producer's records.
	pace time.Duration
	// stopInput returns once the producers have been given their last records.
	stopInput func()
}

// startBusy creates the topics at the source, and returns when every application works.
func startBusy(t *testing.T, source site.Endpoints, bootstrap, logDir, streamsKind string, pace time.Duration) *busy {
	createTopics(t, source, busyTopics...)
	copier := spring.Start(t, bootstrap)
	drivers := map[string]*driver{}
	for _, library := range []string{java44, librdkafka, franz} {
		drivers[library] = startDriver(t, library, logDir, bootstrap)
	}
	producer := func(library, suffix, topic string) *app {
		a := newApp(drivers[library], library, idempotent, suffix)
		a.topic = topic
		return a
	}
	reader := func(library, kind string) *app {
		a := newApp(drivers[library], library, kind, "")
		a.topic = eventsTopic
		return a
	}
	b := &busy{t: t, spring: copier, drivers: drivers, pace: pace}
	b.streams = newApp(drivers[java44], java44, streamsKind, "")
	b.producers = []*app{producer(java44, "", feedTopic), producer(franz, "", paymentsTopic),
		producer(librdkafka, "", clicksTopic), producer(java44, "-spring", springInput),
		producer(librdkafka, "-slow", eventsTopic)}
	b.consumers = []*app{reader(java44, classic), reader(java44, kip848), reader(librdkafka, kip848), reader(franz, classic)}
	for _, a := range append(b.clients(), b.streams) {
		a.open(t.Context())
	}
	awaitGroups(t, source, springGroup, b.streams.id) // a backlog would only slow their start down
	b.startInput()
	if !b.awaitWork(source) {
		t.FailNow()
	}
	awaitCommits(t, source, b.consumers)
	return b
}

func awaitGroups(t *testing.T, at site.Endpoints, groups ...string) {
	adm := kclient.Admin(t, at.Direct())
	defer adm.Close()
	await.NoErrorEvery(t, time.Second, 2*waitLimit, "the applications have started", func() error {
		described, err := adm.ListGroups(t.Context())
		for _, group := range groups {
			if state := described[group].State; state != "Stable" {
				err = errors.Join(err, fmt.Errorf("group %s is in the state %q", group, state))
			}
		}
		return err
	})
}

func (b *busy) clients() []*app { return slices.Concat(b.producers, b.consumers) }

// startInput keeps the producers in step, so that an order and its payment are close in time.
func (b *busy) startInput() {
	ctx, cancel := context.WithCancel(b.t.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		ticks := time.Tick(b.pace)
		for n := 0; ctx.Err() == nil; n++ {
			for _, a := range b.producers {
				if n%max(slower[a.topic], 1) == 0 {
					a.send(a.newWrite(), n%partitions)
				}
			}
			<-ticks
		}
	})
	b.stopInput = func() {
		cancel()
		writing.Wait()
	}
	b.t.Cleanup(b.stopInput)
}

// kill ends every application.
func (b *busy) kill() {
	b.stopInput()
	b.spring.End(syscall.SIGKILL)
	for _, d := range b.drivers {
		d.kill()
	}
}

// awaitWork waits until every application has handled new records at a cluster, and reports whether all have.
func (b *busy) awaitWork(at site.Endpoints) bool {
	b.t.Helper()
	adm := kclient.Admin(b.t, at.Direct())
	defer adm.Close()
	since := time.Now()
	streams, copier := commitsAgain(b.t.Context(), adm, b.streams.id), commitsAgain(b.t.Context(), adm, springGroup)
	err := retry(b.t.Context(), func() error {
		if dead, lastError := b.streams.state(); dead {
			return fmt.Errorf("%s has stopped: %s", b.streams.name, lastError)
		}
		return errors.Join(b.stalledClients(since), streams(), copier())
	})
	if err != nil {
		b.t.Errorf("applications do not work at %s without a restart:\n%v", at.Name, err)
	}
	return err == nil
}

func (b *busy) stalledClients(since time.Time) (err error) {
	for _, a := range b.clients() {
		a.update(func() {
			if !a.progress.movedSince(since) {
				err = errors.Join(err, fmt.Errorf("%s stands still. %.300s", a.name, a.lastError))
			}
		})
	}
	return err
}

// commitsAgain returns a check that passes once a group's offsets have advanced since the check first read them.
func commitsAgain(ctx context.Context, adm *kadm.Client, group string) func() error {
	first := int64(-1)
	return func() error {
		offsets, err := adm.FetchOffsets(ctx, group)
		if err := errors.Join(err, offsets.Error()); err != nil {
			return err
		}
		var sum int64
		offsets.Each(func(o kadm.OffsetResponse) { sum += o.At })
		if first < 0 {
			first = sum
		}
		if sum <= first {
			return fmt.Errorf("group %s commits nothing", group)
		}
		return nil
	}
}

// retry returns the last error of a check that has not passed within the wait limit.
func retry(ctx context.Context, check func() error) error { return retryFor(ctx, waitLimit, check) }

func retryFor(ctx context.Context, limit time.Duration, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		err := check()
		if err == nil || !pause(ctx) {
			return err
		}
	}
}
