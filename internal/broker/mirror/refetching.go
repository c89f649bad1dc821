package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/broker/mirror/refetch"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/log"
)

// Refetch restores the records that the source has below the log start of this node's replicas.
func (m *Mirrors) Refetch(ctx context.Context, name string, req refetch.Request) ([]refetch.Result, error) {
	image, r := m.o.Node.Image(), m.run(name)
	if _, ok := image.Mirror(name); !ok {
		return nil, fmt.Errorf("%w: %s", ErrUnknownMirror, name)
	}
	if r == nil || !r.isRunning() || r.client == nil {
		return nil, fmt.Errorf("mirror %s is not running: %w; only a running mirror can refetch", name, ErrState)
	}
	if i := slices.IndexFunc(req.Topics, func(t string) bool { return !isMirrored(image, name, t) }); i >= 0 {
		return nil, fmt.Errorf("mirror %s does not mirror a topic %s: %w", name, req.Topics[i], ErrSpec)
	}
	client := m.connect(r.client.Config(), r.record.Load().SourceClusterID)
	defer client.Close()
	job := refetch.Job{Source: client, DryRun: req.DryRun, Pace: func(ctx context.Context, bytes int64) {
		r.throttle.take(bytes)
		r.throttle.wait(ctx)
	}}
	results := []refetch.Result{}
	for _, c := range r.all() {
		rec, _ := m.o.Node.Image().Partition(c.id.Topic, c.id.Number)
		view, open := c.part.View()
		if rec == nil || !rec.IsMirror() || !(part{Topics: req.Topics}).names(c.tp.Topic) || req.Followers == (rec.Leader == m.o.Node.NodeID()) {
			continue
		}
		res := refetch.Result{Topic: c.tp.Topic, Partition: c.tp.Partition, Error: "the log is not open"}
		if open {
			res = job.Run(ctx, c.refetchable(rec.Mirror, view.LogStart))
		}
		if res.Node = m.o.Node.NodeID(); res.From < res.To || res.Error != "" {
			results = append(results, res)
		}
		if res.From < res.To && res.Error == "" && !req.DryRun {
			m.events.add(m.log, Event{
				At: m.o.Node.Now(), Mirror: name, Kind: "REFETCHED", Topic: res.Topic, Partition: res.Partition, From: res.From, To: res.To,
				Records: int64(res.To - res.From), Message: fmt.Sprintf("%s: offsets %d to %d were restored from the source", c.tp, res.From, res.To-1),
			})
		}
	}
	return results, ctx.Err()
}

// refetchable presents the copier's log to package refetch.
func (c *copier) refetchable(state *meta.MirrorState, start types.Offset) refetch.Replica {
	return refetch.Replica{
		TopicPartition: c.tp, Start: start, Wanted: c.run.wantedFrom(c.tp.Topic, state, start),
		IsTopic: func(id types.TopicID) bool { return core.SameTopic(state, c.id.Topic, id) },
		Own: func(f func(*log.Log, error) error) error {
			return c.part.Do(c.run.alone(), func(o Owned) error {
				rec, _ := o.Record()
				if c.halted.Load() || rec == nil || !rec.IsMirror() || rec.Mirror.State != meta.MirrorMirroring || rec.Mirror.StartID != state.StartID {
					return f(o.Log(), errors.New("the partition is not in state MIRRORING"))
				}
				return f(o.Log(), nil)
			})
		},
	}
}
