package tasks

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/clients"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/storage/vault"
)

// opTask starts or polls a task. One long request would hold up the connection that also carries transaction markers.
var opTask = peer.Operation[poll, Report]{Name: "return-task", Timeout: peer.QueryTimeout, Field: peer.FieldReturn}

// Tasks that need no return in progress.
const (
	Survey   = "survey"
	SaveTail = "save-tail"
	Groups   = "groups"
	Count    = "count"
	Clients  = "clients"
	// A restore at the source measures its staged logs, and saves the source's and the standby's newer records.
	Measure   = "measure"
	SaveNewer = "save-newer"
	SaveCopy  = "save-copy"
	// MeasureOlder finds the start of a local log, and its size below Newer.End.
	MeasureOlder = "measure-older"
	// Expiry finds out which of Kafka's records a retention would delete.
	Expiry = "expiry"
	// Growth measures the work to copy what follows Newer.From.
	Growth = "growth"
	// Transactors lists the transactional ids that have been used here since a time, apart from two-phase ones.
	Transactors = "transactors"
	// Writers finds out who wrote the local log from the first of Positions on, and Kafka's from the second.
	Writers = "writers"
)

// Tasks of a driver. Each first ends the broker's previous one.
const (
	Quiesce = "quiesce"
	Save    = "save"
	Deliver = "deliver"
	Guard   = "guard"
	Prepare = "prepare-clients"
	Fence   = "fence"
	Unfence = "unfence"
	// MarkFollowed notes in the fences that Kafka has fetched the whole logs from a guest.
	MarkFollowed = "mark-followed"
	// ConcludeRetries stores the final verdicts on the tails in each broker's vault. It has no parts.
	ConcludeRetries = "conclude-retries"
	// Archive has a Copier save a local log before it is replaced.
	Archive = "archive"
	// Close ends what a copy has left open at Kafka. A Copier does that, and may have further kinds of its own.
	Close = "close"
)

// Connection says how to reach Kafka.
type Connection struct {
	ClusterID string
	Bootstrap []string
	Config    map[string]string
}

// ConnectionOf returns the connection with which an operation writes.
func ConnectionOf(ret *meta.Return) Connection {
	return Connection{ClusterID: ret.ClusterID, Bootstrap: ret.Bootstrap, Config: ret.ClientConfig}
}

// Task is work that every broker does for its share of the parts.
type Task struct {
	Kind string
	// Revision is that of the mirror's record, for a driver's task.
	Revision meta.Revision
	// Driver identifies the task's driver, and Sequence numbers its tasks.
	Driver   string
	Sequence int
	Kafka    Connection // only for a task without a return
	Parts    []Part
	Topics   []string
	Offices  []coordinator.Office
	// Since and TwoPhase select the Transactors.
	Since    types.Millis   `json:",omitempty"`
	TwoPhase adoption.Names `json:",omitzero"`
	// Follows is set if partitions take turns, and are visited again after a failure or when they have new records. The task
	// then lasts until each of them, on all brokers, has caught up once or is failing. It ends early if a partition gets
	// another leader here, if EndsEarly says so of a broker's results, or at EndsAt.
	Follows   bool                `json:",omitempty"`
	EndsEarly func([]Result) bool `json:"-"`
	EndsAt    time.Time           `json:"-"`
	// IsWide is set if most partitions have little to do, so that more of them can be visited at once.
	IsWide bool `json:",omitempty"`
}

