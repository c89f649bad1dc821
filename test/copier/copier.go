// Package copier is an exactly-once application for tests, built on franz-go.
package copier

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Copier writes one output record for each input record, with the input's position as its key.
// It commits its offsets in the transaction and begins the next one at once.
type Copier struct {
	Group, Input, Output string
	// PerTransaction bounds the records of a transaction; ValueBytes is the size of each output.
	PerTransaction, ValueBytes int
	// KeepValues gives each output the value of its input instead.
	KeepValues bool
}

// Key is the key of an input record's output.
func Key(input *kgo.Record) string { return fmt.Sprint(input.Partition, "/", input.Offset) }

// Start runs the copier until stop is called or the test ends. A transaction in progress is left open.
func (c Copier) Start(t testing.TB, seeds []string, opts ...kgo.Opt) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	opts = append([]kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.WithContext(ctx), kgo.TransactionalID(c.Group), kgo.ConsumerGroup(c.Group), kgo.InstanceID(c.Group),
		kgo.ConsumeTopics(c.Input), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100 * time.Millisecond),
		kgo.MetadataMinAge(100 * time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()),
	}, opts...)
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			session, err := kgo.NewGroupTransactSession(opts...)
			if err != nil {
				t.Errorf("copier: %v", err)
				return
			}
			for err == nil {
				err = c.transact(ctx, session)
			}
			if ctx.Err() == nil {
				t.Logf("the copier restarts: %v", err)
			}
			session.Close()
		}
	}()
	stop = sync.OnceFunc(func() { cancel(); <-done })
	t.Cleanup(stop)
	return stop
}

func (c Copier) transact(ctx context.Context, session *kgo.GroupTransactSession) error {
	var output []*kgo.Record
	for _, r := range session.PollRecords(ctx, c.PerTransaction).Records() {
		value := make([]byte, c.ValueBytes)
		if c.KeepValues {
			value = r.Value
		}
		output = append(output, &kgo.Record{Topic: c.Output, Key: []byte(Key(r)), Value: value})
	}
	if len(output) == 0 {
		return ctx.Err()
	}
	if err := session.Begin(); err != nil {
		return err
	}
	produced := make(chan error, len(output))
	for _, r := range output {
		session.Produce(ctx, r, func(_ *kgo.Record, err error) { produced <- err })
	}
	if err := session.Client().Flush(ctx); err != nil { // unlike ProduceSync, returns when the broker is gone
		return err
	}
	for range output {
		if err := <-produced; err != nil {
			return err
		}
	}
	_, err := session.End(ctx, kgo.TryCommit)
	return err
}
