package tokafka

import (
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
)

const (
	// betweenNodes is long enough that a busy producer always has a write that waits for the followers.
	betweenNodes = 50 * time.Millisecond
	appsAddress  = "127.0.0.1:9101"
)

// onThreeSlowNodes runs a test after a failover of the topic orders, which has three replicas.
// The nodes send their clients to next once that is the primary.
func onThreeSlowNodes(t *testing.T, next string, test func(*pair)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(2 * time.Second) }) // for the data in flight
		p := &pair{t: t, network: &network{listeners: map[string]*listener{}}}
		p.startKafka(kafkaAddress, behindRelay, nil)
		store := newStore(t)
		dial := func(ctx context.Context, to string) (net.Conn, error) { return p.network.dial(ctx, to, betweenNodes) }
		var nodes []*node
		for _, id := range []string{"1", "2", "3"} {
			nodes = append(nodes, startMember(t, p.network, "127.0.0.1:910"+id, 40*time.Millisecond, map[string]string{
				"node.id": id, "mirror.replication.factor": "3", "default.replication.factor": "3",
				"mirror.route.listener": "PLAINTEXT", "mirror.route.addresses": next,
			}, store, dial))
		}
		p.here, p.others = nodes[0], nodes[1:]
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "0")
		p.startMirror("orders")
		p.failOver()
		test(p)
	})
}

func (p *pair) ordersPartition() *meta.PartitionRecord {
	image := p.here.Image()
	topic, _ := image.TopicByName("orders")
	rec, _ := image.Partition(topic.ID, 0)
	return rec
}

func (p *pair) allNodes() []*node { return append([]*node{p.here}, p.others...) }

// busyProducer writes rising numbers to orders, with franz-go's default timing.
type busyProducer struct {
	t      *testing.T
	client *kgo.Client
	stop   func()
	sent   atomic.Int64

	mu           sync.Mutex
	acknowledged []string
	lastAt       time.Time
	longestPause time.Duration
	conns        []net.Conn
}

func (p *pair) startBusyProducer(opts ...kgo.Opt) *busyProducer {
	b := &busyProducer{t: p.t, acknowledged: []string{"0"}, lastAt: time.Now()}
	// franz-go keeps asking its bootstrap address, and drops its connections to the new primary at each response of the former
	// one. That is a known defect, so the address follows once the producer has found the new primary by itself.
	var hasMoved atomic.Bool
	dial := func(ctx context.Context, _, to string) (net.Conn, error) {
		if to == kafkaAddress || to == standbyAddress {
			hadMoved := hasMoved.Swap(true)
			if !hadMoved {
				_ = b.client.UpdateSeedBrokers(to) // the address is valid
			}
		}
		c, err := p.network.dial(ctx, to, time.Millisecond)
		if err == nil {
			b.locked(func() { b.conns = append(b.conns, c) })
		}
		return c, err
	}
	var err error
	b.client, err = kgo.NewClient(append(opts, kgo.SeedBrokers(appsAddress), kgo.Dialer(dial))...)
	check(p.t, err)
	ctx, cancel := context.WithCancel(p.t.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		for ticks := time.Tick(40 * time.Millisecond); ctx.Err() == nil; <-ticks {
			record := &kgo.Record{Topic: "orders", Value: strconv.AppendInt(nil, b.sent.Add(1), 10)}
			b.client.Produce(context.Background(), record, b.noteOutcome)
		}
	})
	b.stop = func() {
		cancel()
		writing.Wait()
	}
	p.t.Cleanup(b.client.Close)
	p.t.Cleanup(b.stop)
	b.awaitProgress()
	return b
}

