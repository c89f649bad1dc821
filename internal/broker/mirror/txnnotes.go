package mirror

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/broker/mirror/offsetlog"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/core/verdict"
	"tidemark/internal/source"
)

// What check and failover report about exactly-once applications.

var errLevelTooLow = fmt.Errorf("the cluster's %s is below %d", meta.FeatureMetadata, meta.LevelSourceState)

// offsetsLogLag is how far the reader may be behind before it is reported.
const offsetsLogLag types.Millis = 30_000

// uncovered returns why a consistent failover would not include consumer offsets, or nil.
func (h *txnHistory) uncovered(s offsetlog.State) error {
	if h.run.m.o.Node.Image().FeatureLevel(meta.FeatureMetadata) < meta.LevelSourceState {
		return errLevelTooLow
	}
	for _, c := range h.run.all() {
		if leader := c.leader.Load(); leader != nil && leader.isMirror {
			return errors.New("the source is itself a mirror, and its offsets are not part of transactions")
		}
	}
	return s.Uncovered
}

func (h *txnHistory) report(s offsetlog.State) {
	if h.run.record.Load().Want == meta.WantStopped {
		h.run.health.forget(syncTransactions)
		return
	}
	notes := []verdict.Note{h.coverage(s)}
	if notes[0].Level == verdict.Pass {
		h.run.health.ok(syncTransactions)
	}
	if s.CheckpointErr != nil {
		notes = append(notes, verdict.Note{Area: verdict.ExactlyOnce, Level: verdict.Warn,
			Detail: fmt.Sprintf("the transaction history's checkpoint is unusable: %v", s.CheckpointErr), Fix: "check the node's first log directory"})
	}
	h.run.health.note(syncTransactions, notes)
}

func (h *txnHistory) coverage(s offsetlog.State) verdict.Note {
	n := verdict.Note{Area: verdict.ExactlyOnce, Level: verdict.Warn}
	switch why, lag := h.uncovered(s), h.Now()-s.ReadUntil; {
	case why != nil:
		n.Detail, n.Fix = "consumer offsets are not covered by a consistent failover: "+why.Error(), h.fixFor(why)
	case s.ReadUntil >= 0 && lag > offsetsLogLag:
		n.Detail = fmt.Sprintf("the source's %s was last read to its end %s ago; a consistent failover drops the transactions since", txnhistory.OffsetsTopic, millis(lag).Round(time.Second))
		n.Fix = "check that the mirror runs, that the topic's leaders are reachable, and the mirror user's fetch quota"
	case s.OutOfReach:
		n.Detail = "the mirror lags further than the transaction history goes back, so a consistent failover may be rejected"
		n.Fix = "tidemark mirror wait " + h.run.name
	default:
		n.Level, n.Detail = verdict.Pass, "a consistent failover covers consumer offsets"
		if groups := h.transactionalGroups(s, nil); len(groups) > 0 {
			n.Detail += "; these groups commit in transactions and need --consistent: " + verdict.Names(groups)
		}
	}
	return n
}

func (h *txnHistory) fixFor(why error) string {
	switch {
	case errors.Is(why, offsetlog.ErrDenied):
		return h.run.client.Config().GrantCommand("Read", source.TopicResource(txnhistory.OffsetsTopic))
	case errors.Is(why, errLevelTooLow):
		return "tidemark cluster upgrade"
	case errors.Is(why, errHistoryOff):
		return "tidemark mirror alter " + h.run.name + " --config mirror.transaction.sample.ms=250"
	}
	return ""
}

// transactionalGroups lists the mirrored groups that commit offsets of the topics in transactions.
func (h *txnHistory) transactionalGroups(s offsetlog.State, topics []string) []string {
	f, groups := h.run.filter.Load(), map[string]bool{}
	for _, key := range s.Keys {
		if !groups[key.Group] && f.group(key.Group) && f.topic(key.Topic) && (part{Topics: topics}).names(key.Topic) {
			groups[key.Group] = true
		}
	}
	return slices.Sorted(maps.Keys(groups))
}

// uncoveredWarning is for a failover that cannot determine which groups use transactions.
func (h *txnHistory) uncoveredWarning(why error) string {
	text := fmt.Sprintf("Consumer offsets are not covered: %v. Exactly-once applications may repeat or skip records.", why)
	if groups := h.run.groups.withOffsets(); len(groups) > 0 {
		text += " Groups at risk if they use transactions: " + verdict.Names(groups) + "."
	}
	return text
}

// plainFailoverWarnings names the groups whose offsets may not match their output.
func (m *Mirrors) plainFailoverWarnings(name string, topics []string) []string {
	r := m.run(name)
	if r == nil || !r.history.supported() {
		return nil
	}
	s := r.history.state()
	if s.Uncovered != nil {
		return []string{r.history.uncoveredWarning(s.Uncovered)}
	}
	var lines []string
	for groups := range slices.Chunk(r.history.transactionalGroups(s, topics), groupsPerLine) {
		lines = append(lines, "Groups at risk: "+verdict.Names(groups)+". They commit offsets in transactions, and without --consistent they may repeat or skip records.")
	}
	return lines
}

// groupsPerLine is as many as verdict.Names shows in full.
const groupsPerLine = 5
