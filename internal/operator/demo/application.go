package demo

import (
	"context"
	"fmt"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const trafficEvery = 200 * time.Millisecond

// application is one client that writes orders and reads them in a group. All its connections lead
// to the present target, as if through a load balancer.
type application struct {
	client *kgo.Client
	cancel context.CancelFunc
	work   sync.WaitGroup
	say    func(format string, args ...any)
	// movedAt is when the target changed, in Unix milliseconds, until a later record has been read.
	movedAt atomic.Int64

	mu     sync.Mutex // guards the following
	target string
	conns  map[net.Conn]bool
}

func startApplication(ctx context.Context, target string, say func(string, ...any)) (a *application, err error) {
	a = &application{target: target, conns: map[net.Conn]bool{}, say: say}
	ctx, a.cancel = context.WithCancel(ctx)
	a.client, err = connect(target, kgo.ClientID("shop"), kgo.Dialer(a.dial), kgo.WithContext(ctx), kgo.WithHooks(a),
		kgo.ConsumerGroup(groupName), kgo.ConsumeTopics(groupTopic), kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(time.Second), kgo.AutoCommitInterval(time.Second))
	if err != nil {
		a.cancel()
		return nil, err
	}
	a.work.Go(func() { a.produce(ctx) })
	a.work.Go(func() { a.consume(ctx) })
	return a, nil
}

func (a *application) stop() {
	a.cancel()
	a.client.Close()
	a.work.Wait()
}

func (a *application) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	conn, err := new(net.Dialer).DialContext(ctx, network, a.target)
	if err == nil {
		a.conns[conn] = true
	}
	return conn, err
}

// OnBrokerDisconnect implements kgo.HookBrokerDisconnect.
func (a *application) OnBrokerDisconnect(_ kgo.BrokerMetadata, conn net.Conn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.conns, conn)
}

// moveTo changes the target and cuts the connections to the old one.
func (a *application) moveTo(target string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.target = target
	for conn := range a.conns {
		_ = conn.Close() // the client may have closed it already
	}
	a.movedAt.Store(time.Now().UnixMilli())
}

func (a *application) produce(ctx context.Context) {
	tick := time.NewTicker(trafficEvery)
	defer tick.Stop()
	for round := 0; ; round++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		records := make([]*kgo.Record, 30+int(20*math.Sin(float64(round)/40)))
		for i := range records {
			records[i] = &kgo.Record{Topic: groupTopic, Partition: int32(i % codecPartitions),
				Key: fmt.Appendf(nil, "order-%d-%d", round, i), Value: fmt.Appendf(nil, `{"item":%d,"quantity":%d}`, round%priceKeys, 1+i%5)}
		}
		if err := a.client.ProduceSync(ctx, records...).FirstErr(); err != nil && ctx.Err() == nil {
			a.say("The application could not write: %v", err)
		}
	}
}

func (a *application) consume(ctx context.Context) {
	for ctx.Err() == nil {
		for r := range a.client.PollFetches(ctx).RecordsAll() {
			if at := a.movedAt.Load(); at > 0 && r.Timestamp.UnixMilli() > at && a.movedAt.CompareAndSwap(at, 0) {
				a.say("Failed over: the same client writes and reads on the standby, %s after it was moved. Press Enter to prepare the way back.",
					time.Since(time.UnixMilli(at)).Round(100*time.Millisecond))
			}
		}
	}
}
