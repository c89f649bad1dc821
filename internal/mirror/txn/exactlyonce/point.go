package exactlyonce

import (
	"slices"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
)

// Decide finds the consistent point in this node's history: an end offset for each of facts,
// and the consumer offsets that match them. The copy of a deleted topic is promoted whole and
// takes no part, because it would hold the point back at the time of the deletion.
func (h *History) Decide(facts []core.TxnFacts) (cuts core.Cuts, groups meta.CutGroups, err error) {
	var ends []types.Offset
	isKept := h.KeptCopies()
	live, places := make([]core.TxnFacts, 0, len(facts)), make([]int, 0, len(facts))
	for i := range facts {
		ends = append(ends, facts[i].End)
		if !isKept(facts[i].TopicPartition) {
			live, places = append(live, facts[i]), append(places, i)
		}
	}
	cuts, groups, err = h.decide(live)
	for i, end := range cuts.Ends {
		ends[places[i]] = end
	}
	cuts.Ends = ends
	return cuts, groups, err
}

// Completions returns the commit markers that a failover without a consistent point writes to a partition.
func (h *History) Completions(f *core.TxnFacts) []core.Completion {
	if len(f.Open) == 0 {
		return nil
	}
	reader := h.reader.Load()
	if reader == nil {
		return core.Completions(f, h.commits)
	}
	reader.Refine(f)
	// Without its offsets, the application repeats the transaction.
	return slices.DeleteFunc(core.Completions(f, h.commits), func(c core.Completion) bool { return reader.HasOpenOffsets(c.Producer) })
}

// DeferredStarts returns the source's log starts that were held back for a failover, and that its point does not need.
// saved are those in the metadata, which stand in for what an earlier leader had deferred.
func (h *History) DeferredStarts(
	cut *meta.ConsistentCut, saved map[types.TopicPartition]types.Offset,
) map[types.TopicPartition]types.Offset {
	reader := h.reader.Load()
	if reader == nil || cut == nil || !cut.Groups.Covered {
		return nil
	}
	if len(h.link.Record().HeldRemovals) > 0 || h.link.SourceLoss() != nil { // the source may have deleted them by accident
		return nil
	}
	resumesAt := func(key txnhistory.Key) types.Offset {
		if at, has := cut.Groups.Offsets[key.Group][key.Topic][key.Partition]; has {
			return at.Offset
		}
		return types.NoOffset
	}
	starts := map[types.TopicPartition]types.Offset{}
	for _, key := range reader.Keys() {
		if start, isSaved := saved[key.TopicPartition]; isSaved && !txnhistory.IsRepartition(key.Topic) {
			if lowest, isListed := starts[key.TopicPartition]; isListed {
				start = lowest
			}
			starts[key.TopicPartition] = min(start, resumesAt(key))
		}
	}
	for tp, start := range reader.StartsAtFailover(resumesAt) {
		starts[tp] = max(starts[tp], start)
	}
	return starts
}

// SampledAt returns when the source was last sampled with nothing beyond an offset, or -1.
func (h *History) SampledAt(tp types.TopicPartition, end types.Offset) types.Millis {
	if reader := h.current(); reader != nil {
		return reader.AbsentAt(tp, end)
	}
	return -1
}

// EachUse visits the partitions that each of the source's producers has lately consumed or written in a transaction.
func (h *History) EachUse(visit func(types.ProducerID, types.TopicPartition)) {
	if reader := h.current(); reader != nil {
		reader.Inputs(visit)
	}
	if h.source.Outputs != nil {
		h.source.Outputs(0, visit)
	}
}

// Undiscovered returns the facts of the partitions that transactions have first written to since the mirror last listed the
// source's topics, and that it has yet to find. A point must drop those transactions like any others that lack a part.
// An older partition that the listing lacks is hidden from the mirror's user.
//
// A commit whose decision has not been read may have such a partition too. The coordinators' topic stands in for it, so
// that the point drops that commit. It does so only beside the offsets topic, which is read no more often.
func (h *History) Undiscovered() (list []core.TxnFacts) {
	if h.source.Undiscovered == nil {
		return nil
	}
	listedAt, isUndiscovered := h.source.Undiscovered()
	if listedAt == 0 {
		return nil
	}
	written, readAt := map[types.TopicPartition]bool{}, h.txnTopics().Until
	h.source.Outputs(listedAt, func(_ types.ProducerID, tp types.TopicPartition) { written[tp] = true })
	for _, tp := range host.InOrder(written, host.Itself) {
		if isUndiscovered(tp) {
			list = append(list, core.TxnFacts{TopicPartition: tp, CompleteAt: listedAt, FromKnown: -1})
		}
	}
	if reader := h.current(); readAt > 0 && reader != nil && reader.State().Uncovered == nil {
		unread := types.TopicPartition{Topic: transactions.StateTopic}
		list = append(list, core.TxnFacts{TopicPartition: unread, CompleteAt: max(listedAt, readAt), FromKnown: -1})
	}
	return list
}

