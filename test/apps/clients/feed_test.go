//go:build kafka

package clients

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/site"
)

// feed writes the consumers' input straight to whichever cluster is the primary.
type feed struct {
	next atomic.Int64
	stop func()
}

// start begins with a burst, so that the log soon passes the position of a consumer that read a lost
// tail: one that does not notice the truncation then skips. It returns a test for the new records.
func (f *feed) start(t *testing.T, at site.Endpoints) (isNew func(value string) bool) {
	cl, err := kclient.Open(at.Direct(), kgo.DefaultProduceTopic(feedTopic), kclient.Partitioned())
	must.NoError(t, err)
	first := int(f.next.Load())
	write := func(n int) {
		records := make([]*kgo.Record, n)
		for i := range records {
			number := f.next.Add(1) - 1
			p := int32(number % partitions)
			records[i] = &kgo.Record{Partition: p, Key: fmt.Append(nil, p), Value: fmt.Append(nil, p, ".", number)}
		}
		ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
		defer cancel()
		if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil && t.Context().Err() == nil {
			t.Errorf("writing the feed at %s: %v", at.Name, err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		for write(50 * partitions); pause(ctx); {
			write(1)
		}
	})
	f.stop = sync.OnceFunc(func() {
		cancel()
		context.AfterFunc(t.Context(), cl.Close)
		writing.Wait()
	})
	t.Cleanup(f.stop)
	return f.after(first)
}

// after returns a test for the records from a number on.
func (f *feed) after(first int) func(value string) bool {
	return func(value string) bool {
		_, number := parseValue(value)
		return number >= first
	}
}
