package copier

import (
	"context"
	"errors"
	"fmt"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/refetch"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/log"
)

// Refetch restores the records below the log start of the set's replicas, or with req.Compacted
// starts a comparison of the compacted ones. The link must have a client.
func (set *Set) Refetch(ctx context.Context, req refetch.Request) ([]refetch.Result, error) {
	client := set.link.Dial(set.link.Client.Config(), set.link.Record().SourceClusterID)
	defer client.Close()
	job := refetch.Job{DryRun: req.DryRun, Pace: func(ctx context.Context, bytes int64) {
		set.link.Throttle.Take(bytes)
		set.link.Throttle.Wait(ctx)
	}}
	results := []refetch.Result{}
	for _, c := range set.All() {
		rec, _ := set.link.Node.Image().Partition(c.id.Topic, c.id.Number)
		view, open := c.part.View()
		if rec == nil || !rec.IsMirror() || !host.Selects(req.Topics, c.tp.Topic) || req.Followers == (rec.Leader == set.link.Node.NodeID()) {
			continue
		}
		if sourceloss.IsKept(set.link.SourceLoss(), c.tp.Topic, rec) {
			continue
		}
		res := refetch.Result{Topic: c.tp.Topic, Partition: c.tp.Partition, Error: "the log is not open"}
		switch {
		case req.Compacted && open && !set.isCompacted(c) && c.part.Log().Cleaned() == 0 && !c.isUnchecked() && len(req.Topics) == 0:
			continue
		case req.Compacted && open:
			res = c.recheck(view, req.DryRun)
		case open:
			job.Source = confirmingSource{client, c}
			res = job.Run(ctx, c.refetchable(rec.Mirror, view.LogStart))
		}
		if res.Node = set.link.Node.NodeID(); res.From < res.To || res.Error != "" {
			results = append(results, res)
		}
		if res.From < res.To && res.Error == "" && !req.DryRun && !req.Compacted {
			set.link.Emit(status.Event{
				At: set.link.Node.Now(), Mirror: set.link.Name, Kind: "REFETCHED", Topic: res.Topic, Partition: res.Partition, From: res.From, To: res.To,
				Records: int64(res.To - res.From), Message: fmt.Sprintf("%s: offsets %d to %d were restored from the source", c.tp, res.From, res.To-1),
			})
		}
	}
	return results, ctx.Err()
}

// recheck marks the log as unchecked, which has it compared and repaired in the background.
func (c *Copier) recheck(view log.View, dryRun bool) refetch.Result {
	res := refetch.Result{Topic: c.tp.Topic, Partition: c.tp.Partition, From: view.LogStart, To: view.LogEnd}
	if dryRun || res.From == res.To {
		return res
	}
	c.repairRequested.Store(true)
	if err := c.part.Do(c.link.Detached(), func(o host.Owned) error { return o.Log().MarkUnchecked() }); err != nil {
		res.Error = err.Error()
	}
	c.show()
	return res
}

// refetchable presents the copier's log to package refetch.
func (c *Copier) refetchable(state *meta.MirrorState, start types.Offset) refetch.Replica {
	return refetch.Replica{
		TopicPartition: c.tp, Start: start, Wanted: c.link.WantedFrom(c.tp.Topic, state, start), Changes: c.countRewrite,
		IsTopic: func(id types.TopicID) bool { return core.SameTopic(state, c.id.Topic, id) },
		Own: func(f func(*log.Log, error) error) error {
			defer c.show() // a copy with gaps must be checked
			return c.part.Do(c.link.Detached(), func(o host.Owned) error {
				rec, _ := o.Record()
				if c.halted.Load() || rec == nil || !rec.IsMirror() || rec.Mirror.State != meta.MirrorMirroring || rec.Mirror.StartID != state.StartID {
					return f(o.Log(), errors.New("the partition is not in state MIRRORING"))
				}
				if !o.MayDelete() {
					return f(o.Log(), errors.New("the node cannot reach the metadata store"))
				}
				return f(o.Log(), nil)
			})
		},
	}
}