// KeptCopies returns a test for the partitions of topics that the source has deleted. They take no part in a point.
func (h *History) KeptCopies() func(types.TopicPartition) bool {
	image, loss := h.link.Node.Image(), h.link.SourceLoss()
	return func(tp types.TopicPartition) bool {
		_, rec := host.PartitionByName(image, tp)
		return sourceloss.IsOrphan(rec) && !sourceloss.Includes(loss, tp.Topic)
	}
}

// isRewritten reports whether the source's offsets on a partition may refer to another log. Those
// from before the source was lost or replaced do not: the history ends there.
func isRewritten(rec *meta.PartitionRecord) bool {
	if !host.IsOtherLog(rec) || sourceloss.IsOrphan(rec) {
		return false
	}
	reason, _ := core.ReasonOf(rec.Mirror.Reason)
	return reason != core.OtherCluster
}

func (h *History) decide(facts []core.TxnFacts) (cuts core.Cuts, groups meta.CutGroups, err error) {
	var point txnhistory.Point
	var refusal *core.Refusal
	state := h.withoutReader()
	evidence := core.Evidence{Commits: h.commits, Rules: h.link.Rules.Point}
	if reader := h.current(); reader != nil {
		point, state, refusal = reader.Point(facts, evidence)
	} else {
		point.Cuts, refusal = core.ConsistentCuts(facts, evidence)
	}
	if refusal != nil {
		return cuts, groups, refusal
	}
	if why := h.uncovered(state); why != nil {
		groups.Warnings = []string{h.uncoveredWarning(why)}
		return point.Cuts, groups, nil
	}
	groups = h.groupsAt(facts, point)
	groups.Warnings = append(groups.Warnings, h.unrestored(facts, groups)...)
	return point.Cuts, groups, nil
}

// unrestored warns of transactional groups for which the point has no offsets, because the
// source has lost their records in its offsets topic.
func (h *History) unrestored(facts []core.TxnFacts, groups meta.CutGroups) []string {
	var topics []string
	for i := range facts {
		topics = append(topics, facts[i].Topic)
	}
	without := slices.DeleteFunc(slices.Clone(h.TransactionalGroups()), func(g status.TransactionalGroup) bool { return len(groups.Offsets[g.Group]) > 0 })
	names := status.GroupsOn(without, slices.Compact(topics))
	if len(topics) == 0 || len(names) == 0 {
		return nil
	}
	return []string{"Groups at risk: " + phrase.Names(names) + ". The source no longer has their transactional offsets, so they keep the offsets that were last copied and may repeat or skip records."}
}

// groupsAt selects the offsets to restore.
func (h *History) groupsAt(facts []core.TxnFacts, point txnhistory.Point) meta.CutGroups {
	image, f := h.link.Node.Image(), h.link.Filter()
	starts := make(map[types.TopicPartition]types.Offset, len(facts))
	for i := range facts {
		starts[facts[i].TopicPartition] = facts[i].Start
	}
	out := meta.CutGroups{Covered: true}
	var deleted []string
	for _, c := range point.Offsets {
		if _, rec := host.PartitionByName(image, c.TopicPartition); rec == nil || !f.Group(c.Group) || isRewritten(rec) {
			continue
		}
		out.Set(c.Group, c.TopicPartition, meta.CutOffset{Offset: c.Offset, Epoch: c.Epoch, Metadata: c.Metadata})
		if c.Offset >= 0 && c.Offset < starts[c.TopicPartition] {
			deleted = append(deleted, c.Group+" on "+c.TopicPartition.String())
		}
	}
	if len(deleted) > 0 {
		out.Warnings = []string{"These groups will miss input that is already deleted: " + phrase.Names(deleted) + "."}
	}
	return out
}
