package mirror

import (
	"context"
	"time"

	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/broker/mirror/peer"
	"tidemark/internal/broker/mirror/route"
	"tidemark/internal/clock"
	"tidemark/internal/core/verdict"
)

// The operations that test a node's routing, without and with the need for a hook.
const (
	opRouteCheck = "route-check"
	opHookCheck  = "route-check-hook"
)

// routeChecker gathers the routing item of a mirror's check from all nodes.
type routeChecker struct {
	routes *route.Service
	peers  *peer.Router
}

func registerRouteChecks(env *host.Env, peers *peer.Router, routes *route.Service) {
	for _, op := range []string{opRouteCheck, opHookCheck} {
		peers.Handle(op, func(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
			return []peer.Outcome{{Evidence: &peer.NodeEvidence{Notes: routes.CheckNode(ctx, env.Config, p.Mirror, op == opHookCheck)}}}, nil
		})
	}
}

// notes returns nothing on a node that has no route settings.
func (c routeChecker) notes(ctx context.Context, link *host.Link) []verdict.Note {
	if !c.routes.IsConfigured() {
		return nil
	}
	brokers := 0
	if client, err := link.Source(); err == nil {
		brief, cancel := clock.WithTimeout(ctx, time.Second)
		defer cancel()
		if md, err := client.Metadata(brief, []string{}); err == nil { // the check reports an unreachable source elsewhere
			brokers = len(md.Brokers)
		}
	}
	notes, op := c.routes.CheckMirror(ctx, link.Record(), brokers), opRouteCheck
	if c.routes.Enabled() {
		op = opHookCheck
	}
	list, err := c.peers.Everywhere(ctx, op, peer.Request{Mirror: link.Name}, peer.QueryTimeout)
	for _, o := range list {
		if o.Evidence != nil {
			notes = append(notes, o.Evidence.Notes...)
		}
	}
	if err != nil {
		notes = append(notes, verdict.Note{Area: verdict.Routing, Level: verdict.Warn, Fix: "tidemark cluster status", Detail: "not checked on every node: " + verdict.Brief(err.Error())})
	}
	return route.Summarize(notes)
}
