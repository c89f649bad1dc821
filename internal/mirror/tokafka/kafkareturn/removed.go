package kafkareturn

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vault"
)

// removedEntry is one node's copy of records that a restore has removed from the source.
type removedEntry struct {
	savedTail
	// Successor is set unless they are of the topic that was restored. Start is the entry's first offset.
	Successor bool
	Start     types.Offset
}

// describeRemoved finds the part of an entry that was committed after the restored time. Below the restored end, an entry
// can also have records that had expired or had been compacted away here, which a replay must not bring back.
func describeRemoved(t meta.ReplacedTopic, e vault.Entry) removedEntry {
	out := removedEntry{Successor: e.TopicID != t.OfID, Start: e.From}
	out.SavedTail = status.SavedTail{Topic: e.Topic, Partition: e.Partition, From: e.From, To: e.To, Records: e.Records,
		Entry: e.ID, RewrittenProducers: t.Replay.Rewritten}
	out.Replayed = isReplayedInto(e, e.Topic)
	isUndecided := func(r vault.Replay) bool { return r.Topic == e.Topic && r.Undecided }
	out.Partial = !e.IsReplayed() && slices.ContainsFunc(e.Replays, isUndecided)
	out.Divergence = restoredEnd(t, int(e.Partition), e.At, out.Successor)
	out.KafkaID, out.SavedAt = e.TopicID, e.At
	allNewer := out.Successor && e.Cause == vault.CauseSourceTail // it begins after the last copy of an older record
	switch {
	case allNewer || int(e.Partition) >= len(t.Ends):
	case e.To > t.Ends[e.Partition]:
		out.From = max(e.From, t.Ends[e.Partition])
	default:
		out.Older = true
		out.Divergence = nil // the restored records can be newer
	}
	return out
}

// restoredEnd returns where the restored records of a partition end at the source, or nil if that is unknown.
func restoredEnd(t meta.ReplacedTopic, n int, savedAt types.Millis, successor bool) *meta.Divergence {
	d := &meta.Divergence{TopicID: t.KafkaID, At: savedAt, Renumbered: t.Renumber || successor}
	switch {
	case n >= len(t.Ends):
	case !t.Renumber:
		d.Offset = t.Ends[n]
	case n < len(t.Replay.Divergences):
		d.Offset = t.Replay.Divergences[n].Offset
	default:
		return nil
	}
	return d
}

// repartitionedEnds returns the restoredEnd of every partition, if an entry's topic had another number of them.
func repartitionedEnds(t meta.ReplacedTopic, e savedTail) (ends []meta.Divergence) {
	if !slices.Contains(t.Repartitioned, e.KafkaID) {
		return nil
	}
	for n := range t.Ends {
		ends = append(ends, *cmp.Or(restoredEnd(t, n, e.SavedAt, true), &meta.Divergence{}))
	}
	return ends
}

// addSteps adds what remains to do after a restore that has ended.
func (r *Restorer) addSteps(ctx context.Context, st *status.ReturnStatus) error {
	rec, err := r.svc.mirror(st.Mirror)
	if err != nil || rec.SourceRestore == nil {
		return err
	}
	st.Secured = mirrorconfig.IsSecured(rec)
	h := r.svc.holdingsOf(ctx, st.Mirror)
	st.Owed = h.notOffered()
	r.addRemoved(st, rec.SourceRestore.ToSource.Replaced, h)
	steps := stepsAfterRestore(rec.SourceRestore, st)
	st.Message, st.Findings = append(st.Message, note.Messages(steps)...), append(st.Findings, steps...)
	return nil
}

func replacedByName(replaced []meta.ReplacedTopic) map[string]meta.ReplacedTopic {
	topics := map[string]meta.ReplacedTopic{}
	for _, t := range replaced {
		topics[t.Name] = t
	}
	return topics
}

// addRemoved lists the entries of the newest restore that has replaced topics, in the order of their replay.
func (r *Restorer) addRemoved(st *status.ReturnStatus, replaced []meta.ReplacedTopic, h holdings) {
	topics, expected := replacedByName(replaced), 0
	for _, t := range replaced {
		expected += len(t.Entries)
	}
	if expected == 0 {
		return
	}
	found, silent := h.removed(topics), h.err
	all := inReplayOrder(found)
	for _, e := range all {
		advice := topics[e.Topic].Replay
		e.RewrittenProducers, e.OwnTransactions = advice.Rewritten, advice.Own
		e.Repartitioned = repartitionedEnds(topics[e.Topic], e.savedTail)
		e.KeyPartitions = int32(len(topics[e.Topic].Ends))
		list := &st.Unrecovered
		switch scope := advice.Scope; {
		case e.Older && e.Replayed:
			continue
		case e.Older:
			list = &st.ToReview
		case scope == meta.ReplayNone:
			list = &st.Rewritten
		case e.Replayed:
			list = &st.Replayed
		case scope == meta.ReplayReview:
			list = &st.Withheld
		}
		*list = append(*list, e.SavedTail)
	}
	if len(all) < expected { // with all nodes up, they have been purged
		st.Unsearched = phrase.Names(downBrokers(r.svc.env.Node.Image()))
		if silent != nil {
			st.Unsearched = phrase.Brief(silent.Error())
		}
	}
}

// inReplayOrder keeps one copy of each entry, which is a replayed one if there is any.
// If the nodes' histories gave them different records of one range, the fullest entry comes first.
func inReplayOrder(all []removedEntry) []removedEntry {
	rank := map[bool]int{true: 1}
	compare := func(a, b removedEntry) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), rank[a.Successor]-rank[b.Successor],
			cmp.Compare(a.Start, b.Start), cmp.Compare(a.To, b.To), cmp.Compare(b.Records, a.Records), cmp.Compare(a.Entry, b.Entry))
	}
	slices.SortFunc(all, func(a, b removedEntry) int { return cmp.Or(compare(a, b), rank[b.Replayed]-rank[a.Replayed]) })
	return slices.CompactFunc(all, func(a, b removedEntry) bool { return compare(a, b) == 0 })
}

// warnOfUnreplayed returns a note if another replacement would take the place of one that still needs its replay.
func (r *Restorer) warnOfUnreplayed(ctx context.Context, name string) []string {
	st, err := r.Status(ctx, name)
	if err != nil || len(st.Unrecovered) == 0 {
		return nil
	}
	var entries []string
	for _, t := range st.Unrecovered {
		entries = append(entries, t.Entry)
	}
	return []string{fmt.Sprintf("The records that the previous restore removed have not been replayed. Replay them first if you "+
		"want them, because afterwards that takes one command for each entry: %s.", phrase.Names(entries))}
}
