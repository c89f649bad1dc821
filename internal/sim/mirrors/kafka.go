package mirrors

import (
	"fmt"
	"time"

	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	src "tidemark/internal/protocol/source"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kafkamodel"
)

// kafkaFar is a cluster that is no Tidemark (package kafkamodel), as mirrors meet it: real
// epochs, unclean elections of its own, no timelines.
type kafkaFar struct {
	w *world
	s *kafkamodel.Source
}

var _ farCluster = kafkaFar{}

func (f kafkaFar) clusterID() string { return f.s.ID }

func (f kafkaFar) brokers() []types.BrokerID {
	ids := make([]types.BrokerID, kafkamodel.Brokers)
	for i := range ids {
		ids[i] = types.BrokerID(i)
	}
	return ids
}

func (f kafkaFar) nameOf(id types.BrokerID) string { return fmt.Sprintf("source broker %d", id) }

func (f kafkaFar) at(id types.BrokerID, serve func()) {
	if !f.s.Down[int(id)] {
		serve()
	}
}

// metadata may be that of a broker that doesn't know yet that it was deposed.
func (f kafkaFar) metadata(_ types.BrokerID, topics []string) *src.Metadata {
	out := &src.Metadata{ClusterID: f.s.ID}
	if !f.s.Exists {
		return out
	}
	for _, name := range topics {
		if name != cluster.TopicName {
			out.Topics = append(out.Topics, src.Topic{Name: name, Code: src.CodeUnknownTopicOrPartition})
		}
	}
	t := src.Topic{Name: cluster.TopicName, ID: f.s.Topic}
	d := f.w.k.Dice("source metadata")
	for n := range f.s.Parts {
		one := src.Partition{Partition: int32(n), Leader: types.NoBroker, LeaderEpoch: types.NoLeaderEpoch, Code: src.CodeLeaderNotAvailable}
		if s, b, why := f.s.LookUp(int32(n), d); why == "" {
			one.Leader, one.LeaderEpoch, one.Code = types.BrokerID(b), s.LeaderEpoch, 0
		}
		t.Partitions = append(t.Partitions, one)
	}
	out.Topics = append(out.Topics, t)
	return out
}

// led gives a broker's replica if it believes to lead in the epoch that the asker knows.
func (f kafkaFar) led(id types.BrokerID, tp types.TopicPartition, epoch types.LeaderEpoch) (*kafkamodel.Replica, src.Code) {
	if !f.s.Exists || tp.Topic != cluster.TopicName || int(tp.Partition) >= len(f.s.Parts) {
		return nil, src.CodeUnknownTopicOrPartition
	}
	r := f.s.Parts[tp.Partition].Replicas[id]
	switch {
	case r.Leads < 0:
		return nil, src.CodeNotLeaderOrFollower
	case epoch >= 0 && epoch < r.Leads:
		return nil, src.CodeFencedLeaderEpoch
	case epoch > r.Leads:
		return nil, src.CodeUnknownLeaderEpoch
	}
	return r, 0
}

func (f kafkaFar) listOffset(id types.BrokerID, q src.OffsetQuery) src.OffsetAnswer {
	r, code := f.led(id, q.TopicPartition, q.CurrentEpoch)
	switch {
	case code != 0:
		return src.OffsetAnswer{Code: code}
	case q.Timestamp == src.Earliest:
		return src.OffsetAnswer{Offset: r.Start}
	case q.Timestamp == src.Latest:
		return src.OffsetAnswer{Offset: max(r.Start, r.HighWatermark)}
	}
	return src.OffsetAnswer{Offset: types.NoOffset}
}

func (f kafkaFar) epochEnd(id types.BrokerID, q src.EpochQuery) src.EpochAnswer {
	r, code := f.led(id, q.TopicPartition, q.CurrentEpoch)
	if code != 0 {
		return src.EpochAnswer{Code: code}
	}
	e, end, ok := r.EpochEnd(q.Epoch)
	if !ok {
		return src.EpochAnswer{Epoch: types.NoLeaderEpoch, End: types.NoOffset}
	}
	return src.EpochAnswer{Epoch: e, End: end}
}

func (f kafkaFar) lineage(types.BrokerID, []src.LineageQuery) map[types.TopicPartition]src.Lineage {
	return nil
}

