package kafkareturn

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/core/types"
	"tidemark/internal/source"
)

// lanes is how many partitions a broker works on at once. It bounds memory and connections.
const lanes = 16

// pool holds a broker's connections to Kafka.
type pool struct {
	env   *host.Env
	to    connection
	lanes [lanes]lane
}

// lane has its own client, because Kafka serves a connection's requests one at a time.
type lane struct {
	client                 source.Writer
	localBytes, kafkaBytes []byte
}

func newPool(env *host.Env, to connection) (*pool, error) {
	first, err := env.DialWriter(to.Bootstrap, to.Config, to.ClusterID)
	if err != nil {
		return nil, err
	}
	p := &pool{env: env, to: to, lanes: [lanes]lane{{client: first}}}
	for i := 1; i < lanes; i++ {
		p.lanes[i].client = env.OpenWriter(first.Config(), to.ClusterID)
	}
	return p, nil
}

func (p *pool) close() {
	if p != nil {
		for i := range p.lanes {
			p.lanes[i].client.Close()
		}
	}
}

// visit calls f for each of a job's partitions, and publishes the results.
func (p *pool) visit(ctx context.Context, j *job, f func(*visit) error) error {
	if len(j.Parts) == 0 {
		return nil
	}
	view, err := viewKafka(ctx, p.lanes[0].client, topicsOf(j.Parts))
	if err != nil {
		return err
	}
	bounds := view.bounds(ctx, p.lanes[0].client, j.Parts)
	j.update(func(r *report) { r.Results = make([]result, len(j.Parts)) })
	var next atomic.Int64
	var work sync.WaitGroup
	for n := range min(lanes, len(j.Parts)) {
		for _, b := range view.Brokers {
			p.lanes[n].client.SetBroker(b)
		}
		work.Go(func() {
			for i := next.Add(1) - 1; int(i) < len(j.Parts) && ctx.Err() == nil; i = next.Add(1) - 1 {
				tp := j.Parts[i].TopicPartition
				v := &visit{ctx: ctx, env: p.env, lane: &p.lanes[n], part: j.Parts[i], view: view, bounds: bounds[tp], result: result{TopicPartition: tp}}
				v.publish = func() { j.update(func(r *report) { r.Results[i] = v.result }) }
				if err := guarded(v, f); err != nil {
					v.result.Error, v.result.Permanent, v.result.Code = err.Error(), isPermanent(err), haltCode(err)
				}
				v.publish()
			}
		})
	}
	work.Wait()
	return ctx.Err()
}

// guarded keeps a defect from crashing the primary again each time the return resumes.
func guarded(v *visit, f func(*visit) error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = permanentf("internal error: %v", p)
		}
	}()
	if v.bounds != nil && v.bounds.Err != nil {
		return v.bounds.Err
	}
	return f(v)
}

func topicsOf(parts []part) []string {
	names := make([]string, len(parts))
	for i, p := range parts {
		names[i] = p.Topic
	}
	return slices.Compact(names)
}

// kafkaView is Kafka's metadata. topics holds those that exist.
type kafkaView struct {
	*source.Metadata
	topics map[string]*source.Topic
}

func viewKafka(ctx context.Context, w source.Writer, topics []string) (kafkaView, error) {
	md, err := w.Metadata(ctx, topics)
	if err != nil {
		return kafkaView{}, err
	}
	view := kafkaView{md, map[string]*source.Topic{}}
	for i, t := range md.Topics {
		if t.Code == source.CodeNone {
			view.topics[t.Name] = &md.Topics[i]
		} else if t.Code != source.CodeUnknownTopicOrPartition {
			return view, source.Rejection("Kafka's topic "+t.Name, t.Code, nil)
		}
	}
	return view, nil
}

func (view kafkaView) leader(tp types.TopicPartition) types.BrokerID {
	return view.topics[tp.Topic].Partitions[tp.Partition].Leader
}

// bounds returns the offsets of the partitions that Kafka has.
func (view kafkaView) bounds(ctx context.Context, w source.Writer, parts []part) map[types.TopicPartition]*source.Bounds {
	out, byLeader := map[types.TopicPartition]*source.Bounds{}, map[types.BrokerID][]types.TopicPartition{}
	for _, p := range parts {
		if t := view.topics[p.Topic]; t == nil || int(p.Partition) >= len(t.Partitions) {
			continue
		}
		if leader := view.leader(p.TopicPartition); leader == types.NoBroker {
			out[p.TopicPartition] = &source.Bounds{Err: fmt.Errorf("%s has no leader at Kafka", p.TopicPartition)}
		} else {
			byLeader[leader] = append(byLeader[leader], p.TopicPartition)
		}
	}
	for leader, list := range byLeader {
		for tp, b := range w.Bounds(ctx, leader, list) {
			out[tp] = b
		}
	}
	return out
}
