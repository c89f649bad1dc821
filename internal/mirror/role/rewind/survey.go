package rewind

import (
	"cmp"
	"context"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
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
}

// surveyResponse has the times of the responding node's clock.
type surveyResponse struct {
	Node       types.BrokerID            `json:"node"`
	Now        types.Millis              `json:"now"`
	ReadAt     types.Millis              `json:"readAt"`
	FetchDelay types.Millis              `json:"fetchDelay"`
	Led        map[string][]ledPartition `json:"led,omitempty"`
	Earlier    setback.Progress          `json:"earlier,omitzero"`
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
	// clocks has how far the clock of each node that has responded is ahead of this one's.
	clocks map[types.BrokerID]types.Millis
}

func takesPart(mirror string) func(*meta.Topic, *meta.Partition) bool {
	return func(_ *meta.Topic, p *meta.Partition) bool { return host.FollowsSource(p.Record, mirror) }
}

func (s *Service) survey(ctx context.Context, mirror string, request surveyRequest) surveyed {
	image, includes := s.env.Node.Image(), takesPart(mirror)
	found := surveyed{logs: map[types.TopicPartition]setback.Range{}, clocks: map[types.BrokerID]types.Millis{}}
	found.Reports, found.Interval = map[types.TopicPartition]setback.Report{}, s.interval()
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if includes(t, p) {
				found.Partitions = append(found.Partitions, types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number})
			}
		}
	}
	asked := s.env.Node.Now()
	responses := askWithin(ctx, host.ForSize(image, surveyLimit), func(ctx context.Context) ([]surveyResponse, error) {
		return opSurvey.Everywhere(ctx, s.peers, mirror, request)
	})
	slices.SortFunc(responses, func(a, b surveyResponse) int { return cmp.Compare(a.Node, b.Node) })
	for _, r := range responses {
		ahead := clockAhead(r.Now, asked, s.env.Node.Now())
		found.clocks[r.Node] = ahead
		found.ReadAt, found.FetchDelay = max(found.ReadAt, setback.Shift(r.ReadAt, -ahead)), max(found.FetchDelay, r.FetchDelay)
		found.earlier = append(found.earlier, r.Earlier.Shifted(-ahead))
		for topic, led := range r.Led {
			for _, l := range led {
				tp := types.TopicPartition{Topic: topic, Partition: l.Number}
				l.Copied = setback.Shift(l.Copied, -ahead)
				found.Reports[tp], found.logs[tp] = l.Report, l.Log
			}
		}
	}
	return found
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
	r := surveyResponse{Node: s.env.Node.NodeID(), ReadAt: m.Groups.ReadAt(), Led: map[string][]ledPartition{}}
	r.FetchDelay = 2*types.Millis(m.Copiers.LongestWait().Milliseconds()) + transit
	if request.Failover {
		r.Earlier = s.Progress(h.Mirror)
	}
	for _, l := range s.env.LedHere(image, takesPart(h.Mirror)) {
		view, isOpen := l.Partition.View()
		if !isOpen {
			continue
		}
		c := m.Copiers.Copier(l.ID)
		led := ledPartition{Number: l.Name.Partition, Report: setback.Report{Fetched: c.HasSeenSource()}}
		led.Lags = c.Lags(view.LogEnd)
		end := view.HighWatermark
		if request.Failover {
			end = view.LogEnd
			if point, isListed := request.Ends[l.Name.Topic][l.Name.Partition]; isListed && point < end {
				end, led.Truncated = point, true
			}
			led.Log = setback.Range{Start: view.LogStart, End: end}
		}
		rec, _ := image.Partition(l.ID.Topic, l.ID.Number)
		led.Copied = c.CompleteAt(end, image.SourceOffsets(l.ID, rec.Mirror))
		r.Led[l.Name.Topic] = append(r.Led[l.Name.Topic], led)
	}
	r.Now = s.env.Node.Now()
	return r, nil
}
