package eventlog

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"sync"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/telemetry"
)

// EventSink keeps events over restarts. It must not block.
type EventSink interface {
	Append(line []byte)
}

// Journal keeps the newest events in memory and hands those that aren't routine
// to a sink that outlives the process. What an operator must know goes to the
// process log too; what happens to each partition alike (a start, an outage, an
// election, a failover) does at debug level, and as one line of its cause.
type Journal struct {
	node    types.BrokerID
	sink    EventSink // nil: memory only
	metrics *telemetry.Events

	mu sync.Mutex
	// guards the following
	events []status.Event // oldest first
	seq    int64
	// lastRuns outlives the trimming of events.
	lastRuns map[mirrorKind]types.Millis
}

// journalMax bounds the events kept in memory.
const journalMax = 10_000

// New begins with what an earlier process left; lines that say nothing are passed over.
func New(node types.BrokerID, sink EventSink, history [][]byte, m *telemetry.Events) *Journal {
	j := &Journal{node: node, sink: sink, metrics: m}
	for _, line := range history {
		var e status.Event
		if json.Unmarshal(line, &e) != nil || e.Kind == "" {
			continue
		}
		j.events = append(j.events, e)
		j.noteRun(e)
		j.seq = max(j.seq, e.Seq)
	}
	if n := len(j.events); n > journalMax {
		j.events = slices.Delete(j.events, 0, n-journalMax)
	}
	return j
}

// lost are the kinds that an operator must see even where only warnings are logged.
var lost = []string{"CUT", "LOG_RESET", "FAILED", "GROUP_CUT", "GAP_ACCEPTED", "COMPACTION_GAP", "DROPPED_UNVAULTED", SplitBrain, SourceAhead, VerifyDiffers, SourceLeftClosed, RemovalsHeld, SourceStateLost, SequenceGap, TransactionInDoubt, MayBePartial, MayBeSplit, KeptAborted, RouteFailed}

// routine are the kinds that many partitions have at once. They are kept in
// memory only: promotions are in the metadata, the rest says itself again.
var routine = []string{"ADOPTED", "PROMOTED", "EPOCH_FENCING", "SOURCE_UNREACHABLE", "WAITING"}

// Kinds of events that the core doesn't tell.
const (
	// SplitBrain: the old source of a promoted partition has accepted writes.
	SplitBrain = "SPLIT_BRAIN"
	// SourceAhead: the old source, seen again after a failover, has records that were not taken.
	SourceAhead = "SOURCE_AHEAD"
	// VerifyDone and VerifyDiffers: a comparison of both sides ended.
	VerifyDone    = "VERIFIED"
	VerifyDiffers = "VERIFY_DIFFERS"
	// Promoted: a partition was made writable here.
	Promoted = "PROMOTED"
	// SwitchoverReturned: a switchover whose node died was given up, and its source is open again.
	SwitchoverReturned = "SWITCHOVER_RETURNED"
	// SourceLeftClosed: such a source could not be asked to open, and an operator must.
	SourceLeftClosed = "SOURCE_LEFT_CLOSED"
	// ClosedToWrites and OpenedToWrites: another cluster's mirror, or an operator, closed
	// partitions of this one for a switchover, or opened them again.
	ClosedToWrites = "CLOSED_FOR_SWITCHOVER"
	OpenedToWrites = "OPENED_AGAIN"
	// GroupClamped: at a failover a group's offset was beyond the promoted log, or ahead of its output.
	GroupClamped = "GROUP_CLAMPED"
	// SyncRemoved: a sync removed an ACL, credential, quota or topic setting here.
	SyncRemoved = "SYNC_REMOVED"
	// RemovalsHeld: a sync kept what the source appears to have lost.
	RemovalsHeld = "REMOVALS_HELD"
	// SourceStateLost: all of the source's topics disappeared at once.
	SourceStateLost = "SOURCE_STATE_LOST"
	// KeptCopyDropped: an operator deleted the copy of a topic that the source no longer has.
	KeptCopyDropped = "KEPT_COPY_DROPPED"
	// TopicSetAside: the copy of a deleted or recreated topic is no longer a topic here, and can be restored.
	TopicSetAside = "TOPIC_SET_ASIDE"
	// RouteChanged and RouteFailed: the route hook cut or moved the source's broker addresses, or did not.
	RouteChanged = "ROUTE_CHANGED"
	RouteFailed  = "ROUTE_FAILED"
)

// Add keeps and logs an event. A full journal forgets routine first: an outage
// of 10,000 partitions must not push out what was cut.
func (j *Journal) Add(l *slog.Logger, e status.Event) {
	isRoutine := slices.Contains(routine, e.Kind)
	j.mu.Lock()
	j.seq = max(j.seq+1, int64(e.At)*1000) // rises over restarts too
	e.Seq, e.Node = j.seq, j.node
	j.events = append(j.events, e)
	j.noteRun(e)
	if len(j.events) > journalMax+journalMax/4 { // seldom, so that a flood costs each event little
		j.trimLocked()
	}
	j.mu.Unlock()
	if j.metrics != nil {
		j.metrics.Count.WithLabelValues(e.Kind).Inc()
	}
	if j.sink != nil && !isRoutine {
		if line, err := json.Marshal(e); err == nil {
			j.sink.Append(line)
		}
	}
	level := slog.LevelInfo
	switch {
	case slices.Contains(lost, e.Kind):
		level = slog.LevelWarn
	case isRoutine:
		level = slog.LevelDebug
	}
	l.Log(context.Background(), level, e.Message, "mirror", e.Mirror, "kind", e.Kind, "topic", e.Topic, "partition", e.Partition, "from", e.From, "to", e.To, "vault", e.VaultID)
}

// trimLocked forgets the oldest events beyond journalMax, routine first.
func (j *Journal) trimLocked() {
	surplus := len(j.events) - journalMax
	drop := func(only func(*status.Event) bool) {
		kept := j.events[:0]
		for i := range j.events {
			if surplus > 0 && only(&j.events[i]) {
				surplus--
				continue
			}
			kept = append(kept, j.events[i])
		}
		clear(j.events[len(kept):])
		j.events = kept
	}
	if surplus > 0 {
		drop(func(e *status.Event) bool { return slices.Contains(routine, e.Kind) })
		drop(func(*status.Event) bool { return true })
	}
}

// List returns the events, oldest first.
func (j *Journal) List() []status.Event {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.trimLocked()
	return slices.Clone(j.events)
}