func (b *busyProducer) locked(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

func (b *busyProducer) noteOutcome(r *kgo.Record, err error) {
	if err != nil {
		return // awaitProgress then times out
	}
	b.locked(func() {
		b.acknowledged = append(b.acknowledged, string(r.Value))
		b.longestPause = max(b.longestPause, time.Since(b.lastAt))
		b.lastAt = time.Now()
	})
}

func (b *busyProducer) values() (values []string) {
	b.locked(func() { values = slices.Clone(b.acknowledged) })
	return values
}

func (b *busyProducer) awaitProgress() {
	b.t.Helper()
	goal := int(b.sent.Load()) + 20
	await(b.t, "all records are acknowledged", func() bool { return len(b.values()) > goal })
}

// disconnect closes the producer's connections, as a load balancer does.
func (b *busyProducer) disconnect() {
	b.locked(func() {
		for _, c := range b.conns {
			_ = c.Close()
		}
	})
}

// wantEachOnceAt requires the producer to continue, and a node's log to be exactly what was acknowledged.
func (b *busyProducer) wantEachOnceAt(n *node) {
	b.t.Helper()
	b.awaitProgress()
	b.stop()
	check(b.t, b.client.Flush(b.t.Context()))
	b.wantLog(n)
}

func (b *busyProducer) wantLog(n *node) {
	b.t.Helper()
	if got, want := n.records("orders"), b.values(); !slices.Equal(got, want) {
		b.t.Errorf("the log has %d records for %d acknowledged ones, or another order", len(got), len(want))
	}
}

func (p *pair) awaitFence() {
	p.t.Helper()
	await(p.t, "orders is fenced", func() bool { return p.ordersPartition().Fence != nil })
}

// A producer without idempotence doubles any write whose outcome is left open, so these tests use one where they can.
func TestAReturnLeavesNoWriteOpen(t *testing.T) {
	t.Parallel()
	t.Run("cutover", func(t *testing.T) {
		onThreeSlowNodes(t, kafkaAddress, func(p *pair) {
			producer := p.startBusyProducer(kgo.DisableIdempotentWrite())
			p.startReturn(status.ReturnRequest{MoveClients: true})
			p.awaitEnd(meta.ReturnDone, "")
			producer.wantEachOnceAt(p.kafka)
			if producer.longestPause > 10*time.Second {
				p.t.Errorf("the producer stood still for %s", producer.longestPause)
			}
		})
	})
	t.Run("the balancer closes the connections", func(t *testing.T) {
		onThreeSlowNodes(t, kafkaAddress, func(p *pair) {
			producer := p.startBusyProducer(kgo.DisableIdempotentWrite())
			p.startReturn(status.ReturnRequest{MoveClients: true})
			await(p.t, "the hook is due", func() bool { return p.operation().Committed() })
			producer.disconnect()
			p.awaitEnd(meta.ReturnDone, "")
			producer.wantEachOnceAt(p.kafka)
		})
	})
	t.Run("an acknowledgement is lost at the fence", func(t *testing.T) {
		onThreeSlowNodes(t, kafkaAddress, func(p *pair) {
			producer := p.startBusyProducer()
			p.startReturn(status.ReturnRequest{MoveClients: true})
			p.awaitFence()
			producer.disconnect()
			p.awaitEnd(meta.ReturnDone, "")
			producer.wantEachOnceAt(p.kafka)
		})
	})
	t.Run("abort", func(t *testing.T) {
		onThreeSlowNodes(t, kafkaAddress, func(p *pair) {
			producer := p.startBusyProducer(kgo.DisableIdempotentWrite())
			p.startReturn(status.ReturnRequest{MoveClients: true})
			p.awaitFence()
			check(p.t, p.abortReturn(false))
			p.awaitEnd(meta.ReturnAborted, "")
			producer.wantEachOnceAt(p.here)
		})
	})
}

func TestASwitchoverLeavesNoWriteOpen(t *testing.T) {
	t.Parallel()
	for name, canceled := range map[string]bool{"completed": false, "canceled": true} {
		t.Run(name, func(t *testing.T) {
			onThreeSlowNodes(t, standbyAddress, func(p *pair) {
				next := startNode(p.t, p.network, standbyAddress, 40*time.Millisecond, nil)
				ctx, cancel := context.WithCancel(p.t.Context())
				defer cancel()
				check(p.t, next.Mirrors().Create(ctx, mirrorconfig.Spec{Name: "next", Bootstrap: []string{appsAddress}}))
				check(p.t, next.Mirrors().Start(ctx, "next"))
				producer := p.startBusyProducer(kgo.DisableIdempotentWrite())
				await(p.t, "orders is mirrored", func() bool {
					_, end := next.bounds("orders")
					return end > 1
				})
				ended := make(chan error)
				go func() {
					_, err := next.Mirrors().Switchover(ctx, "next", status.SwitchoverRequest{})
					ended <- err
				}()
				p.awaitFence()
				primary := next
				if canceled {
					cancel()
					primary = p.here
				}
				if err := <-ended; (err != nil) != canceled {
					p.t.Fatalf("the switchover ended with %v", err)
				}
				producer.wantEachOnceAt(primary)
			})
		})
	}
}

// As in Kafka, a new leader of the same cluster recognizes an idempotent producer's retry.
func TestAPlannedElectionDoublesNoWrite(t *testing.T) {
	onThreeSlowNodes(t, kafkaAddress, func(p *pair) {
		producer := p.startBusyProducer()
		preferred := p.ordersPartition().Leader
		leader := p.allNodes()[preferred-1]
		leader.stop()
		producer.awaitProgress()
		leader.start()
		await(p.t, "the replica is in sync", func() bool { return p.ordersPartition().InISR(preferred) })
		_, err := p.here.admin.ElectLeaders(p.t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{"orders": {0: {}}})
		check(p.t, err)
		await(p.t, "it leads again", func() bool { return p.ordersPartition().Leader == preferred })
		producer.wantEachOnceAt(p.here)
	})
}

func TestTheStopForAConversionLeavesNoWriteOpen(t *testing.T) {
	onThreeSlowNodes(t, kafkaAddress, func(p *pair) {
		producer := p.startBusyProducer(kgo.DisableIdempotentWrite())
		for _, n := range p.allNodes() {
			check(p.t, n.Quiesce(p.t.Context()))
		}
		for _, n := range p.allNodes() {
			n.stop()
		}
		for _, n := range p.allNodes() {
			n.start()
		}
		producer.wantEachOnceAt(p.here)
	})
}
