package copier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/base/clock"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/readahead"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

// Before Kafka 3.1 a fetch names its topic and carries no topic id, so the response may come from a
// topic that was recreated since the last one. Such a response changes the log only after a later
// request has found the original topic (R36). A deleted topic never returns, so the response was its own.

// topicIDVersion is the first version of Fetch that identifies topics by id.
const topicIDVersion = 13

// errOtherTopic ends the session. The next one compares the logs and gives the partition its lasting reason.
var errOtherTopic = errors.New("the source's topic no longer continues this copy and may have been recreated")

func (set *Set) isByName(fetchVersion int16) bool {
	return fetchVersion < topicIDVersion && !set.link.Rules.TrustsTopicNames
}

// confirmReply confirms a session's response if it can append, delete or truncate records.
func (c *Copier) confirmReply(ctx context.Context, w *want, p *source.FetchedPartition, kind replica.AnswerKind) error {
	switch {
	case kind == replica.AnswerDiverging, kind == replica.AnswerOutOfRange:
		return c.confirmID(ctx, w.leader) // without an id, the state machine compares the records
	case kind != replica.AnswerData, w.fetch.Peek:
		return nil
	}
	view, _ := c.part.View()
	deletes := p.LogStart > max(view.LogStart, types.Offset(w.leader.confirmedStart.Load()))
	if len(p.Records) == 0 && !deletes {
		return nil
	}
	if err := c.confirmTopic(ctx, w.leader, w.fetch.Request.Offset, p.LogStart); err != nil {
		return err
	}
	w.leader.confirmedStart.Store(int64(p.LogStart))
	return nil
}

// confirmChunk confirms a parallel range. One confirmation covers all ranges that arrived before it began.
func (c *Copier) confirmChunk(ctx context.Context, w *want, chunk *readahead.Chunk) error {
	if at := w.leader.confirmedAt.Load(); at != nil && chunk.Arrived.Before(*at) {
		return nil
	}
	began := clock.Now(ctx)
	if err := c.confirmTopic(ctx, w.leader, w.fetch.Request.Offset, chunk.LogStart); err != nil {
		return err
	}
	w.leader.confirmedAt.Store(&began)
	return nil
}

// confirmTopic compares the last batch below end that both logs hold. If retention or compaction
// has left none among the last few, only the topic id can tell.
func (c *Copier) confirmTopic(ctx context.Context, leader *sourceLeader, end, sourceStart types.Offset) error {
	for range core.ProbesMax {
		if end <= max(sourceStart, 0) {
			break
		}
		probed, err := c.set.compareLast(ctx, c, leader, core.Probe{Below: end, LeaderEpoch: leader.epoch})
		switch {
		case err != nil:
			return err
		case probed.Result == core.ProbeSame:
			return nil
		case probed.Result == core.ProbeDifferent:
			return fmt.Errorf("%w: the batch at offset %d differs", errOtherTopic, probed.Base)
		}
		end = probed.Base
	}
	return c.confirmID(ctx, leader)
}

// confirmID requires the id with which the session began. Kafka 2.8 to 3.0 have ids in Metadata only.
func (c *Copier) confirmID(ctx context.Context, leader *sourceLeader) error {
	if leader.topic.IsZero() {
		return nil
	}
	md, err := c.link.Client.Metadata(ctx, []string{c.tp.Topic})
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(md.Topics, func(t source.Topic) bool { return t.ID == leader.topic }) {
		return fmt.Errorf("%w: its id is no longer %s", errOtherTopic, leader.topic)
	}
	return nil
}

// confirmingSource confirms the downloads of a repair or a refetch, which replace parts of the log.
type confirmingSource struct {
	host.Source
	c *Copier
}

// FetchAt implements host.Source.
func (s confirmingSource) FetchAt(ctx context.Context, broker types.BrokerID, ask source.FetchPartition) (*source.FetchedPartition, *source.FetchAnswer, error) {
	p, response, err := s.Source.FetchAt(ctx, broker, ask)
	if err != nil || len(p.Records) == 0 || !s.c.set.isByName(response.Version) {
		return p, response, err
	}
	view, _ := s.c.part.View()
	leader := &sourceLeader{broker: broker, epoch: ask.CurrentEpoch, topic: ask.TopicID}
	if err := s.c.confirmTopic(ctx, leader, view.LogEnd, p.LogStart); err != nil {
		response.Release()
		return nil, nil, err
	}
	return p, response, nil
}
