package rewind

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/groupsync"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
)

const (
	// surveyLimit is how long a silent node delays a survey.
	surveyLimit = 2 * time.Second
	// transit allows for the round trips of two fetches.
	transit types.Millis = 500
)

var opSurvey = peer.Operation[surveyRequest, surveyResponse]{Name: "rewind-survey", Timeout: peer.QueryTimeout}

type surveyRequest struct {
	// Failover asks about the logs as they would be promoted. Otherwise only what is replicated counts.
	Failover bool                              `json:"failover,omitempty"`
	Ends     map[string]map[int32]types.Offset `json:"ends,omitempty"`
	// Hold stops the sync of the offsets on Topics first, so that none is stored that the survey does not cover.
	Hold   bool     `json:"hold,omitempty"`
	Topics []string `json:"topics,omitempty"`
	// onlyHere asks no other node.
	onlyHere bool
}

// surveyResponse has the times of the responding node's clock.
type surveyResponse struct {
	Node       types.BrokerID            `json:"node"`
	Now        types.Millis              `json:"now"`
	ReadAt     types.Millis              `json:"readAt"`
	FetchDelay types.Millis              `json:"fetchDelay"`
	Led        map[string][]ledPartition `json:"led,omitempty"`
	SourceEnds groupsync.SourceEnds      `json:"sourceEnds,omitzero"`
	Earlier    setback.Progress          `json:"earlier,omitzero"`
	Promoted   []promotedPartition       `json:"promoted,omitempty"`
}

type ledPartition struct {
	Number int32 `json:"n"`
	setback.Report
	Log setback.Range `json:"log,omitzero"`
}

// surveyed has all times on this node's clock.
type surveyed struct {
	setback.Survey
	earlier []setback.Progress
	logs    map[types.TopicPartition]setback.Range
	// tails has the partitions that were promoted earlier.
	tails map[types.TopicPartition]TailTimes
	// clocks has how far the clock of each node that has responded is ahead of this one's.
	clocks map[types.BrokerID]types.Millis
}

func takesPart(mirror string) func(*meta.Topic, *meta.Partition) bool {
	return func(_ *meta.Topic, p *meta.Partition) bool { return host.FollowsSource(p.Record, mirror) }
}

func (s *Service) survey(ctx context.Context, mirror string, request surveyRequest) surveyed {
	image, includes := s.env.Node.Image(), takesPart(mirror)
	found := surveyed{logs: map[types.TopicPartition]setback.Range{}, clocks: map[types.BrokerID]types.Millis{}}
	found.Reports, found.tails = map[types.TopicPartition]setback.Report{}, map[types.TopicPartition]TailTimes{}
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if includes(t, p) {
				found.Partitions = append(found.Partitions, types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number})
			}
		}
	}
	asked := s.env.Node.Now()
	var responses []surveyResponse
	if !request.onlyHere {
		responses = askWithin(ctx, host.ForSize(image, surveyLimit), func(ctx context.Context) ([]surveyResponse, error) {
			return opSurvey.Everywhere(ctx, s.peers, mirror, request)
		})
	}
	isOwn := func(r surveyResponse) bool { return r.Node == s.env.Node.NodeID() }
	needsOwn := request.onlyHere || request.Failover // without any response, no offset would look ahead
	if needsOwn && !slices.ContainsFunc(responses, isOwn) {
		if own, err := s.surveyHere(ctx, peer.Header{Mirror: mirror}, request); err == nil {
			responses = append(responses, own)
		}
	}
	slices.SortFunc(responses, func(a, b surveyResponse) int { return cmp.Compare(a.Node, b.Node) })
	for _, r := range responses {
		ahead := clockAhead(r.Now, asked, s.env.Node.Now())
		found.clocks[r.Node] = ahead
		found.ReadAt, found.FetchDelay = max(found.ReadAt, setback.Shift(r.ReadAt, -ahead)), max(found.FetchDelay, r.FetchDelay)
		found.earlier = append(found.earlier, r.Earlier.Shifted(-ahead))
		for _, p := range r.Promoted {
			found.tails[p.TopicPartition] = TailTimes{Absent: setback.Shift(p.Absent, -ahead), Quiet: setback.Shift(p.Quiet, -ahead)}
		}
		for topic, led := range r.Led {
			for _, l := range led {
				tp := types.TopicPartition{Topic: topic, Partition: l.Number}
				l.Copied, l.Log.EmptyUntil = setback.Shift(l.Copied, -ahead), setback.Shift(l.Log.EmptyUntil, -ahead)
				found.Reports[tp], found.logs[tp] = l.Report, l.Log
			}
		}
	}
	for _, r := range responses {
		found.confirm(r.SourceEnds.Ends, setback.Shift(r.SourceEnds.At, -found.clocks[r.Node]))
	}
	return found
}

