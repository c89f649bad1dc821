// Package guest is the temporary broker of a return. It leads partitions of a running Kafka, and serves the standby's logs
// to their replicas. It keeps no state. Package takeover decides its steps.
package guest

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/kraft"
	kafkanet "tidemark/internal/protocol/net"
	"tidemark/internal/protocol/source"
)

// MemoryLimit is the size that the process should keep to. The records in memory take less than half of it.
const MemoryLimit = 400 << 20

const (
	ordersInterval = 100 * time.Millisecond
	// ordersPerPartition lengthens that interval, because each report has every partition.
	ordersPerPartition = 50 * time.Microsecond
	// ordersTimeout passes over a node that has frozen.
	ordersTimeout = 10 * time.Second
	// ordersLife is how long a guest stays without orders. The standby cannot fence it, which an abort may need.
	ordersLife   = time.Minute
	retryPause   = 500 * time.Millisecond
	leaveTimeout = 10 * time.Second
)

// Standby is how the guest reaches the cluster that is the primary.
type Standby struct {
	// Orders posts a report.
	Orders func(context.Context, takeover.Report) (takeover.Orders, error)
	// Records connects to its Kafka listener.
	Records *source.Client
}

// Guest listens from Open until Close.
type Guest struct {
	// Unserved names the listeners of Kafka's clients that it does not have, each with the cause.
	Unserved []string

	site      *Site
	standby   Standby
	kafka     source.Writer
	clusterID string
	// endpoints begins with the site's own.
	endpoints []*endpoint
	server    *kafkanet.Server
	table     *table
	access    *access
	producers *producers
	// standbyRights only asks what the guest may do at the standby.
	standbyRights source.Writer
	// raising is held while the spare broker is registered.
	raising sync.Mutex

	mu sync.Mutex
	// troubles has the last error of each task; guarded by mu.
	troubles map[string]error
}

// Open starts to listen, and checks that the guest could do its work. It changes nothing at Kafka.
func Open(ctx context.Context, site *Site, standby Standby, log *slog.Logger) (*Guest, error) {
	g := &Guest{site: site, standby: standby, table: newTable(), troubles: map[string]error{}}
	g.kafka = source.NewWriter(source.Open(site.brokers, source.Options{Logger: log}), nil)
	g.standbyRights = source.NewWriter(standby.Records, nil)
	if err := g.askKafka(ctx); err != nil {
		g.kafka.Close()
		return nil, err
	}
	site = g.site
	g.table.checkpointTime = site.checkpointTime
	g.access = &access{site: site, kafka: g.kafka, files: map[source.Broker]brokerFile{}}
	g.producers = newProducers(g)
	g.server = kafkanet.NewServer(kafkanet.Options{Handler: &handler{guest: g}, Logger: log, MemoryBytes: 128 << 20,
		MaxFrameBytes: 16 << 20})
	err := g.listen(ctx, &site.endpoint)
	if err == nil {
		err = g.checkConnections(ctx)
	}
	if err == nil {
		err = g.serveClients(ctx)
	}
	if err != nil {
		g.Close()
		return nil, err
	}
	return g, nil
}

// ClusterID returns that of the guest's Kafka.
func (g *Guest) ClusterID() string { return g.clusterID }

// Close stops listening.
func (g *Guest) Close() {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	_ = g.server.Shutdown(ended) // nothing needs a response any more
	g.kafka.Close()
}

// Run follows the standby's orders until the context ends, and then unregisters.
func (g *Guest) Run(ctx context.Context) {
	member := &membership{guest: g, controller: kraft.NewController(g.site.controllers)}
	steps := &stepper{guest: g, controller: kraft.NewController(g.site.controllers)}
	var work sync.WaitGroup
	feed := &feeder{guest: g, work: &work, isStarted: map[types.BrokerID]bool{}}
	g.repeat(ctx, &work, "orders", g.table.toReport, g.exchangeOrders)
	g.repeat(ctx, &work, "registration", g.table.toRegister, member.renew)
	g.repeat(ctx, &work, "steps", g.table.toStep, steps.round)
	g.repeat(ctx, &work, "leaders", g.table.toLocate, feed.locate)
	g.repeat(ctx, &work, "producers", g.producers.toSettle, g.producers.settle)
	g.repeat(ctx, &work, "rehearsal", g.table.toRehearse, g.rehearse)
	g.repeat(ctx, &work, "access", nil, func(ctx context.Context) (time.Duration, error) { return accessInterval, g.access.refresh(ctx) })
	work.Wait()
	leaving, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()
	if member.leave(leaving) == nil { // the standby takes both steps too
		_ = member.releaseOthers(leaving)
	}
	member.controller.Close()
	steps.controller.Close()
	g.producers.controller.Close()
}

// repeat runs a task again after the pause that it returns, or once it is woken.
func (g *Guest) repeat(ctx context.Context, work *sync.WaitGroup, name string, wake signal,
	task func(context.Context) (time.Duration, error)) {
	work.Go(func() {
		for ctx.Err() == nil {
			pause, err := task(ctx)
			g.mu.Lock()
			g.troubles[name] = err
			g.mu.Unlock()
			if err != nil {
				_ = clock.Sleep(ctx, retryPause)
			} else {
				_, _ = clock.Wait(ctx, pause, wake)
			}
		}
	})
}

// Trouble returns what keeps the guest from its work, or nil.
func (g *Guest) Trouble() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(g.troubles)) {
		if g.troubles[name] != nil {
			return g.troubles[name]
		}
	}
	return nil
}

func (g *Guest) exchangeOrders(ctx context.Context) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, ordersTimeout)
	defer cancel()
	report, partitions := g.table.report()
	if trouble := g.Trouble(); trouble != nil {
		report.Waiting = trouble.Error()
	}
	orders, err := g.standby.Orders(ctx, report)
	if err != nil {
		g.table.expireOrders(time.Now())
		return 0, fmt.Errorf("the guest cannot get its orders: %w", err)
	}
	if !orders.Leave && orders.ClusterID != g.clusterID {
		return 0, fmt.Errorf("the guest's broker belongs to cluster %s, and the return is to %s", g.clusterID, orders.ClusterID)
	}
	g.table.takeOrders(report, orders)
	return ordersInterval + time.Duration(partitions)*ordersPerPartition, nil
}

// signal wakes one goroutine, now or at its next wait.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// firstRejection returns one of the errors of single partitions, apart from those with the given codes.
func firstRejection(rejected map[types.TopicPartition]error, harmless ...errcode.Code) error {
	for _, err := range rejected {
		if !slices.Contains(harmless, source.CodeOf(err)) {
			return err
		}
	}
	return nil
}
