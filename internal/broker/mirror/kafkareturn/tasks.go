package kafkareturn

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"tidemark/internal/broker/clients"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/broker/mirror/peer"
	"tidemark/internal/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/core/writeback"
)

// Operations between brokers. A task is started and then polled, because a long request would
// hold up the connection that also carries transaction markers.
const (
	opTask    = "return-task"
	opStatus  = "return-status"
	opConfirm = "return-confirm"
)

// Tasks that need no return in progress.
const (
	taskSurvey   = "survey"
	taskSaveTail = "save-tail"
	taskGroups   = "groups"
	taskCount    = "count"
	taskClients  = "clients"
	// A restore at the source measures its staged logs, and saves the source's and the standby's newer records.
	taskMeasure   = "measure"
	taskSaveNewer = "save-newer"
	taskSaveCopy  = "save-copy"
	// taskExpiry finds out which of Kafka's records a retention would delete.
	taskExpiry = "expiry"
)

// Tasks of a driver. Each first ends the broker's previous one.
const (
	taskQuiesce = "quiesce"
	taskSave    = "save"
	taskPad     = "pad"
	taskCopy    = "copy"
	taskVerify  = "verify"
	taskPrepare = "prepare-clients"
	taskFence   = "fence"
	taskDrain   = "drain"
	taskUnfence = "unfence"
	taskClose   = "close"
	taskArchive = "archive"
)

// connection says how to reach Kafka.
type connection struct {
	ClusterID string
	Bootstrap []string
	Config    map[string]string
}

type task struct {
	Kind string
	// Revision is that of the mirror's record, for a driver's task.
	Revision meta.Revision
	// Driver identifies the task's driver, and Sequence numbers its tasks. Older releases send neither.
	Driver   string
	Sequence int
	Kafka    connection // only for a task without a return
	Parts    []part
	Topics   []string
	Offices  []coordinator.Office
}

// part is a partition given to its leader, or to the follower that it names.
type part struct {
	types.TopicPartition
	ID       types.TopicID
	Follower *types.BrokerID `json:",omitempty"`
	// Ranges are to be counted, or saved by a follower.
	Ranges  []writeback.Range     `json:",omitempty"`
	Rebuild bool                  `json:",omitempty"`
	Earlier *meta.ReturnPartition `json:",omitempty"`
	Newer   *newer                `json:",omitempty"`
	// Final is Kafka's retention after the return, if a survey is to include a forecast.
	Final *writeback.Retention `json:",omitempty"`
}

type poll struct {
	ID       string
	Start    *task
	Progress bool
}

type report struct {
	Done    bool
	Error   string
	Results []result
	Groups  []localGroup
	// Clients are connected, and Unprepared are those that a handover has not reached.
	Clients, Unprepared []clients.Client
	// VaultRoom is by broker, for vaults with a limit.
	VaultRoom map[types.BrokerID]int64
}

// result is the outcome for one partition. Its offsets are Kafka's.
type result struct {
	types.TopicPartition
	Broker                types.BrokerID    `json:"-"`
	Counts                []writeback.Count `json:",omitempty"`
	Error                 string            `json:",omitempty"`
	Permanent             bool              `json:",omitempty"`
	Code                  string            `json:",omitempty"` // of a permanent error
	Expired               types.Offset      `json:",omitempty"`
	Displaced             bool              `json:",omitempty"` // fillers make records expire
	Survey                *writeback.Survey `json:",omitempty"`
	Entries               []string          `json:",omitempty"`
	Copied, Verified, End types.Offset
	Records               int64
	Added                 int64 `json:",omitempty"`
}

