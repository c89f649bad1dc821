package readiness

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/report/writeload"
	"tidemark/internal/telemetry"
)

const (
	// After a start or a change of state, the pause between rounds doubles from statePoll up to Interval.
	statePoll = time.Second
	// largeFrom is the number of partitions from which a scrape takes the last result instead of computing one.
	largeFrom = 1000
)

// Interval is the pause between two background rounds. It grows with the cluster, which bounds their share of a core.
func Interval(partitions int) time.Duration {
	return max(30*time.Second, time.Duration(partitions)*time.Millisecond)
}

// Monitor evaluates one mirror's readiness in the background.
type Monitor struct {
	// Backups asks all nodes itself. The other probes test this node, which passes their notes on.
	Routing, Access, Peers, Objects, Backups Probe
	Uploads                                  *Uploads
	Writes                                   *writeload.Meter
	// Files lists a directory for each replica, so only a check repeats it.
	Files Probe
	// State changes whenever the clients' addresses should lead elsewhere. It is never empty.
	State func() string
	// Evaluate computes the mirror's status, and passes the result to Publish.
	Evaluate   func(context.Context)
	Partitions func() int

	result atomic.Pointer[telemetry.ReadinessStat]
}

// Loop runs rounds until ctx ends.
func (m *Monitor) Loop(ctx context.Context) {
	var state string
	var pause time.Duration
	var ended time.Time
	for clock.Sleep(ctx, statePoll) == nil {
		m.Uploads.observe(clock.Now(ctx))
		now, partitions := m.State(), m.Partitions()
		switch {
		case now != state:
			m.result.Store(nil)
			m.Refresh(ctx)
			state, pause, ended = now, 0, clock.Now(ctx)
			if partitions >= largeFrom { // a start or a failover needs the processor
				pause = Interval(partitions) / 2
			}
		case clock.Since(ctx, ended) >= pause:
			m.Round(ctx)
			pause, ended = min(2*pause+statePoll, Interval(partitions)), clock.Now(ctx)
		}
	}
}

// Round repeats the probes, and the evaluation if scrapes depend on it.
func (m *Monitor) Round(ctx context.Context) {
	m.Refresh(ctx)
	m.RefreshBackups(ctx)
	if m.Partitions() >= largeFrom {
		m.Evaluate(ctx)
	}
}

// Refresh repeats the probes of this node.
func (m *Monitor) Refresh(ctx context.Context) {
	state := m.State()
	m.Access.refresh(ctx, state)
	m.Routing.refresh(ctx, state)
	m.Peers.refresh(ctx, state)
	m.Objects.refresh(ctx, state)
	m.Writes.Measure(ctx)
}

// RefreshBackups repeats the probe of the history and the archive.
func (m *Monitor) RefreshBackups(ctx context.Context) { m.Backups.refresh(ctx, m.State()) }

// RefreshFiles repeats the search for deleted segment files.
func (m *Monitor) RefreshFiles(ctx context.Context) { m.Files.refresh(ctx, m.State()) }

// nodeNotes returns this node's probed notes. routed says that it has route settings.
func (m *Monitor) nodeNotes(routed bool) []verdict.Note {
	access, _ := m.Access.last()
	peers, _ := m.Peers.last()
	objects, _ := m.Objects.last()
	files, _ := m.Files.last()
	routing, state := m.Routing.last()
	if routed && state != m.State() {
		routing = []verdict.Note{{Area: verdict.Routing, Level: verdict.Warn,
			Detail: "not tested yet in the mirror's present state"}}
	}
	return slices.Concat(access, routing, peers, objects, files)
}

// Publish keeps the result of an evaluation for the metrics.
func (m *Monitor) Publish(s telemetry.ReadinessStat) { m.result.Store(&s) }

// Result returns the last evaluation of a large cluster. It is nil if the caller should compute one.
func (m *Monitor) Result() *telemetry.ReadinessStat {
	if m.Partitions() < largeFrom {
		return nil
	}
	return m.result.Load()
}
