package mirror

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/report/arrivals"
	"tidemark/internal/mirror/report/holdings"
	"tidemark/internal/mirror/restore"
	"tidemark/internal/mirror/role/failover"
	"tidemark/internal/mirror/role/rewind"
	"tidemark/internal/mirror/role/switchover"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka"
	"tidemark/internal/mirror/tokafka/truncation"
)

// These operations are implemented, and documented in full, by the subpackages.

// Verb handles a request from another broker, of this cluster or of a mirror's (api.Verbs).
func (m *Mirrors) Verb(ctx context.Context, what string, body []byte) ([]byte, error) {
	if switchover.IsSourceOperation(what) {
		return m.switchovers.ServeSource(ctx, what, body)
	}
	return m.peers.Serve(ctx, what, body)
}

// Preview reports what a failback or a failover would truncate, and how it would move groups.
func (m *Mirrors) Preview(ctx context.Context, name string, r status.PreviewRequest) (status.Preview, error) {
	if r.Failover {
		return m.failovers.Preview(ctx, name, r)
	}
	return m.planner.Preview(ctx, name, r)
}

// PreviewConsistent reports what a consistent failover would truncate.
func (m *Mirrors) PreviewConsistent(ctx context.Context, name string, topics []string) (status.Preview, error) {
	return m.failovers.PreviewConsistent(ctx, name, topics)
}

// Failover makes the topics, or the whole mirror, writable here, at a consistent point if they have transactions.
func (m *Mirrors) Failover(ctx context.Context, name string, topics []string) (status.Status, error) {
	return m.failovers.Failover(ctx, name, topics)
}

// FailoverConsistent fails over at a transaction-consistent point.
func (m *Mirrors) FailoverConsistent(ctx context.Context, name string, topics []string, plan string) (status.Status, error) {
	return m.failovers.FailoverConsistent(ctx, name, topics, plan)
}

// FailoverOf fails over as the order specifies.
func (m *Mirrors) FailoverOf(ctx context.Context, name string, o status.FailoverOrder) (status.Status, error) {
	return m.failovers.FailoverOf(ctx, name, o)
}

// Failback turns topics that were written here into mirrors of the source.
func (m *Mirrors) Failback(ctx context.Context, name string, r status.FailbackRequest) (status.Preview, error) {
	if err := m.returns.Undisturbed(r.Topics); err != nil {
		return status.Preview{}, err
	}
	return m.failbacks.Failback(ctx, name, r)
}

// Abandon undoes a failback that has copied nothing yet.
func (m *Mirrors) Abandon(ctx context.Context, name string, topics []string) ([]string, error) {
	return m.failbacks.Abandon(ctx, name, topics)
}

// AbandonOf is Abandon for the named generation only.
func (m *Mirrors) AbandonOf(ctx context.Context, name string, topics []string, start string) ([]string, error) {
	return m.failbacks.AbandonOf(ctx, name, topics, start)
}

// Switchover fences and drains the source, then fails over without loss.
func (m *Mirrors) Switchover(ctx context.Context, name string, r status.SwitchoverRequest) (status.Status, error) {
	if e, ok := m.env.Node.Image().Mirror(name); ok {
		if err := host.NotRestoring(e.Record); err != nil {
			return status.Status{}, err
		}
	}
	e, exists := m.env.Node.Image().Mirror(name)
	if r.DryRun || !exists || e.Record.Want != meta.WantRunning || host.IsPresent(e.Record, r.StartID) != nil {
		return m.switchovers.Switchover(ctx, name, r)
	}
	deleted := deletedTopics{m}
	// The source still serves the clients, so there is time for a dead node's registration to expire.
	deleted.leaveOutWithin(ctx, name, mirrorconfig.Duration(m.env.Config.MetadataTTLMs)+leaveOutTimeout)
	st, err := m.switchovers.Switchover(ctx, name, r)
	if err == nil {
		st.Add(deleted.Findings(ctx, name), failover.PromotedCopies(st.Partitions))
	}
	return st, err
}

// Reopen lifts the fences that a switchover left on this cluster.
func (m *Mirrors) Reopen(ctx context.Context, topics []string) ([]string, error) {
	if err := m.returns.Undisturbed(topics); err != nil {
		return nil, err
	}
	return m.switchovers.Reopen(ctx, topics)
}

// Route runs the route hook again.
func (m *Mirrors) Route(ctx context.Context, name string, r status.RouteRequest) (status.Route, error) {
	return m.routes.Repeat(ctx, name, r)
}

// Drill forks mirrored topics and groups for a failover rehearsal.
func (m *Mirrors) Drill(ctx context.Context, name string, r status.DrillRequest) (status.DrillReport, error) {
	return m.drills.Drill(ctx, name, r)
}

// Drills lists the drills.
func (m *Mirrors) Drills(ctx context.Context) ([]status.Drill, error) {
	return m.drills.Drills(ctx)
}

// DeleteDrill deletes a drill with its topics and offsets.
func (m *Mirrors) DeleteDrill(ctx context.Context, name string, dryRun bool) ([]string, error) {
	return m.drills.DeleteDrill(ctx, name, dryRun)
}

// Verify compares this node's replicas with the source.
func (m *Mirrors) Verify(ctx context.Context, name string, progress func(status.Verify)) (status.Verify, error) {
	return m.verifier.Verify(ctx, name, progress)
}

// LastVerify returns the report of this node's last verification.
func (m *Mirrors) LastVerify(name string) (status.VerifyReport, error) {
	return m.verifier.LastVerify(name)
}

// Returns is the service that returns topics to Apache Kafka.
func (m *Mirrors) Returns() *tokafka.Service { return m.returns }

// Truncations is the standby's part in truncating a stopped Kafka.
func (m *Mirrors) Truncations() *truncation.Service { return m.truncations }

// Arrivals reports which clients have moved here.
func (m *Mirrors) Arrivals() *arrivals.Service { return m.arrivals }

// Holdings finds what only one node has.
func (m *Mirrors) Holdings() *holdings.Service { return m.holdings }

// Restores reads the history and restores from it.
func (m *Mirrors) Restores() *restore.Service { return m.restores }

// Rewinds knows how far each partition has been copied.
func (m *Mirrors) Rewinds() *rewind.Service { return m.rewinds }

// Demand counts the writes that wait for a promotion on this node.
func (m *Mirrors) Demand() *failover.Demand { return &m.failovers.Demand }
