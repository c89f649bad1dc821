package mirror

import (
	"maps"
	"slices"
	"sync"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/follow/keptcopies"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/report/arrivals"
	"tidemark/internal/mirror/report/holdings"
	"tidemark/internal/mirror/report/verify"
	"tidemark/internal/mirror/restore"
	"tidemark/internal/mirror/role/cutovercopy"
	"tidemark/internal/mirror/role/drill"
	"tidemark/internal/mirror/role/failback"
	"tidemark/internal/mirror/role/failover"
	"tidemark/internal/mirror/role/preview"
	"tidemark/internal/mirror/role/rewind"
	"tidemark/internal/mirror/role/route"
	"tidemark/internal/mirror/role/switchover"
	"tidemark/internal/mirror/tokafka"
	"tidemark/internal/mirror/tokafka/truncation"
	"tidemark/internal/mirror/txn/adopter"
	"tidemark/internal/mirror/txn/opentxns"
)

// Mirrors are the mirrors of one node. Make them with New; Close ends them.
type Mirrors struct {
	env         *host.Env
	peers       *peer.Router
	promotions  *copier.Promotions
	verifier    *verify.Verifier
	planner     *preview.Planner
	failovers   *failover.Service
	rewinds     *rewind.Service
	failbacks   *failback.Service
	switchovers *switchover.Service
	drills      *drill.Service
	arrivals    *arrivals.Service
	holdings    *holdings.Service
	restores    *restore.Service
	cutovers    *cutovercopy.Service
	setAside    *keptcopies.Service
	returns     *tokafka.Service
	truncations *truncation.Service
	producers   *adopter.Service
	openTxns    *opentxns.Service
	routes      *route.Service

	mu sync.Mutex
	// guards the following
	runs    map[string]*run
	changed map[meta.PartitionID]bool // partitions to look at again
	all     bool                      // look at everything again
	records bool                      // show the runs their records again
	wake    chan struct{}
}

// New makes the mirrors that the image knows and starts those that should run.
func New(o host.Options) *Mirrors {
	m := assemble(host.NewEnv(o))
	m.env.Start(m.follow)
	m.poke()
	return m
}

// Close stops all mirroring and waits for it. What is on disk and in the metadata stays as it is.
func (m *Mirrors) Close() { m.env.Close() }

// ImageChanged is told of every new image, after the partitions were. It doesn't block.
func (m *Mirrors) ImageChanged(_ *meta.Image, delta meta.Delta) {
	m.mu.Lock()
	for _, c := range delta.Partitions {
		if c.New != nil {
			m.changed[c.New.ID] = true
		} else {
			m.changed[c.Old.ID] = true
		}
	}
	m.all = m.all || len(delta.Brokers) > 0 || slices.ContainsFunc(delta.Mirrors, concernsCopiers)
	m.records = m.records || len(delta.Mirrors) > 0
	m.mu.Unlock()
	m.poke()
}

// concernsCopiers is false for the steps of a failover or switchover, during which applications
// would wait for every copier to be stepped.
func concernsCopiers(c meta.Change[meta.Mirror]) bool {
	return c.Old == nil || c.New == nil || !meta.IsPromotionStep(c.Old.Record, c.New.Record)
}

// LookAgain has everything compared with the image once more: for whoever could
// not tell of a change in time.
func (m *Mirrors) LookAgain() {
	m.mu.Lock()
	m.all = true
	m.mu.Unlock()
	m.poke()
}

// recheck has one partition compared with the image again.
func (m *Mirrors) recheck(id meta.PartitionID) {
	m.mu.Lock()
	m.changed[id] = true
	m.mu.Unlock()
	m.poke()
}

func (m *Mirrors) poke() {
	clock.Signal(m.wake)
}

// follow brings runs and copiers in line with the image, again and again.
func (m *Mirrors) follow() {
	if m.env.LogsOpened != nil {
		if _, err := clock.Wait(m.env.Ctx, clock.Forever, m.env.LogsOpened); err != nil {
			return
		}
	}
	for {
		if _, err := clock.Wait(m.env.Ctx, clock.Forever, m.wake); err == nil {
			m.reconcile()
			continue
		}
		m.mu.Lock()
		runs := m.runs
		m.runs = map[string]*run{}
		m.mu.Unlock()
		for _, name := range slices.Sorted(maps.Keys(runs)) {
			runs[name].close()
		}
		return
	}
}

// reconcile looks at what has changed since the last time.
func (m *Mirrors) reconcile() {
	m.mu.Lock()
	changed, all, records := m.changed, m.all, m.records
	m.changed, m.all, m.records = map[meta.PartitionID]bool{}, false, false
	m.mu.Unlock()
	image := m.env.Node.Image() // only now, so that it includes every change that was taken
	if all || records {
		m.reconcileRuns(image)
	}
	if all {
		for p := range image.Partitions() {
			if p.Record != nil && p.Record.Mirror != nil || opentxns.HasKept(p.Record) {
				changed[p.ID] = true
			}
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(changed), host.ComparePartitionIDs) {
		m.showPartition(image, id)
	}
}

// reconcileRuns has one run for each mirror that wants one. A mirror whose
// record says where to connect differently gets a new run.
func (m *Mirrors) reconcileRuns(image *meta.Image) {
	gone := map[string]*run{}
	m.mu.Lock()
	for _, name := range slices.Sorted(maps.Keys(m.runs)) {
		r := m.runs[name]
		e, ok := image.Mirror(name)
		if !ok || !wantsRun(e.Record) || !r.link.Fits(e.Record) {
			delete(m.runs, name)
			gone[name] = r
		}
	}
	m.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(gone)) {
		gone[name].close()
	}
	m.returns.Notice(image)
	for e := range image.Mirrors() {
		m.routes.Notice(e.ID)
		if !wantsRun(e.Record) {
			continue
		}
		m.mu.Lock()
		r := m.runs[e.ID]
		if r == nil {
			r = newRun(m, e.Record)
			if old := gone[e.ID]; old != nil {
				r.copiers.Replace(old.copiers)
			}
			m.runs[e.ID] = r
			r.start()
		}
		m.mu.Unlock()
		r.setRecord(e.Record)
	}
}

func wantsRun(r *meta.MirrorRecord) bool {
	return r.Want == meta.WantRunning || r.Want == meta.WantPaused || r.Want == meta.WantStopped
}

// showPartition has a copier for each mirrored partition held here, and shows it the record.
func (m *Mirrors) showPartition(image *meta.Image, id meta.PartitionID) {
	e, ok := image.PartitionEntry(id.Topic, id.Number)
	mirror := ""
	if ok && e.Record != nil && e.Record.Mirror != nil {
		mirror = e.Record.Mirror.Name
	}
	if ok && opentxns.HasKept(e.Record) && e.Record.Leader == m.env.Node.NodeID() {
		m.openTxns.Wake()
	}
	m.mu.Lock()
	runs := make([]*run, 0, len(m.runs))
	for _, name := range slices.Sorted(maps.Keys(m.runs)) {
		runs = append(runs, m.runs[name])
	}
	m.mu.Unlock()
	for _, r := range runs {
		if r.link.Name == mirror {
			r.copiers.Show(id)
		} else {
			r.copiers.Drop(id)
		}
	}
}

func (m *Mirrors) run(name string) *run {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.runs[name]
}

// Planner compares partitions with their source.
func (m *Mirrors) Planner() *preview.Planner { return m.planner }