// failure sums up the partitions' errors. It is permanent once no partition can get further.
func (r report) failure() error {
	failed := slices.DeleteFunc(slices.Clone(r.Results), func(r result) bool { return r.Error == "" })
	if len(failed) == 0 {
		return nil
	}
	first := failed[0]
	if i := slices.IndexFunc(failed, func(r result) bool { return !r.Permanent }); i >= 0 {
		first = failed[i]
	} else if i := slices.IndexFunc(failed, func(r result) bool { return spoils(r.Code) }); i >= 0 {
		first = failed[i]
	}
	err := fmt.Errorf("%s: %s", first.TopicPartition, first.Error)
	if len(failed) > 1 {
		err = fmt.Errorf("%w (%d partitions in all)", err, len(failed))
	}
	if first.Permanent {
		return permanentError{err, storedCode(first.Code, first.Error)}
	}
	return err
}

// dispatch runs a task on every live broker, each with the partitions it leads. A partition that
// no longer exists goes to this one. observe, if not nil, gets results as they change.
func (svc *Service) dispatch(ctx context.Context, mirror string, t task, observe func([]result)) (report, error) {
	image := svc.env.Node.Image()
	all, assigned := report{VaultRoom: map[types.BrokerID]int64{}}, map[types.BrokerID][]part{}
	for _, p := range t.Parts {
		leader := svc.env.Node.NodeID()
		if rec, _ := image.Partition(p.ID, p.Partition); p.Follower != nil {
			leader = *p.Follower
		} else if rec != nil {
			leader = rec.Leader
		}
		if _, live := image.Broker(leader); live {
			assigned[leader] = append(assigned[leader], p)
		} else {
			all.Results = append(all.Results, result{TopicPartition: p.TopicPartition, Error: "it has no leader here"})
		}
	}
	var mu sync.Mutex
	var work sync.WaitGroup
	var failed error
	for b := range image.Brokers() {
		own := t
		own.Parts = assigned[b.ID]
		work.Go(func() {
			r, err := svc.runAt(ctx, b.ID, mirror, &own, observe)
			for i := range r.Results {
				r.Results[i].Broker = b.ID
			}
			mu.Lock()
			defer mu.Unlock()
			failed, all.Results, all.Groups = cmp.Or(failed, err), append(all.Results, r.Results...), append(all.Groups, r.Groups...)
			all.Clients, all.Unprepared = append(all.Clients, r.Clients...), append(all.Unprepared, r.Unprepared...)
			if room, limited := r.VaultRoom[b.ID]; limited {
				all.VaultRoom[b.ID] = room
			}
		})
	}
	work.Wait()
	slices.SortFunc(all.Results, func(a, b result) int { return host.ComparePartitions(a.TopicPartition, b.TopicPartition) })
	return all, failed
}

const (
	progressInterval = 250 * time.Millisecond
	// progressPerPart lengthens that interval for large tasks, because a report lists every partition.
	progressPerPart = 200 * time.Microsecond
)

func (svc *Service) runAt(ctx context.Context, broker types.BrokerID, mirror string, t *task, observe func([]result)) (report, error) {
	q, began := poll{ID: svc.env.IDs.Fresh(), Start: t}, clock.Now(ctx)
	interval := max(progressInterval, time.Duration(len(t.Parts))*progressPerPart)
	for observed := began; ; q.Start = nil {
		q.Progress = observe != nil && clock.Since(ctx, observed) >= interval
		if q.Progress {
			observed = clock.Now(ctx)
		}
		var r report
		if err := svc.ask(ctx, broker, opTask, mirror, q, &r); err != nil {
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
		case !host.Sleep(ctx, min(time.Millisecond+clock.Since(ctx, began)/50, progressInterval)):
			return r, ctx.Err()
		}
	}
}

func (svc *Service) ask(ctx context.Context, broker types.BrokerID, op, mirror string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	list, err := svc.peers.Ask(ctx, []types.BrokerID{broker}, op, peer.Request{Mirror: mirror, Return: body}, peer.QueryTimeout)
	if err != nil || len(list) != 1 {
		return cmp.Or(err, fmt.Errorf("broker %d sent no result", broker))
	}
	return json.Unmarshal(list[0].Return, out)
}

func encodeOutcome(v any) ([]peer.Outcome, error) {
	body, err := json.Marshal(v)
	return []peer.Outcome{{Return: body}}, err
}
