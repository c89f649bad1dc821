package partition

import (
	"context"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/follow"
	"tidemark/internal/broker/repair"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/log"
)

// errUnchecked rejects a comparison with a log that may be wrong itself.
var errUnchecked = wire.Errorf(wire.ErrLeaderNotAvailable, "the leader's log has not been compared with its own source yet")

func (env *environment) newRepairQueue() *repair.Queue {
	return repair.NewQueue(env.ctx, func(f func()) { clock.TryGo(env.ctx, env.background, f) })
}

// noteSourceConfig has a mirrored log compared if it was compacted by outdated settings.
func (p *Partition) noteSourceConfig() {
	if p.record == nil || !p.record.IsMirror() {
		return
	}
	if err := p.log.NoteSourceConfig(); err != nil {
		p.env.logger.Warn("cannot record that the log must be compared with the source", "partition", p.tp.String(), "err", err)
	}
}

// checkState is what a follower's fetches say about its log. The followers of a mirror may
// join the ISR while unchecked: their leader needs them to copy, and so to be checked itself.
func (p *Partition) checkState() types.Check {
	if p.log.Unchecked() && !p.record.IsMirror() {
		return types.CheckPending
	}
	return types.CheckNone
}

// queueCheck has an unchecked follower compared with its leader, and a damaged one refilled from it.
func (p *Partition) queueCheck() {
	if !p.log.Unchecked() && p.log.Damage() == nil {
		return
	}
	if !p.agreesWithLeader() || !repair.IsNeeded(p.log, p.upstream()) {
		return
	}
	p.env.repairs.Add(p, func() repair.Replica {
		return repair.Replica{Client: p.env.fetching, Own: p.ownAsFollower, Pace: p.paceCheck, Report: p.reportCheck}
	})
}

func (p *Partition) agreesWithLeader() bool {
	s, following := p.follower.Session()
	return following && p.agreed == s.Generation
}

func (p *Partition) upstream() repair.Upstream {
	s, _ := p.follower.Session()
	up := repair.Upstream{Broker: p.followed, Epoch: s.LeaderEpoch, TopicID: p.id, End: p.leaderHighWatermark, Local: true}
	if p.record.IsMirror() {
		up.Compaction = logConfig(p.topic, p.tp).Compaction()
	}
	return up
}

func (p *Partition) ownAsFollower(f func(*log.Log, repair.Upstream) error) error {
	return p.Do(context.WithoutCancel(p.env.ctx), func(*Owned) error {
		if !p.agreesWithLeader() {
			return repair.ErrNoUpstream
		}
		unchecked := p.log.Unchecked()
		err := f(p.log, p.upstream())
		if unchecked && !p.log.Unchecked() {
			p.want(false)
		}
		return err
	})
}

// paceCheck applies the replication throttle to a comparison.
func (p *Partition) paceCheck(ctx context.Context, bytes int) {
	if p.followThrottle() == follow.Unthrottled {
		return
	}
	p.env.followerThrottle.Take(bytes)
	for p.followThrottle() == follow.HeldBack && p.env.followerThrottle.IsSpent() {
		if clock.Sleep(ctx, 100*time.Millisecond) != nil {
			return
		}
	}
}

func (p *Partition) reportCheck(r repair.Result, err error) {
	switch {
	case err == nil && r.Repaired:
		p.env.logger.Info("replaced a log that had copied compaction gaps with the leader's", "partition", p.tp.String(), "from", r.From, "to", r.To, "bytes", r.Bytes)
	case err != nil && err.Error() != p.checkFailure:
		p.checkFailure = err.Error()
		p.env.logger.Warn("cannot yet compare or repair a log with the leader's; retrying", "partition", p.tp.String(),
			"err", err)
	}
}

// acceptUnchecked makes an unchecked log the reference for its followers. It is about to
// lead a writable partition, so there is no other log to compare it with.
func (p *Partition) acceptUnchecked() error {
	if !p.log.Unchecked() {
		return nil
	}
	p.env.logger.Warn("leading with a log that may have missed tombstones or transaction markers: deleted keys or aborted records may be visible",
		"partition", p.tp.String())
	return p.log.MarkChecked(p.log.BeginCheck())
}
