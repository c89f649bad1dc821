package copier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/broker/repair"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/dropped"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
)

// queueCheck has an unchecked log compared with the source (R31), and a damaged one refilled from it.
// It runs on the shard.
func (c *Copier) queueCheck(o host.Owned) {
	l := o.Log()
	if !l.Unchecked() && l.Damage() == nil || c.link.Ctx == nil || c.link.Client == nil {
		return
	}
	if c.awaitsConsent() && !l.AwaitsRefill() {
		return
	}
	if up, copying := c.upstream(o); copying && repair.IsNeeded(l, up) {
		c.set.repairs.Add(c, func() repair.Replica {
			return repair.Replica{Client: confirmingSource{c.link.Client, c}, Own: c.ownAsMirror,
				Pace: c.paceCheck, Keeps: c.keepsRecords, Save: c.saveDropped, Report: c.reportCheck}
		})
	}
}

// upstream returns the source's leader while this node copies from it. It runs on the shard.
func (c *Copier) upstream(o host.Owned) (repair.Upstream, bool) {
	leader := c.leader.Load()
	if leader == nil || c.machine == nil || c.halted.Load() || !o.Leading() || !c.machine.IsCopying(leader.epoch) {
		return repair.Upstream{}, false
	}
	return repair.Upstream{Broker: leader.broker, Epoch: leader.epoch, TopicID: leader.topic, End: c.machine.Facts().End}, true
}

func (c *Copier) ownAsMirror(f func(*log.Log, repair.Upstream) error) error {
	return c.part.Do(c.link.Detached(), func(o host.Owned) error {
		up, copying := c.upstream(o)
		if !copying || !o.MayDelete() {
			return repair.ErrNoUpstream
		}
		return f(o.Log(), up)
	})
}

func (c *Copier) paceCheck(ctx context.Context, bytes int) {
	c.link.Throttle.Take(int64(bytes))
	c.link.Throttle.Wait(ctx)
}

// keepsRecords reports whether a repair needs the operator's request. A topic that is compacted here needs none.
// Any other does if the operator has chosen not to compact it, or if it would lose batches although its log has
// never been compacted: the source may have lost those in a power loss.
func (c *Copier) keepsRecords(hasMore bool) bool {
	if c.set.isCompacted(c) || c.repairRequested.Load() {
		return false
	}
	l := c.part.Log()
	return c.excludesCompaction() || hasMore && l != nil && l.Cleaned() == 0
}

// saveDropped puts in the vault what a repair removes, unless compaction explains that. The simulator has no such vault.
func (c *Copier) saveDropped(own, copied *log.Log, config log.Config, from, to types.Offset) ([]string, error) {
	if c.link.VaultWriter == nil {
		return nil, nil
	}
	r := dropped.Repair{
		Own: own, Copy: copied, TopicID: c.id.Topic, Range: batch.Range{From: from, To: to}, Config: config, Now: c.now(),
	}
	ids, err := r.Save(c.link.VaultWriter)
	if err != nil {
		return ids, err
	}
	return ids, c.countRewrite()
}

func (c *Copier) excludesCompaction() bool {
	return slices.Contains(c.link.Settings().ConfigExclude, "cleanup.policy")
}

// awaitsConsent reports whether a comparison has found a difference that keepsRecords leaves in place.
func (c *Copier) awaitsConsent() bool {
	err := c.checkFailure.Load()
	return err != nil && errors.Is(*err, repair.ErrKept) && c.keepsRecords(true)
}

func (c *Copier) reportCheck(r repair.Result, err error) {
	if err != nil && !errors.Is(err, log.ErrCheckOvertaken) {
		c.checkFailure.Store(&err)
		return
	}
	c.checkFailure.Store(nil)
	if err == nil {
		c.repairRequested.Store(false)
	}
	var saved string
	if len(r.Saved) > 0 {
		saved = "; records that the source no longer has are in the vault, as " + strings.Join(r.Saved, " and ")
	}
	if r.Repaired {
		_ = c.countRewrite() // it fails only if the mirror or the node stops, and the first count stands
		c.link.Emit(status.Event{
			At: c.now(), Mirror: c.link.Name, Kind: "REPAIRED", Topic: c.tp.Topic, Partition: c.tp.Partition, From: r.From, To: r.To,
			Message: fmt.Sprintf("%s: offsets %d to %d were copied again, because the source's compaction may have removed "+
				"tombstones or transaction markers before they were mirrored", c.tp, r.From, r.To-1) + saved,
		})
	}
}

// isUnchecked reports whether the log waits for a comparison with the source.
func (c *Copier) isUnchecked() bool {
	l := c.part.Log()
	return l != nil && l.Unchecked()
}

// awaitsRepair reports whether the log waits for a comparison or a refill.
func (c *Copier) awaitsRepair() bool {
	l := c.part.Log()
	return l != nil && (l.Unchecked() || l.AwaitsRefill())
}

// uncheckedReason is the status reason of an unchecked log.
func (c *Copier) uncheckedReason() string {
	if c.awaitsConsent() {
		why := "the source lacks records that this log has, although the topic is not compacted, so it may have lost them"
		if c.excludesCompaction() {
			why = "cleanup.policy is excluded from mirroring, and a repair would remove records that the source has compacted"
		}
		return fmt.Sprintf("%s: %s; to remove them here too, run tidemark mirror refetch %s --compacted --topic %s",
			core.UncheckedGaps, why, c.link.Name, c.tp.Topic)
	}
	if err := c.checkFailure.Load(); err != nil && !errors.Is(*err, repair.ErrKept) {
		return fmt.Sprintf("%s: the comparison with the source failed and will be retried: %v", core.UncheckedGaps, *err)
	}
	return string(core.UncheckedGaps) + ": comparing the log with the source, because it has copied compaction gaps"
}
