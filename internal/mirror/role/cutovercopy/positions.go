package cutovercopy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/storage/history"
)

var opCommit = peer.Operation[commitRequest, committed]{Name: "cutover-copy-commit", Timeout: peer.OperationTimeout}

// groupsPerCommit bounds the size of a request.
const groupsPerCommit = 500

type commitRequest struct {
	request
	Groups map[string][]position `json:"groups"`
	// Raise is set if higher positions stay.
	Raise bool `json:"raise,omitempty"`
}

type position struct {
	types.TopicPartition
	Offset   types.Offset `json:"offset"`
	Metadata string       `json:"metadata,omitempty"`
}

// committed sorts the groups that a node coordinates.
type committed struct {
	Done []string `json:"done,omitempty"`
	// InUse have members.
	InUse []string `json:"inUse,omitempty"`
}

// positions returns the groups' positions at the cutover, with inMirror as Kafka's offsets. A share group's are its start offsets.
func (l listing) positions(copies []*meta.CutoverCopy, inMirror bool) map[string][]position {
	byGroup := map[string][]position{}
	for _, c := range copies {
		for _, o := range l.positionsOf(c) {
			p := position{types.TopicPartition{Topic: c.Plan.Name, Partition: o.Partition}, min(o.Offset, c.Ends[o.Partition]), o.Metadata}
			if shifts := c.Plan.Partitions[o.Partition].Map; inMirror && len(shifts) > 0 {
				p.Offset, p.Metadata = shifts.Position(p.Offset), group.PortableMetadata(p.Metadata)
			}
			byGroup[o.Group] = append(byGroup[o.Group], p)
		}
	}
	return byGroup
}

// commitPositions gives groups their positions, and returns those that have members. If the mirror's topics stay, it only
// raises positions.
func (s *Service) commitPositions(ctx context.Context, mirror string, left map[string][]position, inMirror bool,
) (inUse []string, faults error) {
	for some := range slices.Chunk(slices.Sorted(maps.Keys(left)), groupsPerCommit) {
		request := commitRequest{request: requestFor(s.Env, nil), Groups: map[string][]position{}, Raise: inMirror}
		for _, name := range some {
			request.Groups[name] = left[name]
		}
		nodes, err := opCommit.Everywhere(ctx, s.Peers, mirror, request)
		faults = errors.Join(faults, err)
		for _, n := range nodes {
			inUse = append(inUse, n.InUse...)
			for _, name := range slices.Concat(n.Done, n.InUse) {
				delete(left, name)
			}
		}
	}
	if len(left) == 0 {
		return inUse, nil
	}
	names := phrase.Names(slices.Sorted(maps.Keys(left)))
	return nil, errors.Join(fmt.Errorf("no coordinator has taken the positions of %s", names), faults)
}

func (l listing) positionsOf(c *meta.CutoverCopy) []history.GroupOffset {
	t := l.topics[c.Plan.Name]
	if t == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(t.Offsets), func(o history.GroupOffset) bool {
		return o.Offset < 0 || int(o.Partition) >= len(c.Ends)
	})
}

func (s *Service) commitHere(ctx context.Context, h peer.Header, r commitRequest) (out committed, err error) {
	if _, _, err := s.resolve(ctx, h.Mirror, r.request); err != nil { // a coordinator that has yet to see the deletion would drop them
		return out, err
	}
	names := slices.Sorted(maps.Keys(r.Groups))
	results, faults := make([]coordinator.SyncResult, len(names)), make([]error, len(names))
	err = clock.Each(ctx, len(names), atOnce, func(i int) {
		results[i], faults[i] = s.commitGroup(ctx, names[i], r.Groups[names[i]], r.Raise)
	})
	for i, name := range names {
		switch {
		case err != nil || faults[i] != nil: // most have another coordinator
		case results[i].HasMembers:
			out.InUse = append(out.InUse, name)
		default:
			out.Done = append(out.Done, name)
		}
	}
	return out, err
}

func (s *Service) commitGroup(ctx context.Context, name string, positions []position, raise bool) (coordinator.SyncResult, error) {
	present := map[types.TopicPartition]types.Offset{}
	if raise {
		committed, err := s.Env.Groups.ListCommitted(ctx, name)
		if err != nil {
			return coordinator.SyncResult{}, err
		}
		for _, o := range committed {
			present[o.TopicPartition] = o.Offset
		}
	}
	var offsets []coordinator.OffsetAndMeta
	ends := map[types.TopicPartition]types.Offset{}
	for _, p := range positions {
		if at, has := present[p.TopicPartition]; has && at >= p.Offset {
			continue
		}
		o := coordinator.OffsetAndMeta{
			TopicPartition: p.TopicPartition, Offset: p.Offset, LeaderEpoch: types.NoLeaderEpoch, Metadata: p.Metadata,
		}
		if !raise { // the topic is in use already, and a repeated failover must not undo a commit
			o.DespiteMembers, o.Promotion = true, takenBackAt(s.Env.Node.Image(), p.TopicPartition)
		}
		offsets = append(offsets, o)
		ends[p.TopicPartition] = p.Offset
	}
	if len(offsets) == 0 {
		return coordinator.SyncResult{}, nil
	}
	return s.Env.Groups.SyncOffsetsWithin(ctx, name, offsets, ends)
}

// takenBackAt describes the promotion with which a partition was created from its copy.
func takenBackAt(image *meta.Image, tp types.TopicPartition) coordinator.Cut {
	cut := coordinator.Cut{TopicPartition: tp, OwnEpoch: math.MaxInt32} // the deleted topic's commits can have any epoch
	_, rec := host.PartitionByName(image, tp)
	if made := rec.LastPromotion(); made != nil {
		cut.OwnSince = made.At
	}
	return cut
}
