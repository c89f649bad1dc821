//go:build kafka

package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/site"
)

// kinds lists the clients of the table.
var kinds = map[string][]string{
	java44:     {idempotent, transactional, classic, kip848, assigned, streams, share},
	java39:     {idempotent, transactional, classic, assigned},
	librdkafka: {plain, idempotent, transactional, classic, kip848, assigned},
	franz:      {idempotent, transactional, classic, assigned, share},
	sarama:     {plain, idempotent, transactional, classic, assigned},
}

// fleet is all applications of a run.
type fleet struct {
	t *testing.T
	// steady are those that never pause.
	steady []*app
	// Each library also has producers that the move meets in a special state.
	idle      []*app // write nothing during the move
	halfway   []*app // have written half of a transaction
	inDoubt   []*app // have asked to commit, and lose the response
	stale     []*app // were replaced by a successor before the move
	successor []*app // have only initialized

	feed feed
	// moved ends the wait of the halfway producers.
	moved chan struct{}
	// special holds whether each special producer's interrupted transaction ended well.
	special sync.Map

	// stopping ends when the steady producers are to stop.
	stopping context.Context
	stop     context.CancelFunc
	work     sync.WaitGroup
}

// startFleet creates the topics at the source, and returns when every application works.
func startFleet(t *testing.T, source site.Endpoints, bootstrap string, sec *security, logDir string) *fleet {
	f := &fleet{t: t, moved: make(chan struct{})}
	f.stopping, f.stop = context.WithCancel(t.Context())
	t.Cleanup(f.work.Wait)
	for _, library := range libraries {
		d := startDriver(t, library, logDir, append([]string{bootstrap}, sec.driverArgs()...)...)
		for _, kind := range kinds[library] {
			f.steady = append(f.steady, newApp(d, library, kind, ""))
		}
		f.idle = append(f.idle, newApp(d, library, idempotent, "-idle"), newApp(d, library, transactional, "-idle"))
		f.halfway = append(f.halfway, newApp(d, library, transactional, "-halfway"))
		f.inDoubt = append(f.inDoubt, newApp(d, library, transactional, "-doubt"))
		stale, successor := newApp(d, library, transactional, "-stale"), newApp(d, library, transactional, "-successor")
		successor.id = stale.id
		f.stale, f.successor = append(f.stale, stale), append(f.successor, successor)
	}
	sec.allow(t, source)
	createTopics(t, source, f.topics()...)
	began := time.Now()
	isNew := f.feed.start(t, source)
	for _, a := range f.steady {
		f.work.Go(func() {
			if a.open(t.Context()); !a.consumes() && a.kind != streams {
				a.run(t.Context(), f.stopping)
			}
		})
	}
	f.mustEach(slices.Concat(f.idle, f.halfway, f.inDoubt, f.stale), "write at the source", func(ctx context.Context, a *app) bool {
		a.open(ctx)
		return a.writeOnce(ctx)
	})
	f.mustEach(f.successor, "initialize", func(ctx context.Context, a *app) bool {
		a.open(ctx)
		return ctx.Err() == nil
	})
	f.mustWork(source, began, isNew)
	awaitCommits(t, source, f.steady)
	return f
}

// awaitCommits waits until each group has offsets. One without any starts at the log end after every rebalance.
func awaitCommits(t *testing.T, at site.Endpoints, apps []*app) {
	adm := kclient.Admin(t, at.Direct())
	for _, a := range apps {
		if a.kind == classic || a.kind == kip848 {
			await.Within(t, waitLimit, a.name+" commits", func() bool {
				offsets, err := adm.FetchOffsets(t.Context(), a.id)
				return err == nil && len(offsets[a.topic]) == partitions
			})
		}
		if a.kind == share {
			await.NoError(t, waitLimit, a.name+" acknowledges", func() error {
				_, err := shareLag(t.Context(), at, a.id)
				return err
			})
		}
	}
}

func (f *fleet) all() []*app {
	return slices.Concat(f.steady, f.idle, f.halfway, f.inDoubt, f.stale, f.successor)
}

func (f *fleet) topics() []string {
	topics := []string{feedTopic}
	for _, a := range f.all() {
		if !a.consumes() {
			topics = append(topics, a.name)
		}
	}
	return topics
}

func createTopics(t *testing.T, at site.Endpoints, topics ...string) {
	createTopicsOf(t, at, partitions, topics)
}

func createTopicsOf(t *testing.T, at site.Endpoints, partitions int32, topics []string) {
	adm := kclient.Admin(t, at.Direct())
	await.NoError(t, waitLimit, "topics are created", func() error {
		results, err := adm.CreateTopics(t.Context(), partitions, brokers, nil, topics...)
		for _, r := range results {
			if !errors.Is(r.Err, kerr.TopicAlreadyExists) {
				err = errors.Join(err, r.Err)
			}
		}
		return err
	})
	await.NoError(t, waitLimit, "topics have leaders", func() error {
		_, err := readTopics(t.Context(), at, topics)
		return err
	})
}

