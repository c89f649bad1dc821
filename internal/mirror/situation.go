package mirror

import (
	"context"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/report/readiness"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/report/sourcehealth"
	"tidemark/internal/mirror/restore"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/truncation"
	"tidemark/internal/protocol/source"
)

// restoreEcho is how long the offsets or ACLs that a restore has changed may take to be mirrored.
const restoreEcho = 60_000

// situationOf gathers the facts beyond a complete status.
func (m *Mirrors) situationOf(ctx context.Context, image *meta.Image, st *status.Status, nodes []*peer.NodeEvidence) *status.Situation {
	f := situation.Facts{Status: st, Addresses: situation.Addresses(image), Now: m.env.Node.Now()}
	f.APIUsesTLS = m.env.Config.HTTPSSLKeystoreLocation != ""
	f.APINeedsToken = m.env.Config.HTTPTokenFile != ""
	f.SilentNodes = readiness.SilentBrokers(image, nodes)
	for _, n := range nodes {
		f.Nodes = append(f.Nodes, n.Activity)
	}
	if link := m.linkOf(st.Mirror); link != nil {
		_, err := link.Health.Lasting(host.SyncMetadata)
		f.SourceRejects = source.IsRejection(err)
	}
	if r := m.run(st.Mirror); r != nil {
		f.Earlier = r.lag.Record(f.Now, st.Partitions)
	}
	if e, ok := image.Mirror(st.Mirror); ok {
		ctx := m.returns.Recovery().AskOnce(ctx, st.Mirror)
		f.AwaitsRoute = m.awaitsRoute(e.Record)
		f.Secured = mirrorconfig.IsSecured(e.Record)
		f.SourceFenced = e.Record.SourceFence != nil && e.Record.SourceFence.Kept
		f.Owed, f.SourceBootstrap = m.returns.Recovery().Owed(ctx, st.Mirror), e.Record.Bootstrap
		f.SwitchedOver = (&adoption.Promotion{Mirror: e.Record}).Lossless()
		f.Truncation = truncation.Offered(image, e.Record)
		f.DeletedTopics = e.Record.CurrentStay().Topics
		if ret := e.Record.Return; ret != nil {
			if r, err := m.returns.ReturnStatus(ctx, st.Mirror); err == nil { // it fails if the mirror has just been deleted
				f.Return, f.ReturnedAt = &r, ret.OpenedAt
			}
		}
		if ret := e.Record.SourceRestore; ret != nil {
			if r, err := m.returns.ToSource().Status(ctx, st.Mirror); err == nil {
				f.SourceRestore = &r
			}
		}
		if ret := e.Record.SourceRestore; ret != nil && ret.Phase == meta.ReturnDone {
			if f.RestoredAt = ret.StartedAt; len(ret.Topics) == 0 {
				f.RestoredAt += restoreEcho
			}
		}
	}
	for e := range image.Drills() {
		switch r := e.Record; {
		case !r.IsRestore() || r.Mirror != st.Mirror:
		case r.State == meta.DrillReady:
			f.RestoredAt = max(f.RestoredAt, r.At)
		case r.State == meta.DrillMaking && !control.IsAbandoned(image, r):
			f.Copying = append(f.Copying, r.Prefix)
		}
	}
	if len(st.Partitions) == 0 && st.State == status.StateStopped {
		f.Rebuilt, f.WithoutRetention = restore.Rebuilt(image)
		f.IgnoresACLs = image.ACLs().Len() > 0 && !m.env.Config.Security.Authorizes()
	}
	s := situation.Describe(f)
	situation.AddFollower(s, m.returns.FollowerItems(ctx, st.Mirror))
	switch s.State {
	case status.SituationSourceDown, status.SituationSourceDegraded, status.SituationFailedOver:
		situation.AddNotMirroredAgain(s, m.returns.Remirrored().NotMirroredAgain(ctx, st))
		if e, exists := image.Mirror(st.Mirror); exists {
			situation.AddCutoverCopies(s, e.Record)
		}
	}
	return s
}

// activity is this node's part of the facts.
func (r *run) activity() (a status.Activity) {
	a.Source, a.SourceError = r.watch.Source()
	a.Health = r.health.Health(r.link.Node.NodeID())
	a.FenceFault = r.watch.FenceFault()
	a.NeverMirrored = r.watch.NeverMirrored()
	a.Change, a.Preview = r.m.restores.NewestChange(r.link.Name), r.m.returns.LastPreview(r.link.Name)
	if env := r.link.Env; env.Clients != nil && r.link.Record().Want == meta.WantStopped {
		a.Producers, a.Consumers = situation.ActiveClients(env.Clients.Connected(), r.link.Filter().Topic, env.Node.Now())
	}
	return a
}

// newSourceHealth returns the watcher of a mirror's source, or nil if its client cannot probe one.
func newSourceHealth(link *host.Link) *sourcehealth.Watcher {
	client, canProbe := link.Client.(sourcehealth.Client)
	if !canProbe || link.NodeHealth == nil {
		return nil
	}
	return sourcehealth.New(sourcehealth.Deps{
		Client: client, Now: link.Node.Now,
		IsMirrored: func(topic string) bool { return link.Filter().Topic(topic) },
		IsWanted: func() bool {
			return link.IsRunning() || link.Record().Want == meta.WantStopped && link.Settings().WatchSourceMs >= 0
		},
	})
}