// Part is a partition given to its leader, or to the follower that it names.
type Part struct {
	types.TopicPartition
	ID       types.TopicID
	Follower *types.BrokerID `json:",omitempty"`
	// Kind, if set, replaces that of a task that follows. The task does not wait for such a part.
	Kind string `json:",omitempty"`
	// SetAside is set if the local log is one of a copy that has been set aside.
	SetAside *SetAside `json:",omitempty"`
	// Ranges are to be counted, or saved by a follower.
	Ranges  []writeback.Range     `json:",omitempty"`
	Rebuild bool                  `json:",omitempty"`
	Earlier *meta.ReturnPartition `json:",omitempty"`
	Newer   *Newer                `json:",omitempty"`
	// LastReturn is what Earlier was taken from, for a save of the tail that is no part of a return.
	LastReturn LastReturn `json:",omitzero"`
	// ForGuest is set if a survey's backlog begins where Kafka's batches stop being this cluster's own.
	ForGuest bool `json:",omitempty"`
	// Unmirrored is set if a follower saves only the tail in its range, of a topic that has been deleted here.
	Unmirrored *Unmirrored `json:",omitempty"`
	// Series is set if Earlier is of a renumbered topic.
	Series string `json:",omitempty"`
	// Positions are local offsets to translate, and FinalEnd is the leader's log end for a follower that drains.
	Positions []types.Offset `json:",omitempty"`
	FinalEnd  types.Offset   `json:",omitempty"`
	// Entries are those that a leader delivers, in order, and Delivered those that a replica marks as replayed.
	Entries   []string                `json:",omitempty"`
	Delivered map[string]vault.Replay `json:",omitempty"`
	// KafkaRetention, if positive, is the retention.ms that the topic has at Kafka unless the plan gives it a value.
	KafkaRetention types.Millis `json:",omitempty"`
	// Probe is set if the leader only examines the Entries.
	Probe bool `json:",omitempty"`
	// Final is Kafka's retention after the return, if a survey is to include a forecast.
	Final *writeback.Retention `json:",omitempty"`
}

type poll struct {
	ID       string
	Start    *Task
	Progress bool
	End      bool `json:",omitempty"`
}

// Report is the outcome of a task so far.
type Report struct {
	Done    bool
	Error   string
	Results []Result
	Groups  []planrecord.LocalGroup
	// IsSettled is set while none of a broker's partitions needs a task that follows.
	IsSettled bool `json:",omitempty"`
	// Clients are connected, and Unprepared are those that a handover has not reached.
	Clients, Unprepared []clients.Client
	// Unpreparable are the consumers for which it can do nothing more.
	Unpreparable     []clients.Client `json:",omitempty"`
	TransactionalIDs []string         `json:",omitempty"`
	// Members counts the members of moving groups by client, and Fetchers the most connections on which it fetches from one broker.
	Members, Fetchers map[string]int `json:",omitempty"`
	// VaultRoom is by broker, for vaults with a limit.
	VaultRoom map[types.BrokerID]int64
	// DiskFree is by broker, in a survey. It is the free space of its fullest log directory.
	DiskFree map[types.BrokerID]int64 `json:",omitempty"`
}