// each runs step for all applications at once, and returns those for which it failed.
func (f *fleet) each(apps []*app, step func(context.Context, *app) bool) []*app {
	ctx, cancel := context.WithTimeout(f.t.Context(), waitLimit)
	defer cancel()
	failed := slices.Clone(apps)
	var steps sync.WaitGroup
	for i, a := range apps {
		steps.Go(func() {
			if step(ctx, a) {
				failed[i] = nil
			}
		})
	}
	steps.Wait()
	return slices.DeleteFunc(failed, func(a *app) bool { return a == nil })
}

func (f *fleet) mustEach(apps []*app, what string, step func(context.Context, *app) bool) {
	f.t.Helper()
	for _, a := range f.each(apps, step) {
		_, lastError := a.state()
		f.t.Errorf("%s did not %s: %s", a.name, what, lastError)
	}
	if f.t.Failed() {
		f.t.FailNow()
	}
}

// awaitWork waits until a steady application has handled new records on all partitions, or has died.
// It returns when that was.
func (f *fleet) awaitWork(ctx context.Context, a *app, at site.Endpoints, since time.Time,
	isNew func(string) bool) (when time.Time, ok bool) {
	for {
		if when, ok = f.worked(ctx, a, at, since, isNew); ok {
			return when, true
		}
		if dead, _ := a.state(); dead || !pause(ctx) {
			return when, false
		}
	}
}

func (f *fleet) worked(ctx context.Context, a *app, at site.Endpoints, since time.Time,
	isNew func(string) bool) (time.Time, bool) {
	switch {
	case a.consumes():
		return a.readAgain(isNew)
	case a.kind != streams:
		return a.wroteAgain(since)
	}
	log, err := readCommitted(ctx, at, feedTopic, a.name)
	if err != nil {
		return time.Time{}, false
	}
	var counted firstTimes
	for _, values := range log[a.name] {
		for _, value := range values {
			if key, count := parseValue(value); count <= len(log[feedTopic][key]) && isNew(log[feedTopic][key][count-1]) {
				counted.note(value, time.Now())
			}
		}
	}
	return counted.latest()
}

func (f *fleet) mustWork(at site.Endpoints, since time.Time, isNew func(string) bool) {
	f.t.Helper()
	f.mustEach(f.steady, "work at "+at.Name, func(ctx context.Context, a *app) bool {
		_, ok := f.awaitWork(ctx, a, at, since, isNew)
		return ok
	})
}

// writeTail has every producer write, and every consumer read, records that a paused mirror does not get.
func (f *fleet) writeTail(source site.Endpoints) {
	f.mustEach(f.idle, "write the tail", func(ctx context.Context, a *app) bool { return a.writeOnce(ctx) })
	for range 2 {
		f.mustWork(source, time.Now(), f.feed.after(int(f.feed.next.Load())))
	}
}

// interrupt brings the halfway and inDoubt producers into their states. loseResponses is called
// just before the commits, which have taken effect at all given sites when interrupt returns.
func (f *fleet) interrupt(loseResponses func(), sites ...site.Endpoints) {
	arrived, commit := make(chan struct{}, len(f.halfway)+len(f.inDoubt)), make(chan struct{})
	waitFor := func(gate chan struct{}) func() {
		return func() {
			arrived <- struct{}{}
			select {
			case <-gate:
			case <-f.t.Context().Done():
			}
		}
	}
	for _, a := range f.halfway {
		f.work.Go(func() { f.special.Store(a, a.transact(f.t.Context(), waitFor(f.moved), nil)) })
	}
	// A commit that had to open a connection first would wait for a response and never be sent.
	f.mustEach(f.inDoubt, "reconnect to its coordinator", func(ctx context.Context, a *app) bool { return a.writeOnce(ctx) })
	var topics []string
	for _, a := range f.inDoubt {
		topics = append(topics, a.name)
		f.work.Go(func() { f.special.Store(a, a.transact(f.t.Context(), nil, waitFor(commit))) })
	}
	await.Within(f.t, waitLimit, "transactions are open", func() bool { return len(arrived) == cap(arrived) })
	f.feed.stop()
	loseResponses()
	close(commit)
	for _, at := range sites {
		await.NoError(f.t, waitLimit, "the commits are at "+at.Name, func() error {
			log, err := readCommitted(f.t.Context(), at, topics...)
			for topic := range log {
				if n := len(log.count(topic)); n < 3*partitions {
					err = fmt.Errorf("%s has %d records", topic, n)
				}
			}
			return err
		})
	}
}

// awaitSpecial waits for the end of a transaction that interrupt began, and returns whether it ended well.
func (f *fleet) awaitSpecial(ctx context.Context, a *app) bool {
	for {
		if ok, ended := f.special.Load(a); ended || !pause(ctx) {
			return ok == true
		}
	}
}