func (f kafkaFar) fetch(id types.BrokerID, asked []src.FetchPartition, wait time.Duration, done func([]src.FetchedPartition)) {
	list, empty := f.read(id, asked)
	if !empty || wait <= 0 {
		done(list)
		return
	}
	over := false
	var again func()
	again = func() {
		if over {
			return
		}
		list, empty := f.read(id, asked)
		if !empty {
			over = true
			done(list)
			return
		}
		for _, a := range asked {
			if int(a.Partition) < len(f.s.Parts) {
				f.s.Parts[a.Partition].Waiting = append(f.s.Parts[a.Partition].Waiting, again)
			}
		}
	}
	again()
	f.w.k.After(wait, "fetch waited", func() {
		if !over {
			over = true
			list, _ := f.read(id, asked)
			done(list)
		}
	})
}

func (f kafkaFar) read(id types.BrokerID, asked []src.FetchPartition) (list []src.FetchedPartition, empty bool) {
	empty = true
	for _, p := range asked {
		one := src.FetchedPartition{TopicPartition: p.TopicPartition, Asked: p, HighWatermark: types.NoOffset, LastStable: types.NoOffset, LogStart: types.NoOffset}
		switch {
		case !f.s.Exists || p.TopicID != f.s.Topic && !f.w.o.FetchByName || int(p.Partition) >= len(f.s.Parts):
			one.Code = src.CodeUnknownTopicID
		default:
			f.answerTo(f.s.Parts[p.Partition], int(id), p, &one)
		}
		empty = empty && one.Code == 0 && one.Diverging == nil && len(one.Records) == 0
		list = append(list, one)
	}
	return list, empty
}

// answerTo puts what the model answers into the client's form.
func (f kafkaFar) answerTo(p *kafkamodel.Partition, broker int, q src.FetchPartition, out *src.FetchedPartition) {
	a := p.Fetch(broker, f.s.Topic, replica.Request{Offset: q.Offset, LastEpoch: q.LastEpoch, LeaderEpoch: q.CurrentEpoch}, int(q.MaxBytes))
	if d := f.w.k.Dice("corrupt responses"); f.w.o.CorruptResponse > 0 && !f.w.healed && d.Chance(f.w.o.CorruptResponse) {
		a.Damage(d)
	}
	switch {
	case a.Failed != "":
		out.Code = src.CodeNotLeaderOrFollower
		return
	case a.Kind == replica.AnswerFenced:
		out.Code = src.CodeFencedLeaderEpoch
		return
	case a.Kind == replica.AnswerUnknownEpoch:
		out.Code = src.CodeUnknownLeaderEpoch
		return
	case a.Kind == replica.AnswerOutOfRange:
		out.Code = src.CodeOffsetOutOfRange
		return
	case a.Kind == replica.AnswerDiverging:
		out.Diverging = &src.EpochEnd{Epoch: a.Diverging.Epoch, End: a.Diverging.Start}
	}
	out.HighWatermark, out.LastStable, out.LogStart, out.Records = a.HighWatermark, a.HighWatermark, a.Start, a.Records
}

func (f kafkaFar) topicConfigs(_ types.BrokerID, topics []string) map[string]src.TopicConfigs {
	out := map[string]src.TopicConfigs{}
	for _, name := range topics {
		if name == cluster.TopicName && f.s.Exists {
			out[name] = src.TopicConfigs{Set: f.w.kafkaTopicConfigs()}
		} else {
			out[name] = src.TopicConfigs{Code: src.CodeUnknownTopicOrPartition}
		}
	}
	return out
}

// groups: nobody consumes there.
func (f kafkaFar) groups(_ types.BrokerID, done func([]src.GroupListing, error)) { done(nil, nil) }

func (f kafkaFar) offsets(_ types.BrokerID, _ string, done func(src.GroupOffsets, error)) {
	done(src.GroupOffsets{}, nil)
}

func (f kafkaFar) verb(_ types.BrokerID, _ string, _ []byte, done func([]byte, error)) {
	done(nil, errNoTidemark)
}

var errNoTidemark = &src.Error{Kind: src.ErrAnswer, Code: src.CodeUnsupportedVersion, Sentence: "it is no Tidemark"}
