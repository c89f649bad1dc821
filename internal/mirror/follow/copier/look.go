package copier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/logread"
)

// SourceView is what a verb has seen of its source: one look for many partitions,
// with what is needed to ask on.
type SourceView struct {
	client host.Source
	asks   mirroredAsker
	at     map[types.TopicPartition]*looked
	faults map[types.TopicPartition]error
}

// ViewSource looks at the source's partitions, as a copier's look-up does (R18).
func ViewSource(ctx context.Context, env *host.Env, s *config.Mirror, client host.Source, md *source.Metadata, list []host.LedPartition) *SourceView {
	topics := make(map[string]*source.Topic, len(md.Topics))
	for i := range md.Topics {
		topics[md.Topics[i].Name] = &md.Topics[i]
	}
	out := &SourceView{client: client, asks: asksMirrored(env, s), at: make(map[types.TopicPartition]*looked, len(list)), faults: map[types.TopicPartition]error{}}
	byLeader := map[types.BrokerID][]*looked{}
	for _, l := range list {
		k, failed := leaderOf(&Copier{tp: l.Name, gone: goneLooks}, md, topics[l.Name.Topic])
		if failed.Reason != "" {
			out.faults[l.Name] = &core.Refusal{Reason: failed.Reason, Detail: failed.Detail}
			continue
		}
		k.source.ClusterID = md.ClusterID
		byLeader[k.leader.broker] = append(byLeader[k.leader.broker], k)
	}
	for _, broker := range slices.Sorted(maps.Keys(byLeader)) {
		out.ends(ctx, broker, byLeader[broker])
	}
	return out
}

func (view *SourceView) ends(ctx context.Context, broker types.BrokerID, list []*looked) {
	starts, ends, told, err := rangesOf(ctx, view.client, broker, list)
	if err == nil && told == nil {
		err = view.asks.ask(ctx, view.client, broker, list)
	}
	for _, k := range list {
		tp := k.c.tp
		switch {
		case err != nil:
			view.faults[tp] = err
			continue
		case starts[tp].Code != 0 || ends[tp].Code != 0:
			code := host.FirstCode(starts[tp], ends[tp])
			view.faults[tp] = &core.Refusal{Reason: reasonOfCode(code), Detail: "the source returned " + code.String() + " for its offsets"}
			continue
		}
		if told != nil {
			if failed := k.takeLineage(told[tp]); failed.Reason != "" {
				view.faults[tp] = &core.Refusal{Reason: failed.Reason, Detail: failed.Detail}
				continue
			}
		}
		k.source.LogStart, k.source.LogEnd = starts[tp].Offset, max(starts[tp].Offset, ends[tp].Offset)
		view.at[tp] = k
	}
}

// rangesOf asks one leader for log starts and ends, fenced by the look's epochs, and for timelines.
func rangesOf(ctx context.Context, client host.Source, broker types.BrokerID, list []*looked) (starts, ends map[types.TopicPartition]source.OffsetAnswer, told map[types.TopicPartition]source.Lineage, err error) {
	if starts, ends, err = host.ListRanges(ctx, client, broker, queriesOf(list)); err != nil {
		return nil, nil, nil, err
	}
	told, err = lineages(ctx, client, broker, list)
	return starts, ends, told, err
}

// asker asks the source's leader of one partition whether the logs agree, without taking records.
func (view *SourceView) asker(ctx context.Context, k *looked) core.Ask {
	return func(r replica.Request) (replica.Reply, error) {
		reply := replica.Reply{To: r, LogStart: types.NoOffset, HighWatermark: types.NoOffset}
		p, a, err := view.client.FetchAt(ctx, k.leader.broker, source.FetchPartition{
			TopicPartition: k.c.tp, TopicID: k.leader.topic, Offset: r.Offset, CurrentEpoch: r.LeaderEpoch, LastEpoch: r.LastEpoch, MaxBytes: 1,
			OmitLastEpoch: k.leader.noEpochs.Load(), NoRecords: true,
		})
		if err != nil {
			return reply, err
		}
		check := newEpochCheck(view.client, &k.leader, p, a.Version)
		reply.LogStart, reply.HighWatermark = p.LogStart, p.HighWatermark
		code, diverging, fault := p.Code, p.Diverging, p.Err
		a.Release()
		switch {
		case fault != nil:
			return reply, fault
		case code == source.CodeOffsetOutOfRange:
			reply.Kind, reply.LogStart = replica.AnswerOutOfRange, types.NoOffset
		case code == source.CodeFencedLeaderEpoch:
			reply.Kind = replica.AnswerFenced
		case code == source.CodeUnknownLeaderEpoch:
			reply.Kind = replica.AnswerUnknownEpoch
		case code != 0:
			return reply, &core.Refusal{Reason: reasonOfCode(code), Detail: "the source returned " + code.String()}
		case diverging != nil:
			reply.Kind, reply.Diverging = replica.AnswerDiverging, replica.EpochEnd{Epoch: diverging.Epoch, End: diverging.End}
		}
		switch code, err := check.complete(ctx, &reply, false); {
		case errors.Is(err, errFetchWithoutEpoch):
			return view.asker(ctx, k)(r)
		case err != nil:
			return reply, err
		case code != 0:
			return reply, &core.Refusal{Reason: reasonOfCode(code), Detail: "the source returned " + code.String()}
		}
		if reply.Kind == replica.AnswerData && reply.LogStart >= r.Offset {
			yes, err := view.vouches(ctx, k, r.LastEpoch, r.Offset)
			if err != nil {
				return reply, err
			}
			reply.Vouch = replica.VouchNo
			if yes {
				reply.Vouch = replica.VouchYes
			}
		}
		return reply, nil
	}
}

