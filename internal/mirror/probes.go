package mirror

import (
	"context"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/exposure"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/report/inspect"
	"tidemark/internal/mirror/report/readiness"
	"tidemark/internal/mirror/report/writeload"
	"tidemark/internal/mirror/role/route"
	"tidemark/internal/mirror/status"
)

const (
	// opProbe has a node repeat its syncs and probes now. probeTimeout is above the sum of their own limits.
	opProbe      = "readiness-probe"
	probeTimeout = 25 * time.Second
)

func registerProbes(m *Mirrors) {
	exposure.Register(m.env, m.peers)
	m.peers.Handle(opProbe, func(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
		r := m.run(p.Mirror)
		if r == nil || m.env.NodeHealth == nil {
			return nil, nil
		}
		var listing sync.WaitGroup
		defer clock.Join(ctx, &listing)
		clock.Go(ctx, &listing, func() { r.monitor.RefreshFiles(ctx) })
		if r.link.IsRunning() {
			r.groups.SyncNow()
			r.history.SampleNow()
			r.evidence.Resync(ctx)
		}
		r.monitor.Writes.Doubt()
		r.monitor.Refresh(ctx)
		return nil, nil
	})
}

// newMonitor connects a mirror's background evaluation to what it tests.
func newMonitor(r *run) *readiness.Monitor {
	m, link := r.m, r.link
	uploads := &readiness.Uploads{Node: link.Node.NodeID(), Interval: mirrorconfig.Duration(link.Config.Archive.IntervalMs)}
	if link.ObjectArchive != nil {
		uploads.Uploader = link.ObjectArchive.Uploader
	}
	objects := &readiness.Objects{Link: link}
	files := func(ctx context.Context) []verdict.Note { return readiness.FindDeletedFiles(ctx, link.Node, link.Name) }
	return &readiness.Monitor{
		Files:      readiness.Probe{Run: files},
		Objects:    readiness.Probe{Run: objects.Probe},
		Peers:      readiness.Probe{Run: link.NodeHealth.TryConnections},
		Uploads:    uploads,
		Writes:     &writeload.Meter{Link: link, SourceEnd: r.copiers.SourceEnd, WriteTime: r.producers.WriteTime},
		Routing:    readiness.Probe{Run: r.probeRouting},
		Access:     readiness.Probe{Run: r.probeAccess},
		Backups:    readiness.Probe{Run: func(ctx context.Context) []verdict.Note { return m.restores.Notes(ctx, link.Name) }},
		State:      func() string { return route.StateOf(r.newestRecord()) },
		Evaluate:   func(ctx context.Context) { _, _ = m.StatusEverywhere(ctx, link.Name) }, // fails only for a deleted mirror
		Partitions: func() int { return link.Node.Image().PartitionCount() },
	}
}

// newestRecord may be ahead of the link's.
func (r *run) newestRecord() *meta.MirrorRecord {
	if e, ok := r.link.Node.Image().Mirror(r.link.Name); ok {
		return e.Record
	}
	return r.link.Record()
}

// probeRouting returns nothing on a node that has no route settings.
func (r *run) probeRouting(ctx context.Context) []verdict.Note {
	routes, link := r.m.routes, r.link
	if !routes.IsConfigured() {
		return nil
	}
	brokers := 0
	if found := r.metadata.Inspection(); found != nil {
		brokers = found.Brokers
	}
	rec := r.newestRecord()
	oldSource, _ := r.watch.Source()
	canReturn := rec.Want == meta.WantStopped && oldSource == status.SourceKafka
	return append(routes.CheckMirror(ctx, rec, brokers), routes.CheckNode(ctx, link.Config, link.NodeHealth, link.Name, canReturn)...)
}

// probeAccess compares who may use the mirrored topics, and the groups that this node coordinates, on both clusters.
func (r *run) probeAccess(ctx context.Context) []verdict.Note {
	link, found := r.link, r.metadata.Inspection()
	if found == nil || link.Record().Want == meta.WantStopped {
		return nil
	}
	image, s := link.Node.Image(), link.Settings()
	quotas := found.Quotas.Compare(image)
	if !link.Config.Security.Authorizes() {
		return quotas
	}
	filter, _ := mirrorconfig.NewACLFilter(s.ACLInclude, s.ACLExclude) // the settings have been validated
	here := inspect.Standby{Mirror: link.Name, Config: link.Config, Image: image, Names: map[acl.ResourceType][]string{},
		Copies: func(b acl.Binding) bool { return s.ACLSyncMs >= 0 && filter.Copies(b) }}
	for t := range image.TopicsByName() {
		if p, _ := image.Partition(t.ID, 0); p != nil && p.IsMirror() && p.Mirror.Name == link.Name &&
			!r.m.isKept(t.Record.Name, p) {
			here.Names[acl.Topic] = append(here.Names[acl.Topic], t.Record.Name)
		}
	}
	here.Names[acl.Group] = r.groups.Names()
	return slices.Concat(quotas, found.Access.Compare(here), found.Access.CompareHosts(ctx, here))
}
