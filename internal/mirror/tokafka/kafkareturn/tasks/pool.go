package tasks

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/protocol/source"
)

// Lanes is how many partitions a broker works on at once. It bounds memory and connections.
const Lanes = writeback.Lanes

// pool holds a broker's connections to Kafka.
type pool struct {
	env   *host.Env
	to    Connection
	lanes [Lanes]lane
}

// lane has its own client, because Kafka serves a connection's requests one at a time.
type lane struct {
	Client                                         source.Writer
	localBytes, ComparedBytes, kafkaBytes, fetched []byte
	// delivering counts records up to deliveredAtOnce. A pool's lanes share it.
	delivering *semaphore.Weighted
}

func newPool(env *host.Env, to Connection) (*pool, error) {
	first, err := env.DialWriter(to.Bootstrap, to.Config, to.ClusterID)
	if err != nil {
		return nil, err
	}
	p := &pool{env: env, to: to, lanes: [Lanes]lane{{Client: first}}}
	for i := 1; i < Lanes; i++ {
		p.lanes[i].Client = env.OpenWriter(first.Config(), to.ClusterID)
	}
	delivering := semaphore.NewWeighted(deliveredAtOnce)
	for i := range p.lanes {
		p.lanes[i].delivering = delivering
	}
	return p, nil
}

func (p *pool) close() {
	if p != nil {
		for i := range p.lanes {
			p.lanes[i].Client.Close()
		}
	}
}

// visit calls f for each of a job's partitions, and publishes the results.
func (p *pool) visit(ctx context.Context, j *job, f func(*Visit) error) error {
	if len(j.Parts) == 0 {
		return nil
	}
	view, err := kafkastate.ReadView(ctx, p.lanes[0].Client, TopicsOf(j.Parts))
	if err != nil {
		return err
	}
	partitions := PartitionsIn(j.Parts) // set-aside copies repeat names, which one request must not
	slices.SortFunc(partitions, host.ComparePartitions)
	bounds := view.Bounds(ctx, p.lanes[0].Client, slices.Compact(partitions))
	var epochs epochEnds
	if j.Kind == Survey {
		epochs = p.readLastEpochs(ctx, view, j.Parts)
	}
	j.update(func(r *Report) { r.Results = make([]Result, len(j.Parts)) })
	var next atomic.Int64
	var work sync.WaitGroup
	for n := range min(Lanes, len(j.Parts)) {
		for _, b := range view.Brokers {
			p.lanes[n].Client.SetBroker(b)
		}
		work.Go(func() {
			for i := next.Add(1) - 1; int(i) < len(j.Parts) && ctx.Err() == nil; i = next.Add(1) - 1 {
				tp := j.Parts[i].TopicPartition
				v := &Visit{
					Ctx: ctx, Env: p.env, lane: &p.lanes[n], Part: j.Parts[i], View: view, Bounds: bounds[tp],
					Result: Result{TopicPartition: tp}, onlyReads: j.Revision == 0 || j.Kind == Save, epochEnds: epochs,
				}
				if j.Revision != 0 {
					v.fetchBytes = int32(readBackBytes / len(j.Parts))
				}
				v.Publish = func() { j.update(func(r *Report) { r.Results[i] = v.Result }) }
				if err := guarded(v, f); err != nil {
					v.Result.Error, v.Result.Permanent, v.Result.Code = err.Error(), halts.IsPermanent(err), halts.Code(err)
				}
				v.Publish()
			}
		})
	}
	work.Wait()
	return ctx.Err()
}

// guarded keeps a defect from crashing the primary again each time the return resumes.
func guarded(v *Visit, f func(*Visit) error) (err error) {
	defer haltOnPanic(&err)
	if v.Bounds != nil && v.Bounds.Err != nil {
		return v.Bounds.Err
	}
	defer v.ReadBack.discard()
	return f(v)
}

// haltOnPanic must be deferred.
func haltOnPanic(err *error) {
	p := recover()
	if _, ended := p.(clock.Ended); ended {
		panic(p)
	}
	if p != nil {
		*err = halts.Outdatedf("internal error: %v", p)
	}
}
