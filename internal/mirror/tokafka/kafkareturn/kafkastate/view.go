package kafkastate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

// quietPeriod is how long topics must get no records before they are saved and deleted.
const quietPeriod = time.Second

// BusyError names topics that are being written.
type BusyError []string

func (e BusyError) Error() string {
	return "stop the producers of these topics at the source, and let their transactions end: " + phrase.Names(e)
}

// Spans returns the offsets of those topics that Kafka has.
func (view View) Spans(ctx context.Context, kafka source.Writer, topics []string) (map[string]meta.SavedTopic, error) {
	spans, _, err := view.SpansAndOpen(ctx, kafka, topics)
	return spans, err
}

// SpansAndOpen also reports which topics have an open transaction or unreplicated records.
func (view View) SpansAndOpen(
	ctx context.Context, kafka source.Writer, topics []string,
) (spans map[string]meta.SavedTopic, open map[string]bool, err error) {
	return view.spans(ctx, kafka, topics, nil)
}

// spans takes a partition for empty if it has the tolerated error.
func (view View) spans(
	ctx context.Context, kafka source.Writer, topics []string, tolerated error,
) (spans map[string]meta.SavedTopic, open map[string]bool, err error) {
	var parts []types.TopicPartition
	for _, name := range view.Existing(topics) {
		for n := range view.Topics[name].Partitions {
			parts = append(parts, types.TopicPartition{Topic: name, Partition: int32(n)})
		}
	}
	bounds := view.Bounds(ctx, kafka, parts)
	spans, open = map[string]meta.SavedTopic{}, map[string]bool{}
	for _, p := range parts {
		b, s := bounds[p], spans[p.Topic]
		if b.Err != nil && !errors.Is(b.Err, tolerated) {
			return nil, nil, fmt.Errorf("%s: %w", p, b.Err)
		}
		spans[p.Topic] = meta.SavedTopic{
			ID: view.Topics[p.Topic].ID, Starts: append(s.Starts, b.Start), Ends: append(s.Ends, b.End),
		}
		open[p.Topic] = open[p.Topic] || b.Stable < b.End
	}
	return spans, open, nil
}

// AwaitQuiet returns the topics' offsets, or a busyError if they are being written.
func AwaitQuiet(ctx context.Context, kafka source.Writer, view View, topics []string) (map[string]meta.SavedTopic, error) {
	before, err := view.Spans(ctx, kafka, topics)
	if err != nil || len(before) == 0 {
		return before, err
	}
	host.Sleep(ctx, quietPeriod)
	after, open, err := view.SpansAndOpen(ctx, kafka, topics)
	busy := slices.DeleteFunc(view.Existing(topics), func(name string) bool {
		return !open[name] && slices.Equal(before[name].Ends, after[name].Ends)
	})
	if err == nil && len(busy) > 0 {
		err = BusyError(busy)
	}
	return after, err
}

// View is Kafka's metadata. Topics holds those that exist.
type View struct {
	*source.Metadata
	Topics map[string]*source.Topic
}

// ReadView reads Kafka's metadata of topics.
func ReadView(ctx context.Context, w source.Writer, topics []string) (View, error) {
	md, err := w.Metadata(ctx, topics)
	if err != nil {
		return View{}, err
	}
	view := View{md, map[string]*source.Topic{}}
	for i, t := range md.Topics {
		if t.Code == source.CodeNone {
			view.Topics[t.Name] = &md.Topics[i]
		} else if t.Code != source.CodeUnknownTopicOrPartition {
			return view, source.Rejection("Kafka's topic "+t.Name, t.Code, nil)
		}
	}
	return view, nil
}

// IsNewOnGuest reports whether Kafka has made a return's guest the first leader of a new partition, which it is about to move.
func (view View) IsNewOnGuest() bool {
	for _, t := range view.Topics {
		for _, p := range t.Partitions {
			if p.HasGuest && p.Leader == types.NoBroker && p.LeaderEpoch == 0 {
				return true
			}
		}
	}
	return false
}

// Leader returns the leader of a partition that Kafka has.
func (view View) Leader(tp types.TopicPartition) types.BrokerID {
	return view.Topics[tp.Topic].Partitions[tp.Partition].Leader
}

type boundsByPartition = map[types.TopicPartition]*source.Bounds

// Bounds returns the offsets of the partitions that Kafka has.
func (view View) Bounds(
	ctx context.Context, w source.Writer, parts []types.TopicPartition,
) map[types.TopicPartition]*source.Bounds {
	out, byLeader := map[types.TopicPartition]*source.Bounds{}, map[types.BrokerID][]types.TopicPartition{}
	for _, p := range parts {
		if t := view.Topics[p.Topic]; t == nil || int(p.Partition) >= len(t.Partitions) {
			continue
		}
		switch at := view.Topics[p.Topic].Partitions[p.Partition]; {
		case at.Leader != types.NoBroker:
			byLeader[at.Leader] = append(byLeader[at.Leader], p)
		case at.HasGuest:
			out[p] = &source.Bounds{Err: source.ErrGuest}
		default:
			out[p] = &source.Bounds{Err: fmt.Errorf("%s has no leader at Kafka", p)}
		}
	}
	read := func(ctx context.Context, leader types.BrokerID, own []types.TopicPartition) (boundsByPartition, error) {
		return w.Bounds(ctx, leader, own), nil
	}
	found, _ := source.AskBrokers(ctx, byLeader, read) // each partition has its own error
	maps.Copy(out, found)
	return out
}

// EpochEnds returns the offset up to which no batch of a partition has a later leader epoch than the given one.
// That is types.NoOffset if Kafka does not know the epoch. Partitions without a responding leader are left out.
func (view View) EpochEnds(
	ctx context.Context, w source.Writer, epochs map[types.TopicPartition]types.LeaderEpoch,
) map[types.TopicPartition]types.Offset {
	byLeader := map[types.BrokerID][]source.EpochQuery{}
	for tp, epoch := range epochs {
		t := view.Topics[tp.Topic]
		if t == nil || int(tp.Partition) >= len(t.Partitions) || view.Leader(tp) == types.NoBroker {
			continue
		}
		p := t.Partitions[tp.Partition]
		query := source.EpochQuery{TopicPartition: tp, CurrentEpoch: p.LeaderEpoch, Epoch: epoch}
		byLeader[p.Leader] = append(byLeader[p.Leader], query)
	}
	ends := map[types.TopicPartition]types.Offset{}
	responses, _ := source.AskBrokers(ctx, byLeader, w.EpochEnds)
	for tp, r := range responses {
		if r.Code == source.CodeNone {
			ends[tp] = r.End
		}
	}
	return ends
}

// OfflineReplicas names the partitions with a replica that is down. Kafka may not finish deleting those.
func OfflineReplicas(topics []string, access map[string]source.TopicAccess) (partitions []string) {
	for _, name := range topics {
		for _, c := range access[name].InSync {
			if c.Offline > 0 {
				partitions = append(partitions, fmt.Sprintf("%s-%d", name, c.Partition))
			}
		}
	}
	return partitions
}

// Existing returns those of the topics that Kafka has.
func (view View) Existing(topics []string) []string {
	return slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return view.Topics[name] == nil })
}
