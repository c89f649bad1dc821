//go:build bench && kafka

package kafka_test

import (
	"context"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/process"
)

const (
	// busyShare is the default number of partitions for each one that gets writes.
	busyShare = 100
	// busyRounds is how many rounds a producer writes before and after an operation.
	busyRounds = 20
)

// busyProducer writes to every hundredth partition, and waits for all of them before it writes again.
type busyProducer struct {
	r      *recoveryRun
	client *kgo.Client
	stride int // between the busy partitions
	rounds atomic.Int64
	// pause is the longest time between two accepted rounds since it was last reset.
	pause atomic.Int64
}

// Client ids that a former primary does and does not send on to the new one.
const followingClient, stayingClient = "application", "tidemark-bench"

func (r *recoveryRun) busyProducer(s *system, id string) *busyProducer {
	return &busyProducer{r: r, stride: option(r.t, "BUSY_SHARE", busyShare), client: loadClient(r.t, s.bootstrap, kgo.ClientID(id),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerLinger(0),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }), kgo.MetadataMinAge(100*time.Millisecond))}
}

// round reports whether every busy partition has accepted a record.
func (p *busyProducer) round(ctx context.Context) bool {
	var records []*kgo.Record
	for i := 0; i < p.r.partitions; i += p.stride {
		records = append(records, &kgo.Record{Topic: p.r.topics[i/topicPartitions], Partition: int32(i % topicPartitions), Value: []byte("v")})
	}
	return p.client.ProduceSync(ctx, records...).FirstErr() == nil
}

// run writes ten rounds a second until stop is called.
func (p *busyProducer) run() (stop func()) {
	ctx, cancel := context.WithCancel(p.r.t.Context())
	var work sync.WaitGroup
	work.Go(func() {
		pace := time.NewTicker(100 * time.Millisecond)
		defer pace.Stop()
		for last := time.Now(); ctx.Err() == nil; <-pace.C {
			if p.round(ctx) {
				p.pause.Store(max(p.pause.Load(), int64(time.Since(last))))
				p.rounds.Add(1)
				last = time.Now()
			}
		}
	})
	stop = sync.OnceFunc(func() { cancel(); p.client.Close(); work.Wait() })
	p.r.t.Cleanup(stop)
	return stop
}

func (p *busyProducer) awaitRounds(n int64) {
	n += p.rounds.Load()
	await.Within(p.r.t, process.Timeout, "the busy partitions accept writes", func() bool { return p.rounds.Load() >= n })
}

func (r *recoveryRun) record(name string, d time.Duration) {
	r.t.Logf("%s: %.3f s", name, d.Seconds())
	r.results.add(r.build, name, d.Seconds())
}

// busy takes two clusters through a switchover, a failover, a failback and two consistent failovers,
// while a producer writes to the primary. The source is killed before the last one.
func (r *recoveryRun) busy() {
	a, b := r.start(1), r.start(1)
	a.nodes[0].stop()
	a.nodes[0].set("mirror.route.listener=PLAINTEXT", "mirror.route.addresses="+b.bootstrap[0])
	a.nodes[0].start()
	r.topics = a.many(r.partitions)
	b.operate("mirror", "create", "m", "--source", a.bootstrap[0])
	b.waitMirroring("m", r.partitions)
	r.awaitWriteBack(a.folders[0], b.folders[0])

	producer := r.busyProducer(a, followingClient)
	stop := producer.run()
	producer.awaitRounds(busyRounds)
	producer.pause.Store(0)
	complete := b.operate("mirror", "switchover", "m", "--reverse", "--yes")
	producer.awaitRounds(busyRounds)
	r.record("switchover --reverse, pause", time.Duration(producer.pause.Load()))
	r.record("switchover --reverse, complete", complete)
	stop()
	a.waitMirroring("m-back", r.partitions)
	r.awaitWriteBack(a.folders[0], b.folders[0])

	// The old primary stays up, and so the busy partitions diverge.
	r.busyFailover("failover", b, a, "m-back", "--no-consistent", nil)
	r.awaitWriteBack(a.folders[0], b.folders[0])

	r.busyFailback(a, b)
	r.awaitWriteBack(a.folders[0], b.folders[0])

	r.busyFailover("failover --consistent", a, b, "m", "--consistent", nil)

	a.operate("mirror", "failback", "m-back", "--yes")
	a.waitMirroring("m-back", r.partitions)
	r.awaitWriteBack(a.folders[0], b.folders[0])
	r.busyFailover("failover --consistent, source killed", b, a, "m-back", "--consistent", func() {
		b.nodes[0].kill()
		_ = exec.CommandContext(r.t.Context(), os.Getenv("TIDEMARK_BIN"), "mirror", "status", "m-back", "--api", "http://"+a.http[0]).Run() // the operator's first look
	})
}

