//go:build limits && kafka

package limits

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// quietApp writes a record to each of three partitions and commits an offset, ten times a second.
type quietApp struct {
	*trio
	topic string
	stop  func()

	mu           sync.Mutex
	acknowledged []string
	rounds       int
	longest      time.Duration
	failure      error
}

// roundFunc writes a round's records and commits an offset.
type roundFunc func(context.Context, []*kgo.Record) error

// startQuietApp uses an idempotent producer, and commits without joining a group.
func (c *trio) startQuietApp(topic string) *quietApp {
	cl := c.client()
	return c.startApp(topic, cl, func(ctx context.Context, records []*kgo.Record) error {
		if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return err
		}
		offsets := kadm.OffsetsFromRecords(*records[0])
		retry(ctx, func() error { return kadm.NewClient(cl).CommitAllOffsets(ctx, topic, offsets) })
		return nil
	})
}

// startTransactionalApp writes each round as a transaction, which a group member then reads and commits.
func (c *trio) startTransactionalApp(topic string) *quietApp {
	producer := c.client(kgo.TransactionalID(topic), kgo.TransactionTimeout(time.Minute),
		kgo.RequestRetries(math.MaxInt32), kgo.RetryTimeout(time.Minute), kgo.RetryBackoffFn(javaBackoff))
	member := c.client(kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(500*time.Millisecond), kgo.RetryBackoffFn(javaBackoff))
	return c.startApp(topic, producer, func(ctx context.Context, records []*kgo.Record) error {
		if err := transact(ctx, producer, records); err != nil {
			return err
		}
		for unread := kclient.Values(records); len(unread) > 0 && ctx.Err() == nil; {
			read := kclient.Values(member.PollFetches(ctx).Records())
			unread = slices.DeleteFunc(unread, func(value string) bool { return slices.Contains(read, value) })
		}
		retry(ctx, func() error { return member.CommitUncommittedOffsets(ctx) })
		return nil
	})
}

// javaBackoff has the bounds of Java's clients.
func javaBackoff(tries int) time.Duration {
	return min(time.Duration(tries)*100*time.Millisecond, time.Second)
}

func transact(ctx context.Context, producer *kgo.Client, records []*kgo.Record) error {
	if err := producer.BeginTransaction(); err != nil {
		return err
	}
	if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	return producer.EndTransaction(ctx, kgo.TryCommit)
}

func retry(ctx context.Context, request func() error) {
	for pace := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-pace {
		if request() == nil {
			return
		}
	}
}

func (c *trio) startApp(topic string, producer *kgo.Client, work roundFunc) *quietApp {
	a := &quietApp{trio: c, topic: topic}
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for pace := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-pace {
			a.round(ctx, work)
		}
	})
	a.stop = func() {
		cancel()
		producer.Close()
		running.Wait()
	}
	c.t.Cleanup(a.stop)
	a.longestRound()
	return a
}

func (a *quietApp) round(ctx context.Context, work roundFunc) {
	began := time.Now()
	var records []*kgo.Record
	for p := range int32(3) {
		records = append(records, &kgo.Record{Topic: a.topic, Partition: p, Value: fmt.Append(nil, p, began.UnixNano())})
	}
	err := work(ctx, records)
	a.mu.Lock()
	defer a.mu.Unlock()
	if err != nil {
		a.failure = cmp.Or(a.failure, err)
		return
	}
	a.acknowledged = append(a.acknowledged, kclient.Values(records)...)
	a.rounds++
	a.longest = max(a.longest, time.Since(began))
}

// longestRound waits for a new round, and returns the longest since the last call.
func (a *quietApp) longestRound() (longest time.Duration) {
	a.t.Helper()
	a.mu.Lock()
	a.rounds = 0
	a.mu.Unlock()
	a.await("the quiet application works", func() error {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.rounds < 2 || a.failure != nil {
			return errors.Join(errors.New("it stands still"), a.failure)
		}
		longest = a.longest.Round(time.Millisecond)
		a.longest = 0
		return nil
	})
	return longest
}

// finish requires a new consumer to get each acknowledged record once.
func (a *quietApp) finish() {
	a.t.Helper()
	a.stop()
	ctx, cancel := context.WithTimeout(a.t.Context(), time.Minute)
	defer cancel()
	records, err := kclient.Read(ctx, a.bootstrap(), kclient.Written, []string{a.topic}, a.opts...)
	must.NoError(a.t, err)
	copies := map[string]int{}
	for _, value := range kclient.Values(records) {
		copies[value]++
	}
	for _, value := range a.acknowledged {
		if copies[value] != 1 {
			a.t.Fatalf("the acknowledged record %q is there %d times", value, copies[value])
		}
	}
}

// apps are applications that meet the same fault.
type apps []*quietApp

// startApps starts a quiet application on a topic, and a transactional one on a new topic.
func (c *trio) startApps(topic string) apps {
	c.createTopic("transactions")
	all := apps{c.startQuietApp(topic), c.startTransactionalApp("transactions")}
	all.longestRound()
	return all
}

func (all apps) longestRound() (longest time.Duration) {
	for _, a := range all {
		took := a.longestRound()
		a.t.Logf("the longest round on topic %s: %v", a.topic, took)
		longest = max(longest, took)
	}
	return longest
}

func (all apps) finish() {
	for _, a := range all {
		a.finish()
	}
}
