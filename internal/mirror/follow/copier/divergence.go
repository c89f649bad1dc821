package copier

import (
	"context"
	"errors"

	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

// divergenceVersion is the first version of Fetch that reports a diverging epoch.
const divergenceVersion = 12

// errFetchWithoutEpoch asks for the same fetch again, now that sourceLeader.noEpochs is set.
var errFetchWithoutEpoch = errors.New("the source's log has no leader epochs")

// epochCheck finds a divergence that a fetch response could not report: that of an
// old broker, or of a log in message format v0 or v1, which has no leader epochs.
type epochCheck struct {
	client host.Source
	tp     types.TopicPartition
	leader *sourceLeader
	// compared: the fetch carried our last epoch, and the broker understands it.
	compared bool
}

func newEpochCheck(client host.Source, leader *sourceLeader, p *source.FetchedPartition, version int16) epochCheck {
	return epochCheck{client: client, tp: p.TopicPartition, leader: leader, compared: version >= divergenceVersion && !p.Asked.OmitLastEpoch}
}

// complete turns the reply into a divergence if there is one. agreed says that an
// earlier reply in this session has been checked. A non-zero code is the partition's error.
func (e epochCheck) complete(ctx context.Context, reply *replica.Reply, agreed bool) (source.Code, error) {
	q := reply.To
	outOfRange := reply.Kind == replica.AnswerOutOfRange && !(e.compared && e.leader.isTidemark)
	unchecked := reply.Kind == replica.AnswerData && !e.compared && !agreed && !e.leader.noEpochs.Load()
	if q.LastEpoch < 0 || !outOfRange && !unchecked {
		return 0, nil
	}
	answers, err := e.client.EpochEnds(ctx, e.leader.broker, []source.EpochQuery{{TopicPartition: e.tp, CurrentEpoch: q.LeaderEpoch, Epoch: q.LastEpoch}})
	switch a := answers[e.tp]; {
	case err != nil || a.Code != 0:
		return a.Code, err
	case a.End >= 0:
		if !e.compared && (a.Epoch < q.LastEpoch || a.End < q.Offset) {
			reply.Kind, reply.Diverging = replica.AnswerDiverging, replica.EpochEnd{Epoch: a.Epoch, End: a.End}
		}
	case outOfRange && q.LastEpoch <= q.LeaderEpoch: // a leader with any epoch history would have found an end
		return e.withoutEpochs(ctx, reply)
	}
	return 0, nil
}

// withoutEpochs proposes the source's end as the point of divergence. The batch
// below it is compared before anything is truncated.
func (e epochCheck) withoutEpochs(ctx context.Context, reply *replica.Reply) (source.Code, error) {
	if e.compared { // Kafka rejects any fetch that names an epoch as out of range
		e.leader.noEpochs.Store(true)
		return 0, errFetchWithoutEpoch
	}
	q := reply.To
	ends, err := host.ListAt(ctx, e.client, e.leader.broker, []source.OffsetQuery{{TopicPartition: e.tp, CurrentEpoch: q.LeaderEpoch}}, source.Latest)
	end := ends[e.tp]
	if err == nil && end.Code == 0 && end.Offset < q.Offset {
		reply.Kind, reply.Diverging = replica.AnswerDiverging, replica.EpochEnd{Epoch: q.LastEpoch, End: end.Offset}
	}
	return end.Code, err
}