// require fails unless some nodes have responded.
func (found surveyed) require(nodes []types.BrokerID) error {
	for _, id := range nodes {
		if _, hasResponded := found.clocks[id]; !hasResponded {
			return fmt.Errorf("node %d has not responded in time", id)
		}
	}
	return nil
}

// confirm takes the end offsets that a node read from the source after a time.
func (found surveyed) confirm(ends map[string]map[int32]types.Offset, at types.Millis) {
	for tp, log := range found.logs {
		if end, isRead := ends[tp.Topic][tp.Partition]; isRead {
			found.Confirm(tp, log.End, end, at)
		}
	}
}

// clockAhead returns the least difference that explains a time which another node took between two of this one's.
// Clocks that agree therefore stay as they are, however long the request took.
func clockAhead(theirs, before, after types.Millis) types.Millis {
	return theirs - min(max(theirs, before), after)
}

func (s *Service) surveyHere(ctx context.Context, h peer.Header, request surveyRequest) (surveyResponse, error) {
	m := host.AwaitRun(ctx, s.mirrorOf, h.Mirror)
	if m == nil {
		return surveyResponse{}, peer.ErrNoResult
	}
	image := s.env.Node.Image()
	if request.Hold {
		m.Groups.Hold(ctx, request.Topics)
	}
	r := surveyResponse{Node: s.env.Node.NodeID(), Led: map[string][]ledPartition{}}
	r.ReadAt, r.SourceEnds = m.Groups.LastRead()
	r.FetchDelay = 2*types.Millis(m.Copiers.LongestWait().Milliseconds()) + transit
	r.Promoted = s.promotedHere(image, h.Mirror)
	if request.Failover {
		r.Earlier = s.Progress(h.Mirror)
	}
	for _, l := range s.env.LedHere(image, takesPart(h.Mirror)) {
		view, isOpen := l.Partition.View()
		if !isOpen {
			continue
		}
		c := m.Copiers.Copier(l.ID)
		rec, _ := image.Partition(l.ID.Topic, l.ID.Number)
		stored := image.SourceOffsets(l.ID, rec.Mirror)
		led := ledPartition{Number: l.Name.Partition, Log: setback.Range{Start: view.LogStart, End: view.HighWatermark}}
		if request.Failover {
			led.Log.End = view.LogEnd
			if point, isListed := request.Ends[l.Name.Topic][l.Name.Partition]; isListed && point < view.LogEnd {
				led.Log.End, led.Truncated = point, true
			}
			if at := c.CompleteAt(view.LogStart, stored); at > 0 {
				led.Log.EmptyUntil = at + r.FetchDelay
			}
		}
		led.Copied = c.CompleteAt(led.Log.End, stored)
		if led.Truncated { // a leader that has restarted has no fetch from that time
			led.Copied = max(led.Copied, m.SampledAt(l.Name, led.Log.End))
		}
		r.Led[l.Name.Topic] = append(r.Led[l.Name.Topic], led)
	}
	r.Now = s.env.Node.Now()
	return r, nil
}
