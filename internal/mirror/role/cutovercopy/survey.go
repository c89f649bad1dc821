package cutovercopy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
)

var opSurvey = peer.Operation[request, []localLog]{Name: "cutover-copy-survey", Timeout: peer.QueryTimeout}

// localLog is a leader's log in the topic that has a copy's name.
type localLog struct {
	types.TopicPartition
	End           types.Offset `json:"end"`
	HighWatermark types.Offset `json:"highWatermark"`
	Transactional bool         `json:"transactional,omitempty"`
}

func (s *Service) surveyHere(ctx context.Context, h peer.Header, r request) (logs []localLog, err error) {
	image, copies, err := s.resolve(ctx, h.Mirror, r)
	for _, c := range copies {
		for _, p := range partitionsOf(image, c) {
			part, isHeld := s.Env.Node.Partition(p.ID.Topic, p.ID.Number)
			if !isHeld || p.Record.Leader != s.Env.Node.NodeID() {
				continue
			}
			if l := part.Log(); l != nil {
				view := l.View()
				logs = append(logs, localLog{part.Name(), view.LogEnd, view.HighWatermark, l.Version().Transactional})
			}
		}
	}
	return logs, err
}

// partitionsOf returns those of the local topic that has a copy's name.
func partitionsOf(image *meta.Image, c *meta.CutoverCopy) (list []*meta.Partition) {
	t, exists := image.TopicByName(c.Plan.Name)
	if !exists {
		return nil
	}
	for p := range image.PartitionsOf(t.ID) {
		if p.Record != nil {
			list = append(list, p)
		}
	}
	return list
}

// isRelated reports whether a partition belongs to the topic that was returned, or mirrors the one that Kafka got.
func isRelated(c *meta.CutoverCopy, p *meta.Partition) bool {
	isMirrorOfIt := p.Record.Mirror != nil && p.Record.Mirror.SourceTopicID == c.Plan.KafkaID
	return p.ID.Topic == c.Plan.ID || p.ID.Topic == c.Plan.KafkaID || isMirrorOfIt
}

// hasKafkasLog reports whether a partition has left the records behind that were written here.
func hasKafkasLog(rec *meta.PartitionRecord) bool {
	return rec.IsMirror() && rec.Mirror.Copied && !rec.Mirror.WasWritable
}

// standing is how the topic that has a copy's name compares with the copy.
type standing int

const (
	// behind: the mirror has not copied all partitions up to the copy's ends.
	behind standing = iota
	caughtUp
	// unknown: a leader has not reported.
	unknown
	// inPlace: the copy's own logs are still there, behind their fence.
	inPlace
	// superseded: the topic is in use here, or Kafka has deleted or recreated it.
	superseded
)

// survey is what the leaders have reported about the topics of some copies.
type survey struct {
	image *meta.Image
	loss  *meta.SourceLoss
	logs  map[types.TopicPartition]localLog
	// fault is why leaders may be missing.
	fault error
}

func (s *Service) survey(ctx context.Context, m *Mirror, copies []*meta.CutoverCopy) survey {
	v := survey{image: s.Env.Node.Image(), loss: m.Link.SourceLoss(), logs: map[types.TopicPartition]localLog{}}
	nodes, err := opSurvey.Everywhere(ctx, s.Peers, m.Link.Name, requestFor(s.Env, copies))
	for _, l := range slices.Concat(nodes...) {
		v.logs[l.TopicPartition] = l
	}
	v.fault = err
	return v
}

func (v survey) logOf(c *meta.CutoverCopy, partition int32) (localLog, bool) {
	l, isKnown := v.logs[types.TopicPartition{Topic: c.Plan.Name, Partition: partition}]
	return l, isKnown
}