// Result is the outcome for one partition. Its offsets are Kafka's.
type Result struct {
	types.TopicPartition
	Broker                types.BrokerID    `json:"-"`
	Counts                []writeback.Count `json:",omitempty"`
	Error                 string            `json:",omitempty"`
	Permanent             bool              `json:",omitempty"`
	Code                  string            `json:",omitempty"` // of a permanent error
	Expired               types.Offset      `json:",omitempty"`
	Cleaned               bool              `json:",omitempty"` // no filler record is left
	Displaced             bool              `json:",omitempty"` // fillers make records expire
	Survey                *writeback.Survey `json:",omitempty"`
	Entries               []string          `json:",omitempty"`
	Copied, Verified, End types.Offset
	Records               int64
	Added                 int64 `json:",omitempty"`
	BacklogGaps           int64 `json:",omitempty"`
	// IsUnfinished is set if a task that follows has ended before the partition has caught up or failed.
	IsUnfinished bool `json:",omitempty"`
	// WriteTime is how long Kafka has taken for the visit's first write, apart from the round trip, if that was small.
	WriteTime time.Duration `json:",omitempty"`
	// DenseEnd is where a renumbered copy ends at Kafka. The offsets above are then nominal.
	DenseEnd  types.Offset   `json:",omitempty"`
	Positions []types.Offset `json:",omitempty"`
	// NextEpoch follows Kafka's leader epoch at the start of a Drain. It is 0 if Kafka does not report one.
	NextEpoch types.LeaderEpoch `json:",omitempty"`
	// UncopiedEpoch is the lowest local leader epoch that a record can have which a Verify has left to copy.
	UncopiedEpoch types.LeaderEpoch `json:",omitempty"`

	// Delivered has the entries that a Deliver has completed, and Undelivered says why it has left the others.
	Delivered   map[string]vault.Replay `json:",omitempty"`
	Undelivered string                  `json:",omitempty"`
	// ExpiresEarly is set if retention can delete the delivered records much sooner than new ones.
	ExpiresEarly bool `json:",omitempty"`
	// NeedsReview is set if no replay should write those by itself either.
	NeedsReview bool `json:",omitempty"`
	// HasSchemas is set with Probe if the partition is a schema registry's.
	HasSchemas bool `json:",omitempty"`
	// Probe describes the entries that a leader has only examined.
	Probe replay.Probe `json:",omitzero"`

	// IsProvisional is set if a save has left out a transaction that is still open here, so it must be repeated.
	IsProvisional bool `json:",omitempty"`
	// ExpiredBelow is as in meta.ReturnPartition.
	ExpiredBelow types.Offset `json:",omitempty"`
	// CopyOf is the deleted topic, if the part was one of its set-aside replicas.
	CopyOf types.TopicID `json:",omitzero"`
	// OnlyHere counts the offsets that Writers covers in the copy of a topic that Kafka has deleted.
	OnlyHere int64                  `json:",omitempty"`
	Writers  *writeback.TailWriters `json:",omitempty"`
}

// Failure sums up the partitions' errors. It is permanent once no partition can get further.
func (r Report) Failure() error {
	failed := slices.DeleteFunc(slices.Clone(r.Results), func(r Result) bool { return r.Error == "" })
	if len(failed) == 0 {
		return nil
	}
	first := failed[0]
	if i := slices.IndexFunc(failed, func(r Result) bool { return !r.Permanent }); i >= 0 {
		first = failed[i]
	} else if i := slices.IndexFunc(failed, func(r Result) bool { return halts.Spoils(r.Code) }); i >= 0 {
		first = failed[i]
	}
	err := fmt.Errorf("%s: %s", first.TopicPartition, first.Error)
	if len(failed) > 1 {
		err = fmt.Errorf("%w (%d partitions in all)", err, len(failed))
	}
	if first.Permanent {
		return halts.Errorf(first.Code, "%w", err)
	}
	return err
}

// Dispatcher gives tasks to the brokers of this cluster.
type Dispatcher struct {
	env   *host.Env
	peers *peer.Router
}

// NewDispatcher returns a node's dispatcher.
func NewDispatcher(env *host.Env, peers *peer.Router) *Dispatcher {
	return &Dispatcher{env: env, peers: peers}
}

