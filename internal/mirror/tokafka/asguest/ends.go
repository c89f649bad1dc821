package asguest

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// opEnds tells every node how far Kafka has followed, and asks for the high watermarks of the partitions that it leads.
var opEnds = peer.Operation[endsQuery, []topicEnds]{Name: "return-guest-ends", Timeout: peer.StatusTimeout}

type endsQuery struct {
	floors
	// IsFinal asks only for logs that are fenced, replicated and free of open transactions.
	IsFinal bool `json:",omitempty"`
}

// floors has the offsets below which all of Kafka's replicas have a return's records, by topic and partition.
type floors struct {
	Return string
	Topics map[string]topicFloors
}

type topicFloors struct {
	ID      types.TopicID
	Offsets []types.Offset
}

type topicEnds struct {
	Name string
	Ends map[int32]types.Offset
}

// CopiedBelow returns the offset below which the return in progress no longer needs a partition's records, or 0.
func (svc *Service) CopiedBelow(tp types.TopicPartition) types.Offset {
	image := svc.env.Node.Image()
	svc.mu.Lock()
	defer svc.mu.Unlock()
	for mirror, f := range svc.floors {
		e, exists := image.Mirror(mirror)
		if !exists || !e.Record.Return.Active() || e.Record.Return.ID != f.Return {
			delete(svc.floors, mirror)
			continue
		}
		t, known := e.Record.Return.Topic(tp.Topic), f.Topics[tp.Topic]
		if t != nil && t.ID == known.ID && int(tp.Partition) < len(known.Offsets) {
			return known.Offsets[tp.Partition]
		}
	}
	return 0
}

func (svc *Service) serveEnds(ctx context.Context, h peer.Header, q endsQuery) (all []topicEnds, _ error) {
	image := svc.env.Node.Image()
	e, exists := image.Mirror(h.Mirror)
	var ret *meta.Return
	if exists {
		ret = e.Record.WithFollower().Return
	}
	if !ret.Active() || ret.ID != q.Return {
		return nil, errors.New("the return is not in this broker's metadata")
	}
	svc.mu.Lock()
	svc.floors[h.Mirror] = q.floors
	svc.mu.Unlock()
	for name, t := range q.Topics {
		own := topicEnds{Name: name, Ends: map[int32]types.Offset{}}
		for n := range int32(len(t.Offsets)) {
			rec, _ := image.Partition(t.ID, n)
			p, isHeld := svc.env.Node.Partition(t.ID, n)
			if rec == nil || !isHeld || rec.Leader != svc.env.Node.NodeID() {
				continue
			}
			end := highWatermark(p)
			if q.IsFinal {
				end = finalEnd(ctx, p, ret)
			}
			if end != types.NoOffset {
				own.Ends[n] = end
			}
		}
		if len(own.Ends) > 0 {
			all = append(all, own)
		}
	}
	return all, nil
}

func highWatermark(p host.Partition) types.Offset {
	if l := p.Log(); l != nil {
		return l.View().HighWatermark
	}
	return types.NoOffset
}

// finalEnd returns types.NoOffset while the log can still change.
func finalEnd(ctx context.Context, p host.Partition, ret *meta.Return) types.Offset {
	found := make(chan types.Offset, 1) // the function may still run once ctx has ended
	_ = p.Do(ctx, func(o host.Owned) error {
		if rec, _ := o.Record(); tasks.IsFenced(rec, ret) && o.Log() != nil && o.Leading() {
			if marks := o.Log().View(); marks.LastStable == marks.LogEnd {
				found <- marks.LogEnd
			}
		}
		return nil
	})
	select {
	case end := <-found:
		return end
	default:
		return types.NoOffset
	}
}

// floorOf keeps the records that Kafka may need again. A replica that ends within its tail's offsets is truncated once more after
// a restart, because its tail may have come back.
func floorOf(ret *meta.Return, t *meta.ReturnTopic, partition int, followed types.Offset) types.Offset {
	if order := orderOf(ret, t, t.Partitions[partition]); followed <= order.End {
		return min(followed, order.Cut)
	}
	return followed
}

// readEnds fails unless every partition's leader has responded with its end.
func (d *Return) readEnds(ctx context.Context, isFinal bool) (map[types.TopicPartition]types.Offset, error) {
	q := endsQuery{floors: floors{Return: d.Ret.ID, Topics: map[string]topicFloors{}}, IsFinal: isFinal}
	for _, t := range d.Ret.Topics {
		offsets := make([]types.Offset, len(t.Partitions))
		for n := range offsets {
			offsets[n] = floorOf(d.Ret, &t, n, d.desk.followedTo(t.KafkaID, int32(n)))
		}
		q.Topics[t.Name] = topicFloors{ID: t.ID, Offsets: offsets}
	}
	responses, err := opEnds.Everywhere(ctx, d.svc.peers, d.Mirror.Name, q)
	ends := make(map[types.TopicPartition]types.Offset, len(d.Parts))
	for _, topics := range responses {
		for _, t := range topics {
			for n, end := range t.Ends {
				tp := types.TopicPartition{Topic: t.Name, Partition: n}
				ends[tp] = max(ends[tp], end)
			}
		}
	}
	missing := "has no leader here"
	if isFinal {
		missing = "is not yet fenced and replicated here, or has an open transaction"
	}
	for _, p := range d.Parts {
		if _, isKnown := ends[p.TopicPartition]; !isKnown {
			return nil, cmp.Or(d.CheckTopics(), err, fmt.Errorf("%s %s", p.TopicPartition, missing))
		}
	}
	return ends, nil
}
