//go:build kafka

package sweep

import (
	"context"
	"errors"
	"log/slog"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/guest"
	"tidemark/internal/protocol/source"
	"tidemark/test/fixture/must"
)

// ways says which attempts of a return have a guest. The second one follows an abort.
type ways struct{ first, second bool }

// of returns a mode's preparation for these ways.
func (w ways) of(prepare func(*run) operation) func(*run) operation {
	return func(r *run) operation {
		r.ways, r.hasGuest = w, w.first
		r.in.locked(func() { r.in.hasGuest = w.first })
		r.startGuest()
		return prepare(r)
	}
}

// guestRefusals adds the requests with which the standby gives Kafka its partitions back.
var guestRefusals = map[kmsg.Key]*kerr.Error{
	kmsg.AlterPartitionAssignments: kerr.ClusterAuthorizationFailed, kmsg.ElectLeaders: kerr.ClusterAuthorizationFailed,
	kmsg.UnregisterBroker: kerr.ClusterAuthorizationFailed,
}

// guestModes has as many returns as modes has. The guest's own requests do not pass the relay, and fail in TestGuestKills.
func guestModes() []mode {
	onlyGuest, toClient, toGuest := ways{true, true}, ways{first: true}, ways{second: true}
	const cutover = meta.ReturnRestoring
	all := []mode{
		{name: "continue", prepare: onlyGuest.of(prepareContinue(true)), changes: continued},
		{name: "transactions", prepare: onlyGuest.of(prepareMerged),
			changes: continued.with(state{"t": "log: 1=b 2=c 4=d 6=d 8=d 10=d 12=d 14=d"})},
		{name: "truncate", twoTopics: true, prepare: onlyGuest.of(prepareRebuild), changes: rebuilt},
		{name: "rewrite", prepare: onlyGuest.of(prepareRewrite), changes: rebuilt.with(state{
			"t settings": "cleanup.policy=compact retention.ms=86400000",
		})},
		{name: "carry", prepare: onlyGuest.of(prepareCarry), changes: continued.with(carried)},
		{name: "abort-cutover", prepare: onlyGuest.of(prepareRebuild), changes: rebuilt, holdAt: cutover},
		{name: "abort-takeover", prepare: onlyGuest.of(prepareRebuild), changes: rebuilt, holdAt: meta.ReturnCopying},
		{name: "abort-carry", prepare: onlyGuest.of(prepareCarry), changes: continued.with(carried), holdAt: cutover},
		{name: "then-client", prepare: toClient.of(prepareRebuild), changes: rebuilt, holdAt: cutover},
		{name: "after-client", prepare: toGuest.of(prepareContinue(true)), changes: continued, holdAt: cutover},
		{name: "after-rebuild", prepare: toGuest.of(prepareRebuild), changes: rebuilt, recreates: true, holdAt: cutover},
		{name: "create", prepare: onlyGuest.of(prepareCreate), changes: continued.with(state{"t settings": originalSettings}),
			recreates: true},
	}
	for i := range all {
		m := &all[i]
		m.name, m.keepsCopy, m.alone, m.leastSteps = "guest-"+m.name, true, true, 10
		if m.holdAt != "" {
			m.leastSteps = 3
		}
	}
	return all
}

// prepareRewrite gives a compacted topic a tail.
func prepareRewrite(r *run) operation {
	r.makeCompacted()
	r.await("the standby's topic is compacted", func() error {
		configs, err := r.node.Admin(r.t).DescribeTopicConfigs(r.ctx, r.topic)
		for _, topic := range configs {
			for _, c := range topic.Configs {
				if c.Key == "cleanup.policy" && c.MaybeValue() == "compact" {
					return nil
				}
			}
		}
		return errors.Join(err, errors.New("it is not"))
	})
	return prepareRebuild(r)
}

// inWay adapts a request to the attempt that is due.
func (r *run) inWay(q status.ReturnRequest) status.ReturnRequest {
	if r.hasGuest {
		q.Guest, q.Append, q.Rebuild, q.Renumber = true, nil, nil, nil
	}
	return q
}

// startGuest runs a guest for the present node, until stopGuest is called. It joins Kafka only while a return wants it.
func (r *run) startGuest() {
	log, node := slog.New(slog.DiscardHandler), r.node
	site, err := guest.ReadSite(r.brokerFile, "", log)
	must.NoError(r.t, err)
	config, err := new(source.ClientFile).Config([]string{node.Addr})
	must.NoError(r.t, err)
	records := source.Open(config, source.Options{Logger: log})
	orders := func(ctx context.Context, report takeover.Report) (takeover.Orders, error) {
		var isDead bool
		r.in.locked(func() { isDead = r.in.dead })
		if isDead {
			return takeover.Orders{}, errors.New("the node has crashed")
		}
		return node.Mirrors().Returns().GuestOrders(ctx, mirror, report)
	}
	g, err := guest.Open(r.ctx, site, guest.Standby{Orders: orders, Records: records}, log)
	must.NoError(r.t, err)
	ctx, cancel := context.WithCancel(r.ctx)
	var running sync.WaitGroup
	running.Go(func() { g.Run(ctx) })
	r.endGuest = func() {
		cancel()
		running.Wait()
		g.Close()
		records.Close()
	}
}

func (r *run) stopGuest() {
	if r.endGuest != nil {
		r.endGuest()
		r.endGuest = nil
	}
}