// Dispatch runs a task on every live broker, each with the partitions it leads. A partition that
// no longer exists goes to this one. observe, if not nil, gets results as they change.
func (d *Dispatcher) Dispatch(ctx context.Context, mirror string, t Task, observe func([]Result)) (Report, error) {
	image := d.env.Node.Image()
	all, assigned := Report{VaultRoom: map[types.BrokerID]int64{}}, map[types.BrokerID][]Part{}
	all.DiskFree, all.Members, all.Fetchers = map[types.BrokerID]int64{}, map[string]int{}, map[string]int{}
	end := &ending{task: &t, image: image, isSettled: map[types.BrokerID]bool{}}
	end.assign = func(image *meta.Image) []types.BrokerID { return d.assign(image, t.Parts) }
	end.assigned = end.assign(image)
	for b := range image.Brokers() {
		end.isSettled[b.ID] = false
	}
	for i, p := range t.Parts {
		if leader := end.assigned[i]; leader != types.NoBroker {
			assigned[leader] = append(assigned[leader], p)
		} else {
			all.Results = append(all.Results, Result{TopicPartition: p.TopicPartition, Error: "it has no leader here"})
		}
	}
	var mu sync.Mutex
	var work sync.WaitGroup
	var failed error
	for b := range image.Brokers() {
		own := t
		own.Parts = assigned[b.ID]
		work.Go(func() {
			r, err := d.runAt(ctx, b.ID, mirror, &own, end, observe)
			mu.Lock()
			defer mu.Unlock()
			failed, all.Results, all.Groups = cmp.Or(failed, err), append(all.Results, r.Results...), append(all.Groups, r.Groups...)
			all.Clients, all.Unprepared = append(all.Clients, r.Clients...), append(all.Unprepared, r.Unprepared...)
			all.Unpreparable = append(all.Unpreparable, r.Unpreparable...)
			all.TransactionalIDs = append(all.TransactionalIDs, r.TransactionalIDs...)
			for client, n := range r.Members {
				all.Members[client] += n
			}
			for client, n := range r.Fetchers {
				all.Fetchers[client] = max(all.Fetchers[client], n)
			}
			maps.Copy(all.DiskFree, r.DiskFree)
			if room, limited := r.VaultRoom[b.ID]; limited {
				all.VaultRoom[b.ID] = room
			}
		})
	}
	work.Wait()
	slices.SortFunc(all.Results, func(a, b Result) int { return host.ComparePartitions(a.TopicPartition, b.TopicPartition) })
	return all, failed
}

// assign returns the broker that works on each part, or types.NoBroker if that is not running.
func (d *Dispatcher) assign(image *meta.Image, parts []Part) []types.BrokerID {
	brokers := make([]types.BrokerID, len(parts))
	for i, p := range parts {
		brokers[i] = d.env.Node.NodeID()
		if rec, _ := image.Partition(p.ID, p.Partition); p.Follower != nil {
			brokers[i] = *p.Follower
		} else if rec != nil {
			brokers[i] = rec.Leader
		}
		if _, live := image.Broker(brokers[i]); !live {
			brokers[i] = types.NoBroker
		}
	}
	return brokers
}

const (
	progressInterval = 250 * time.Millisecond
	// progressPerPart lengthens that interval for large tasks, because a report lists every partition.
	progressPerPart = 200 * time.Microsecond
)

func (d *Dispatcher) runAt(
	ctx context.Context, broker types.BrokerID, mirror string, t *Task, end *ending, observe func([]Result),
) (Report, error) {
	q, began := poll{ID: d.env.IDs.Fresh(), Start: t}, clock.Now(ctx)
	interval := max(progressInterval, time.Duration(len(t.Parts))*progressPerPart)
	for observed := began; ; q.Start = nil {
		q.Progress = observe != nil && clock.Since(ctx, observed) >= interval
		if q.Progress {
			observed = clock.Now(ctx)
		}
		r, err := opTask.AskOne(ctx, d.peers, broker, mirror, q)
		for i := range r.Results {
			r.Results[i].Broker = broker
		}
		isDue, isOverdue := end.note(broker, r, err != nil || r.Error != "", d.env.Node.Image(), clock.Now(ctx))
		if err != nil {
			return r, err
		}
		if observe != nil {
			observe(r.Results)
		}
		switch {
		case r.Error != "":
			return r, fmt.Errorf("broker %d: %s", broker, r.Error)
		case r.Done:
			return r, nil
		case isOverdue:
			return r, errSlowToEnd
		case isDue && !q.End:
			q.End = true
		case !host.Sleep(ctx, min(time.Millisecond+clock.Since(ctx, began)/50, progressInterval)):
			return r, ctx.Err()
		}
	}
}
