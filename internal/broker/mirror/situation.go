package mirror

import (
	"context"

	"tidemark/internal/broker/mirror/peer"
	"tidemark/internal/broker/mirror/situation"
	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/core/meta"
)

// situationOf gathers the facts beyond a complete status.
func (m *Mirrors) situationOf(ctx context.Context, image *meta.Image, st *status.Status, nodes []*peer.NodeEvidence) *status.Situation {
	f := situation.Facts{Status: st, Addresses: situation.Addresses(image), Now: m.env.Node.Now()}
	for _, n := range nodes {
		f.Nodes = append(f.Nodes, n.Activity)
	}
	if e, ok := image.Mirror(st.Mirror); ok {
		f.SourceFenced = e.Record.SourceFence != nil && e.Record.SourceFence.Kept
		if ret := e.Record.Return; ret != nil {
			if r, err := m.returns.Status(ctx, st.Mirror); err == nil { // it fails if the mirror has just been deleted
				f.Return, f.ReturnedAt = &r, ret.OpenedAt
			}
		}
	}
	return situation.Describe(f)
}

// activity is this node's part of the facts.
func (r *run) activity() (a status.Activity) {
	a.Source, a.SourceError = r.watch.Source()
	if env := r.link.Env; env.Clients != nil && r.link.Record().Want == meta.WantStopped {
		a.Producers, a.Consumers = situation.ActiveClients(env.Clients.Connected(), r.link.Filter().Topic, env.Node.Now())
	}
	return a
}
