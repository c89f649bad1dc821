package restore

import (
	"cmp"
	"fmt"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/history"
)

// offer is what one node can restore of a partition.
type offer struct {
	Topic     types.TopicID `json:"topic"`
	Partition int32         `json:"partition"`
	history.Extent
	Fault string `json:"fault,omitempty"`
	// Gap is set if the node does not know the chosen time. Watched means that it would have noticed.
	Gap     *history.Gap `json:"gap,omitempty"`
	Watched bool         `json:"watched,omitempty"`
	// Source is what the replica had seen of the source, if it was the leader.
	Source *history.SourceRange `json:"source,omitempty"`

	node types.BrokerID
}

type plannedPartition struct {
	history.Extent
	// afterPoint counts the stored offsets that are left out because they follow the consistent point.
	afterPoint types.Offset
	// holders create identical replicas. The first had the chosen state.
	holders []types.BrokerID
	// source is nil if no leader had seen the source.
	source *history.SourceRange
}

// sourceStart returns the source's log start, or -1.
func (p plannedPartition) sourceStart() types.Offset {
	if p.source == nil {
		return types.NoOffset
	}
	return p.source.Start
}

// choose picks the replicas that a partition is restored from. compacted says that its topic was
// compacted at the chosen time, or is now.
func choose(offers []offer, compacted bool) (p plannedPartition, fault string) {
	current, fault := currentOffers(offers)
	var usable []offer
	start, high, transactional := types.Offset(0), types.Offset(0), false
	for _, o := range current {
		// One replica can have missed both writes and deletions.
		start, high, transactional = max(start, o.Start), max(high, o.High), transactional || o.Transactional
		compacted = compacted || o.Compacted || o.Unchecked
		if o.Source != nil && (p.source == nil || o.Source.Start > p.source.Start) {
			p.source = o.Source
		}
		if o.Fault == "" {
			usable = append(usable, o)
		} else {
			fault = fmt.Sprintf("broker %d: %s", o.node, o.Fault)
		}
	}
	if len(usable) == 0 {
		return p, fault
	}
	slices.SortStableFunc(usable, func(a, b offer) int { return cmp.Or(cmp.Compare(b.End, a.End), cmp.Compare(a.doubts(), b.doubts())) })
	best := usable[0]
	p.Extent, p.holders = best.Extent, []types.BrokerID{best.node}
	p.Start, p.High, p.Transactional = min(start, best.End), high, transactional
	// Each replica compacts on its own, and what it fetched later may have been compacted. So of a
	// compacted partition the other replicas copy the best one. Otherwise a replica that was only
	// a few fetches behind has received the same batches since.
	for _, o := range usable[1:] {
		if !compacted && (o.End == best.End || o.Watched && o.End == o.High) {
			p.holders = append(p.holders, o.node)
		}
	}
	return p, ""
}

// doubts ranks offers that reach equally far: the leader, then followers, then unchecked logs.
func (o offer) doubts() int {
	switch {
	case o.Unchecked:
		return 2
	case o.Source == nil:
		return 1
	}
	return 0
}

// currentOffers returns the offers of replicas that were in sync at the chosen time, and the
// reason to give if there are none.
func currentOffers(offers []offer) (current []offer, fault string) {
	fault = "no node that responded had a replica of it"
	hasLeader := slices.ContainsFunc(offers, func(o offer) bool { return o.Gap == nil && o.Source != nil })
	for _, o := range offers {
		switch {
		case o.Gap != nil:
			fault = fmt.Sprintf("on broker %d %s", o.node, gapAdvice(status.HistoryGap(*o.Gap)))
			if o.Source != nil && o.Gap.Cause == history.GapUnreachable && !hasLeader {
				return nil, fault // the followers had only what their leader had
			}
		case o.OutOfSync:
			fault = fmt.Sprintf("the replica on broker %d was not in sync then; start the nodes that are down", o.node)
		default:
			current = append(current, o)
		}
	}
	return current, fault
}
