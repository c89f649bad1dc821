//go:build bench && kafka

package kafka_test

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/process"
)

// busyShare is the number of partitions for each one that gets writes.
const busyShare = 100

// busyProducer writes to every hundredth partition, and waits for all of them before it writes again.
type busyProducer struct {
	r      *recoveryRun
	client *kgo.Client
}

func (r *recoveryRun) busyProducer(s *system) busyProducer {
	return busyProducer{r, loadClient(r.t, s.bootstrap, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerLinger(0),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }), kgo.MetadataMinAge(100*time.Millisecond))}
}

// round reports whether every busy partition has accepted a record.
func (p busyProducer) round(ctx context.Context) bool {
	var records []*kgo.Record
	for i := 0; i < p.r.partitions; i += busyShare {
		records = append(records, &kgo.Record{Topic: p.r.topics[i/topicPartitions], Partition: int32(i % topicPartitions), Value: []byte("v")})
	}
	return p.client.ProduceSync(ctx, records...).FirstErr() == nil
}

// run writes ten rounds a second, and returns once the first ones have been accepted.
func (p busyProducer) run() (stop func()) {
	ctx, cancel := context.WithCancel(p.r.t.Context())
	var work sync.WaitGroup
	warm := make(chan struct{})
	work.Go(func() {
		pace := time.NewTicker(100 * time.Millisecond)
		defer pace.Stop()
		for n := 1; ctx.Err() == nil; n++ {
			p.round(ctx)
			if n == 20 {
				close(warm)
			}
			<-pace.C
		}
	})
	<-warm
	return func() { cancel(); work.Wait() }
}

// busyFailover kills a source under load. It times the failover, and how long a producer that is
// already connected to the standby waits for the busy partitions.
func (r *recoveryRun) busyFailover(flag string) {
	a, b := r.start(1), r.start(1)
	r.topics = a.many(r.partitions, 0)
	b.operate("mirror", "create", "m", "--source", a.bootstrap[0])
	b.waitMirroring("m", r.partitions)
	r.awaitWriteBack(a.folders[0], b.folders[0])
	ctx, cancel := context.WithTimeout(r.t.Context(), process.Timeout)
	defer cancel()
	moved := r.busyProducer(b)
	moved.round(ctx) // it is rejected, and leaves the client with its metadata
	stop := r.busyProducer(a).run()
	stop()
	a.nodes[0].kill()

	name, began := "failover "+flag, time.Now()
	var work sync.WaitGroup
	var written time.Duration
	work.Go(func() {
		for !moved.round(ctx) && ctx.Err() == nil {
			time.Sleep(50 * time.Millisecond) // the application's backoff
		}
		written = time.Since(began)
	})
	complete := b.operate("mirror", "failover", "m", "--yes", flag)
	work.Wait()
	if ctx.Err() != nil {
		r.t.Fatal("the busy partitions accepted no writes")
	}
	r.t.Logf("%s: busy partitions after %.3f s, complete after %.3f s", name, written.Seconds(), complete.Seconds())
	r.results.add(r.build, name+", busy partitions", written.Seconds())
	r.results.add(r.build, name+", complete", complete.Seconds())
}
