package readiness

import (
	"fmt"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/health"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/report/inspect"
	"tidemark/internal/mirror/role/route"
)

// healthNotes reports the node's health, and the certificates on both ends of its connections to the source.
func (c *Collector) healthNotes() []verdict.Note {
	link, now := c.link, clock.Now(c.link.Ctx)
	notes := append(link.NodeHealth.Notes(now), c.monitor.Uploads.notes(now)...)
	client, ok := link.Client.(inspect.Client)
	if !ok || client.Config().TLS == nil || link.Record().Want == meta.WantStopped {
		return notes
	}
	toSource := health.Interface{Name: "source", Stores: client.Config().TLS,
		Fix: "renew it at the source's brokers, or in the stores of the mirror's --source-config"}
	if toSource.Stores.VerifiesHosts() {
		notes = append(notes, c.advertisedNames()...)
	}
	return append(notes, toSource.Notes(link.Node.NodeID(), now)...)
}

// advertisedNames fails if clients that verify host names could use none of this node's TLS listeners.
func (c *Collector) advertisedNames() []verdict.Note {
	link := c.link
	me, registered := link.Node.Image().Broker(link.Node.NodeID())
	if !registered {
		return nil
	}
	var hosts []string
	for _, e := range me.Record.Endpoints {
		if link.NodeHealth.Covers(e.Listener, e.Host) {
			return nil
		}
		if link.Config.HasTLS(e.Listener) {
			hosts = append(hosts, e.Host)
		}
	}
	if len(hosts) == 0 {
		return nil
	}
	return []verdict.Note{{Area: verdict.Certificates, Level: verdict.Fail, ID: "advertised-name",
		Detail: fmt.Sprintf("node %d advertises %s, for which its certificate is not valid", me.ID, phrase.Names(hosts)),
		Fix:    "add that name to the certificate, or correct advertised.listeners"}}
}

// withRoutingSummary merges the nodes' routing notes, and requires a hook on all nodes if one has it.
func withRoutingSummary(notes []verdict.Note, nodes []*peer.NodeEvidence) (merged []verdict.Note) {
	var routing []verdict.Note
	for _, n := range notes {
		if n.Area == verdict.Routing {
			routing = append(routing, n)
		} else {
			merged = append(merged, n)
		}
	}
	needed := slices.ContainsFunc(nodes, func(n *peer.NodeEvidence) bool { return n.Hook != nil && n.Hook.IsSet })
	for _, n := range nodes {
		if needed && n.Hook != nil && !n.Hook.IsSet {
			routing = append(routing, route.MissingHook(n.Hook.Node))
		}
	}
	return append(merged, route.Summarize(routing)...)
}
