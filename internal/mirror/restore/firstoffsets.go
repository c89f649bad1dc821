package restore

import (
	"context"
	"errors"
	"maps"
	"slices"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/history"
)

// Kafka does not record where a group began to read. So, as in a failover, a group that had no offset at an earlier time
// goes back no further than its first commit, unless all restored records of the partition are newer than that time.

var opFirst = newOperation[firstRequest, map[string][]status.PastOffset]("history-first-offsets", peer.OperationTimeout)

type firstRequest struct {
	After  types.Millis    `json:"after"`
	Groups map[string]bool `json:"groups"`
}

func (s *Service) firstHere(_ context.Context, mirror string, r firstRequest) (map[string][]status.PastOffset, error) {
	past, err := s.d.History.At(mirror, r.After)
	if errors.Is(err, history.ErrNoHistory) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	recorded, err := past.FirstOffsets(r.Groups)
	first := map[string][]status.PastOffset{}
	for name, offsets := range recorded {
		for at, o := range offsets {
			first[name] = append(first[name], status.PastOffset{
				Topic: at.Topic, Partition: at.Partition, TopicID: at.TopicID, Offset: o.Offset, Metadata: o.Metadata,
			})
		}
	}
	return first, err
}

// addFirstOffsets completes the state of an earlier time with such first commits, and returns their groups.
func (s *Service) addFirstOffsets(ctx context.Context, p *plan, at types.Millis, offsets groupOffsets, earlier *sourceState) []string {
	starts, missing := p.starts(), map[string][]types.TopicPartition{}
	request := firstRequest{After: at, Groups: map[string]bool{}}
	for name, list := range offsets {
		then := byPartition(earlier.Offsets[name])
		for tp := range byPartition(list) {
			_, existed := then[tp]
			if _, isRestored := starts[tp]; isRestored && !existed {
				missing[name], request.Groups[name] = append(missing[name], tp), true
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	hadRecords := map[types.TopicPartition]bool{}
	for tp, state := range s.statesAt(ctx, p, at) {
		hadRecords[tp] = state.then != nil && state.then.High > state.restored.Start
	}
	nodes, _ := opFirst.askAll(ctx, s, p.Mirror, request) // without a first commit, a group starts at the log start
	added := map[string][]status.PastOffset{}
	for _, n := range nodes {
		for name, list := range n.Body {
			for _, o := range list {
				tp := types.TopicPartition{Topic: o.Topic, Partition: o.Partition}
				if hadRecords[tp] && o.Offset > starts[tp] && slices.Contains(missing[name], tp) {
					added[name] = append(added[name], o)
				}
			}
		}
	}
	if earlier.Offsets == nil {
		earlier.Offsets = map[string][]status.PastOffset{}
	}
	for name, list := range added {
		slices.SortFunc(list, func(a, b status.PastOffset) int { return int(b.Offset - a.Offset) }) // the last, and lowest, counts
		earlier.Offsets[name] = append(earlier.Offsets[name], list...)
	}
	return slices.Collect(maps.Keys(added))
}

func (p *plan) warnOfNewGroups(names []string) {
	p.warnOf(note.Warning.Of("groups-new"), slices.Compact(slices.Sorted(slices.Values(names))),
		"These groups are newer than the time to which groups are set back, and go no further than their first commit. "+
			"If one has processed records before that, reset it to where it began: %s.")
}
