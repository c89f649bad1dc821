package kafkamodel

import (
	"slices"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/storage/batch"
)

// Answer is what a source broker says to a fetch, before it is the product's event.
type Answer struct {
	Failed               core.Reason // not empty: no answer of the partition
	Kind                 replica.AnswerKind
	Diverging            EpochStart
	Start, HighWatermark types.Offset
	Records              []byte
	// tail is the end of the leader's path at that moment, for the checkers.
	tail *Batch
}

// LookUp gives what a client's look at the source shows, and the broker that it
// would fetch from. Sometimes that is a broker that doesn't know yet that it was
// deposed, or metadata that lags: the look is then of an older epoch.
func (s *Source) LookUp(number int32, d kernel.Dice) (core.Source, int, core.Reason) {
	if !s.Exists || int(number) >= len(s.Parts) {
		return core.Source{}, -1, core.SourceTopicGone
	}
	p := s.Parts[number]
	r := p.Lead()
	for _, z := range p.Replicas {
		if z != r && z.Leads >= 0 && !s.Down[z.broker] && d.Chance(0.3) {
			s.k.Probe("source: look at a deposed leader")
			r = z
			break
		}
	}
	if r == nil || s.Down[r.broker] {
		return core.Source{}, -1, core.SourceLeaderMoved
	}
	return core.Source{
		ClusterID: s.ID, TopicID: s.Topic, LeaderEpoch: r.Leads, LogStart: r.Start, LogEnd: max(r.Start, r.HighWatermark),
		LastEpoch: types.NoLeaderEpoch,
	}, r.broker, ""
}

// Fetch answers a fetch as Kafka does (KafkaApis, Partition.fetchRecords).
func (p *Partition) Fetch(broker int, topic types.TopicID, req replica.Request, maxBytes int) Answer {
	if !p.s.Exists || topic != p.s.Topic {
		return Answer{Failed: core.SourceLeaderMoved} // UNKNOWN_TOPIC_ID
	}
	r := p.Replicas[broker]
	a := Answer{Start: r.Start, HighWatermark: r.HighWatermark, tail: r.Tail}
	switch {
	case r.Leads < 0:
		a.Failed = core.SourceLeaderMoved // NOT_LEADER_OR_FOLLOWER
		return a
	case req.LeaderEpoch >= 0 && req.LeaderEpoch < r.Leads:
		a.Kind = replica.AnswerFenced
		return a
	case req.LeaderEpoch > r.Leads:
		a.Kind = replica.AnswerUnknownEpoch
		return a
	case req.Offset < r.Start:
		a.Kind = replica.AnswerOutOfRange
		return a
	}
	if req.LastEpoch >= 0 {
		e, end, ok := r.EpochEnd(req.LastEpoch)
		switch {
		case !ok:
			a.Kind = replica.AnswerOutOfRange
			return a
		case e < req.LastEpoch || end < req.Offset:
			a.Kind, a.Diverging = replica.AnswerDiverging, EpochStart{e, end}
			return a
		}
	}
	if req.Offset > r.End {
		a.Kind = replica.AnswerOutOfRange
		return a
	}
	for _, b := range r.Batches {
		if b.Next <= req.Offset || b.Next > r.HighWatermark {
			continue
		}
		if len(a.Records) > 0 && len(a.Records)+len(b.Raw) > maxBytes {
			// A byte limit cuts a batch in two, as Kafka's file ranges do.
			a.Records = append(a.Records, b.Raw[:min(len(b.Raw), max(0, maxBytes-len(a.Records)))]...)
			break
		}
		a.Records = append(a.Records, b.Raw...)
	}
	return a
}

// EpochEnd is Kafka's LeaderEpochFileCache.endOffsetFor; not ok: undefined.
func (r *Replica) EpochEnd(asked types.LeaderEpoch) (types.LeaderEpoch, types.Offset, bool) {
	n := len(r.history)
	if n == 0 {
		return 0, 0, false
	}
	if last := r.history[n-1]; asked == last.Epoch {
		return asked, r.End, true
	} else if asked > last.Epoch {
		return 0, 0, false
	}
	if asked < r.history[0].Epoch {
		return asked, r.history[0].Start, true
	}
	for i := n - 2; i >= 0; i-- {
		if r.history[i].Epoch <= asked {
			return r.history[i].Epoch, r.history[i+1].Start, true
		}
	}
	return 0, 0, false
}

// Damage turns over one bit of the first batch that its checksum covers.
func (a *Answer) Damage(d kernel.Dice) {
	const covered = 21 // offset of the attributes in a batch
	h, err := batch.ParseHeader(a.Records)
	if err != nil || h.Size() > len(a.Records) {
		return
	}
	a.Records = slices.Clone(a.Records)
	a.Records[covered+d.IntN(h.Size()-covered)] ^= 1 << d.IntN(8)
}
