package exactlyonce

import (
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/txn/offsetlog"
	"tidemark/internal/protocol/source"
)

// What check and failover report about exactly-once applications.

// offsetsLogLag is how far the reader may be behind before it is reported.
const offsetsLogLag types.Millis = 30_000

// uncovered returns why a consistent failover would not include consumer offsets, or nil.
func (h *History) uncovered(s offsetlog.State) error {
	if h.copiers.SourceIsMirror() {
		return errors.New("the source is itself a mirror, and its offsets are not part of transactions")
	}
	return s.Uncovered
}

func (h *History) report(s offsetlog.State) {
	if h.link.Record().Want == meta.WantStopped {
		h.link.Health.Forget(syncTransactions)
		return
	}
	notes := []verdict.Note{h.coverage(s, h.Now())}
	if notes[0].Level == verdict.Pass {
		h.link.Health.OK(syncTransactions)
	}
	if s.CheckpointErr != nil {
		notes = append(notes, verdict.Note{Area: verdict.ExactlyOnce, Level: verdict.Warn,
			Detail: fmt.Sprintf("the transaction history's checkpoint is unusable: %v", s.CheckpointErr), Fix: "check the node's first log directory"})
	}
	h.link.Health.Note(syncTransactions, notes)
}

// coverage reports what a consistent failover would do for offsets, and always names the groups that need one.
func (h *History) coverage(s offsetlog.State, now types.Millis) verdict.Note {
	n := verdict.Note{Area: verdict.ExactlyOnce, Level: verdict.Warn}
	switch why, lag := h.uncovered(s), now-s.ReadUntil; {
	case why != nil:
		n.Detail, n.Fix = "consumer offsets are not covered by a consistent failover: "+why.Error(), h.fixFor(why)
		if errors.Is(why, offsetlog.ErrDenied) || errors.Is(why, offsetlog.ErrHidden) {
			n.ID = "offsets-unreadable"
			if h.MayHaveTransactions() {
				n.Level = verdict.Fail
			}
		}
	case s.ReadUntil >= 0 && lag > offsetsLogLag:
		// Every node reports this, and only equal texts are merged, so the age has whole minutes.
		n.Detail = fmt.Sprintf("the source's %s was last read to its end over %s ago; "+
			"a consistent failover keeps the transactions and offsets committed until then",
			txnhistory.OffsetsTopic, mirrorconfig.Duration(max(lag-lag%60_000, offsetsLogLag)))
		if down, _ := h.link.Health.Last(host.SyncMetadata); down == "" && h.link.SourceLoss() == nil {
			n.Fix = "check that the mirror runs, that the topic's leaders are reachable, and the mirror user's fetch quota"
		}
	case s.OutOfReach:
		n.Detail = "the mirror lags further than the transaction history goes back, so a consistent failover may be rejected"
		n.Fix = "tidemark mirror wait " + h.link.Name
	default:
		n.Level, n.Detail = verdict.Pass, "a consistent failover covers consumer offsets"
	}
	if groups := h.groupNames(now); groups != "" {
		n.Detail += "; these groups commit in transactions: " + groups
	}
	return n
}

// namedGroups is a result of groupNames, and when it expires.
type namedGroups struct {
	text  string
	until types.Millis
}

// groupNames names a few transactional groups and counts the rest. Listing them reads every
// offset, so a long list is reused for 2 ms per group.
func (h *History) groupNames(now types.Millis) string {
	if last := h.named.Load(); last != nil && now < last.until {
		return last.text
	}
	groups := status.GroupsOn(h.TransactionalGroups(), nil)
	next := namedGroups{phrase.Names(groups), now + types.Millis(2*len(groups))}
	h.named.Store(&next)
	return next.text
}

func (h *History) fixFor(why error) string {
	switch {
	case errors.Is(why, offsetlog.ErrDenied):
		return h.link.Client.Config().GrantCommand("Read", source.TopicResource(txnhistory.OffsetsTopic))
	case errors.Is(why, offsetlog.ErrHidden):
		return "accept this finding if exactly-once applications can bear repeated records after a crash"
	case errors.Is(why, errHistoryOff):
		return "tidemark mirror alter " + h.link.Name + " --config mirror.transaction.sample.ms=250"
	}
	return ""
}

// TransactionalGroups lists the mirrored groups that commit offsets in transactions, with their
// mirrored topics. It needs no source.
func (h *History) TransactionalGroups() []status.TransactionalGroup {
	reader := h.current()
	if reader == nil {
		return nil
	}
	var groups []status.TransactionalGroup
	f, image := h.link.Filter(), h.link.Node.Image()
	listed := map[[2]string]bool{}
	for _, key := range reader.Keys() {
		pair := [2]string{key.Group, key.Topic}
		if listed[pair] {
			continue
		}
		if _, rec := host.PartitionByName(image, key.TopicPartition); f.Group(key.Group) && rec != nil && rec.Mirror != nil && rec.Mirror.Name == h.link.Name {
			listed[pair] = true
			groups = append(groups, status.TransactionalGroup{Group: key.Group, Topics: []string{key.Topic}})
		}
	}
	return status.MergeGroups(groups)
}

// uncoveredWarning is for a failover that cannot determine which groups use transactions.
func (h *History) uncoveredWarning(why error) string {
	text := fmt.Sprintf("Consumer offsets are not covered: %v. Exactly-once applications may repeat or skip records.", why)
	if groups := h.groups.WithOffsets(); len(groups) > 0 {
		text += " Groups at risk if they use transactions: " + phrase.Names(groups) + "."
	}
	return text
}

// PlainFailoverWarnings names the groups whose offsets may not match their output.
func (h *History) PlainFailoverWarnings(topics []string) (notes []note.Note) {
	if !h.supported() {
		return nil
	}
	if why := h.state().Uncovered; why != nil { // nothing shows that any group uses transactions
		notes = note.Notice.Of("").For(h.uncoveredWarning(why))
	}
	for groups := range slices.Chunk(status.GroupsOn(h.TransactionalGroups(), topics), groupsPerLine) {
		notes = append(notes, note.Loss.Of("").For("Groups at risk: "+phrase.Names(groups)+
			". They commit offsets in transactions, and without a consistent point they may repeat records.")...)
	}
	return notes
}

// groupsPerLine is as many as phrase.Names shows in full.
const groupsPerLine = 5