// vouches asks whether the source's history reaches down to an epoch (R28).
func (view *SourceView) vouches(ctx context.Context, k *looked, epoch types.LeaderEpoch, offset types.Offset) (bool, error) {
	return vouched(ctx, view.client, k.c.tp, &k.leader, epoch, offset)
}

// vouched is the question of core.AskVouch.
func vouched(ctx context.Context, client host.Source, tp types.TopicPartition, leader *sourceLeader, epoch types.LeaderEpoch, offset types.Offset) (bool, error) {
	if epoch == leader.epoch && !leader.isMirror {
		// A leader that clients write to has its own epoch in its history (R3). Asked,
		// it answers with its log end, as for an epoch that it does not know.
		return true, nil
	}
	ask := func(e types.LeaderEpoch) (source.EpochAnswer, error) {
		answers, err := client.EpochEnds(ctx, leader.broker, []source.EpochQuery{{TopicPartition: tp, CurrentEpoch: leader.epoch, Epoch: e}})
		return answers[tp], err
	}
	a, err := ask(epoch)
	if err != nil || a.Code == 0 && a.Epoch == epoch && a.End > offset {
		return err == nil, err
	}
	a, err = ask(epoch + 1)
	return err == nil && a.Code == 0 && a.Epoch == epoch, err
}

// Snapshot is a partition's log and record at one moment, and the base of the batch that holds an offset.
func Snapshot(ctx context.Context, p host.Partition) (core.Own, *meta.PartitionRecord, meta.Revision, error) {
	var own core.Own
	var rec *meta.PartitionRecord
	var rev meta.Revision
	err := p.Do(ctx, func(o host.Owned) error {
		rec, rev = o.Record()
		if rec == nil || o.Log() == nil {
			return errors.New("the partition can't be read here")
		}
		if !o.Leading() {
			return errors.New("this node does not lead the partition at the moment")
		}
		own = (&Copier{}).own(o)
		return nil
	})
	if err != nil && ctx.Err() != nil { // the shard may still be writing
		return core.Own{}, nil, 0, err
	}
	return own, rec, rev, err
}

// DryRun plays a start at one partition.
func (view *SourceView) DryRun(ctx context.Context, l host.LedPartition, pol core.Policy) (plan core.Plan, own core.Own, rec *meta.PartitionRecord, rev meta.Revision, err error) {
	if err = view.faults[l.Name]; err != nil {
		return plan, own, nil, 0, err
	}
	k := view.at[l.Name]
	if k == nil {
		return plan, own, nil, 0, fmt.Errorf("%s was not checked at the source", l.Name)
	}
	if own, rec, rev, err = Snapshot(ctx, l.Partition); err != nil {
		return plan, own, rec, rev, err
	}
	plan, err = core.DryRun(rec, pol, k.source, &own, logread.BatchBase(l.Partition.Log()), view.asker(ctx, k))
	return plan, own, rec, rev, err
}

// Source returns what was seen of a partition whose dry run succeeded.
func (view *SourceView) Source(tp types.TopicPartition) core.Source { return view.at[tp].source }

// TopicID returns the id of a partition's topic at the source, which is zero if the partition was not seen.
func (view *SourceView) TopicID(tp types.TopicPartition) (id types.TopicID) {
	if k := view.at[tp]; k != nil {
		id = k.source.TopicID
	}
	return id
}

// EndDiffers reports whether a partition was seen at the source with another end offset.
func (view *SourceView) EndDiffers(tp types.TopicPartition, end types.Offset) bool {
	k := view.at[tp]
	return k != nil && k.source.LogEnd != end
}

// Fault returns why a partition could not be seen, or nil.
func (view *SourceView) Fault(tp types.TopicPartition) error { return view.faults[tp] }

// Reject makes a partition's dry run fail with err.
func (view *SourceView) Reject(tp types.TopicPartition, err error) { view.faults[tp] = err }

// FindLeader returns the source's leader of a partition of topic t, and whether it runs Tidemark.
func FindLeader(ctx context.Context, client host.Source, tp types.TopicPartition, md *source.Metadata, t *source.Topic) (leader types.BrokerID, tidemark bool, err error) {
	k, failed := leaderOf(&Copier{tp: tp, gone: goneLooks}, md, t)
	if failed.Reason != "" {
		return types.NoBroker, false, fmt.Errorf("%s: %s", tp, failed.Detail)
	}
	told, err := lineages(ctx, client, k.leader.broker, []*looked{k})
	return k.leader.broker, told != nil, err
}