func (v survey) standingOf(c *meta.CutoverCopy) standing {
	partitions := partitionsOf(v.image, c)
	isMirror := func(p *meta.Partition) bool { return p.Record.IsMirror() }
	isGone := func(p *meta.Partition) bool {
		return !isRelated(c, p) || sourceloss.IsOrphan(p.Record) && !sourceloss.Includes(v.loss, c.Plan.Name)
	}
	switch {
	case len(partitions) == 0:
		return behind
	case slices.ContainsFunc(partitions, isGone):
		return superseded
	case !slices.ContainsFunc(partitions, isMirror) && partitions[0].Record.Writable:
		return superseded
	case !slices.ContainsFunc(partitions, isMirror):
		return inPlace
	}
	result := caughtUp
	if len(partitions) < len(c.Ends) {
		result = behind
	}
	for _, p := range partitions {
		n := int(p.ID.Number)
		l, isKnown := v.logOf(c, p.ID.Number)
		switch {
		case p.Record.Writable && (n >= len(c.Ends) || isKnown && l.End != c.Ends[n] || isPromotedSince(p.Record, c)):
			return superseded
		case isFenced(p):
			result = behind
		case n >= len(c.Ends) || c.State == meta.CutoverCopied || losesNothing(c, p):
		case !isKnown:
			result = unknown
		case result == unknown:
		case !hasKafkasLog(p.Record) || l.HighWatermark < c.Plan.KafkaEnd(n):
			result = behind
		}
	}
	return result
}

// isFenced reports whether a partition is still behind the return's fence. That stays while others of its topic are mirrored.
func isFenced(p *meta.Partition) bool {
	return !p.Record.IsMirror() && !p.Record.Writable && p.Record.Fence != nil
}

// losesNothing reports whether a partition of a copy is empty, or was mirrored up to its end before the failover.
func losesNothing(c *meta.CutoverCopy, p *meta.Partition) bool {
	n, promotions := int(p.ID.Number), p.Record.Promotions
	end := c.Ends[n]
	isShared := p.ID.Topic == c.Plan.ID && len(promotions) > 0 && promotions[len(promotions)-1].LogEnd >= end
	return end == c.Plan.KafkaEnd(n) && (end == 0 || isShared)
}

func isPromotedSince(rec *meta.PartitionRecord, c *meta.CutoverCopy) bool {
	made := rec.LastPromotion()
	return made != nil && made.At >= c.At
}

// having returns the copies with a standing.
func (v survey) having(copies []*meta.CutoverCopy, wanted standing) []*meta.CutoverCopy {
	return where(copies, func(c *meta.CutoverCopy) bool { return v.standingOf(c) == wanted })
}

// hasTransactions reports whether a topic is known to be the output or the input of transactions.
func (v survey) hasTransactions(m *Mirror, c *meta.CutoverCopy) bool {
	isTransactional := func(p *meta.Partition) bool {
		l, _ := v.logOf(c, p.ID.Number)
		return l.Transactional
	}
	return c.Transactional || m.IsInput(c.Plan.Name) || slices.ContainsFunc(partitionsOf(v.image, c), isTransactional)
}

// mayHaveTransactions also counts those in the part of Kafka's log that has not been mirrored.
func (v survey) mayHaveTransactions(m *Mirror, c *meta.CutoverCopy) bool {
	isAbsent := len(partitionsOf(v.image, c)) == 0 // the mirror knows nothing about its groups
	return isAbsent || v.hasTransactions(m, c) || m.MayBeTransactional([]types.TopicPartition{{Topic: c.Plan.Name}})
}

// heldBack returns those of some topics that have caught up, and that a consistent failover must take back nevertheless.
// The cutover is a consistent point. The topics with transactions all go back to it if one of them has to, or if the
// mirror has no later point for them.
func (s *Service) heldBack(ctx context.Context, m *Mirror, v survey, caught, late []*meta.CutoverCopy) ([]*meta.CutoverCopy, error) {
	linked := where(caught, func(c *meta.CutoverCopy) bool { return v.hasTransactions(m, c) })
	if len(linked) == 0 || slices.ContainsFunc(late, func(c *meta.CutoverCopy) bool { return v.mayHaveTransactions(m, c) }) {
		return linked, nil
	}
	point, err := s.Point(ctx, m.Link.Name, namesOf(caught))
	if _, hasNone := errors.AsType[*core.Refusal](err); hasNone {
		return linked, nil
	} else if err != nil {
		return nil, fmt.Errorf("cannot compare the consistent point with the cutover: %w", err)
	}
	for _, c := range caught {
		for n := range c.Ends {
			if point[types.TopicPartition{Topic: c.Plan.Name, Partition: int32(n)}] < c.Plan.KafkaEnd(n) {
				return linked, nil
			}
		}
	}
	return nil, nil
}