// busyFailback times a failback while the primary is under load.
func (r *recoveryRun) busyFailback(primary, former *system) {
	producer, reader := r.busyProducer(primary, stayingClient), r.busyProducer(former, stayingClient)
	defer reader.client.Close()
	stop := producer.run()
	producer.awaitRounds(busyRounds)
	ctx, cancel := context.WithTimeout(r.t.Context(), process.Timeout)
	defer cancel()

	began := time.Now()
	var work sync.WaitGroup
	var mirrored time.Duration
	work.Go(func() {
		for !reader.seesRecordsSince(ctx, began) && ctx.Err() == nil {
			time.Sleep(200 * time.Millisecond) // the resolution of the measurement
		}
		mirrored = time.Since(began)
	})
	r.record("failback, command", former.operate("mirror", "failback", "m", "--yes"))
	stop()
	former.waitMirroring("m", r.partitions)
	r.record("failback, until all are mirroring", time.Since(began))
	work.Wait()
	if ctx.Err() != nil {
		r.t.Fatal("the busy partitions were not mirrored")
	}
	r.record("failback, busy partitions", mirrored)
}

// seesRecordsSince reports whether every busy partition has a record from that time or later.
func (p *busyProducer) seesRecordsSince(ctx context.Context, since time.Time) bool {
	req := kmsg.NewPtrListOffsetsRequest()
	for _, topic := range p.r.topics {
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic})
	}
	missing := 0
	for i := 0; i < p.r.partitions; i += p.stride {
		t := &req.Topics[i/topicPartitions]
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: int32(i % topicPartitions), CurrentLeaderEpoch: -1, Timestamp: since.UnixMilli()})
		missing++
	}
	resp, err := req.RequestWith(ctx, p.client.SeedBrokers()[0])
	if err != nil {
		return false
	}
	for _, t := range resp.Topics {
		for _, found := range t.Partitions {
			if found.ErrorCode == 0 && found.Offset >= 0 {
				missing--
			}
		}
	}
	return missing == 0
}

// busyFailover times a failover from a source under load, and how long a producer at the standby waits for the busy partitions.
// If crash is not nil, it ends the source first.
func (r *recoveryRun) busyFailover(name string, source, standby *system, mirror, flag string, crash func()) {
	writer := r.busyProducer(source, stayingClient)
	stopWriter := writer.run()
	defer stopWriter()
	moved := r.busyProducer(standby, stayingClient)
	ctx, cancel := context.WithTimeout(r.t.Context(), process.Timeout)
	defer cancel()
	moved.round(ctx) // it is rejected, and leaves the client with its metadata
	writer.awaitRounds(busyRounds)
	if crash != nil {
		crash()
		stopWriter()
	}

	began := time.Now()
	var work sync.WaitGroup
	var written time.Duration
	work.Go(func() {
		for !moved.round(ctx) && ctx.Err() == nil {
			time.Sleep(50 * time.Millisecond) // the application's backoff
		}
		written = time.Since(began)
	})
	complete := standby.operate("mirror", "failover", mirror, "--yes", flag)
	work.Wait()
	if ctx.Err() != nil {
		r.t.Fatal("the busy partitions accepted no writes")
	}
	r.record(name+", busy partitions", written)
	r.record(name+", complete", complete)
	moved.client.Close()
}
