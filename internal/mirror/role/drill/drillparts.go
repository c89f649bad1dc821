package drill

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/wire"
)

// The parts of a drill that each broker does (docs/internals/format/mirror-verb-api.md).
const (
	drillParts         = "drill-"
	partDrillRehearse  = drillParts + "rehearse"
	partDrillRoll      = drillParts + "roll"
	partDrillPoint     = drillParts + "point"
	partDrillFork      = drillParts + "fork"
	partDrillServe     = drillParts + "serve"
	partDrillOffsets   = drillParts + "offsets"
	partDrillProve     = drillParts + "prove"
	partDrillLook      = drillParts + "look" // of all drills
	drillProofKey      = "tidemark-drill"
	drillPointPatience = 5 * time.Second

	notForked core.Reason = "NOT_FORKED"
)

func (p *drilled) ask() peer.DrillAsk {
	return peer.DrillAsk{
		Topic: p.of.Topic, Of: p.tp, As: p.as.Topic, Name: p.name.Topic, Timeline: p.timeline, Epoch: p.made.PromotedEpoch,
		Rolled: p.rolled, Point: p.point,
	}
}

// drillHere does this broker's part.
func (svc *Service) drillHere(ctx context.Context, what string, p peer.Request) ([]peer.Outcome, error) {
	if p.Drill == nil {
		return nil, fmt.Errorf("%s without a drill", what)
	}
	switch what {
	case partDrillRehearse:
		return svc.eachDrilled(ctx, p, svc.leads, svc.rehearseOne)
	case partDrillRoll:
		return svc.eachDrilled(ctx, p, svc.inSync, svc.rollOne)
	case partDrillPoint:
		return svc.eachDrilled(ctx, p, svc.leads, svc.pointOne)
	case partDrillFork:
		list, err := svc.eachDrilled(ctx, p, svc.inSync, func(ctx context.Context, part host.Partition, a peer.DrillAsk) (peer.DrillAnswer, error) {
			return svc.forkOne(ctx, p.Drill, a)
		})
		if err == nil {
			err = svc.env.Node.ForksMade()
		}
		return list, err
	case partDrillServe:
		return svc.eachDrilled(ctx, p, svc.leadsFork, func(ctx context.Context, part host.Partition, a peer.DrillAsk) (peer.DrillAnswer, error) {
			return peer.DrillAnswer{}, host.AwaitServing(ctx, part, a.Epoch)
		})
	case partDrillProve:
		return svc.eachDrilled(ctx, p, svc.leadsFork, svc.proveOne)
	case partDrillOffsets:
		return svc.offsetsHere(ctx, p), nil
	case partDrillLook:
		return svc.drillsHere(), nil
	}
	return nil, fmt.Errorf("this broker does not support operation %q: it runs another version", what)
}

// eachDrilled does one part for the partitions that it concerns here.
func (svc *Service) eachDrilled(ctx context.Context, p peer.Request, concerns func(*meta.Image, peer.DrillAsk) (host.Partition, bool),
	do func(context.Context, host.Partition, peer.DrillAsk) (peer.DrillAnswer, error)) ([]peer.Outcome, error) {
	image, me := svc.env.Node.Image(), svc.env.Node.Me()
	var asks []peer.DrillAsk
	var list []host.LedPartition
	for _, a := range p.Drill.Partitions {
		if part, ok := concerns(image, a); ok {
			asks, list = append(asks, a), append(list, host.LedPartition{ID: a.ID(), Name: a.Of, Partition: part})
		}
	}
	out := make([]peer.Outcome, len(list))
	err := peer.InParallel(ctx, svc.env.Logger, list, out, func(i int, l host.LedPartition) {
		answer, err := do(ctx, l.Partition, asks[i])
		if err != nil {
			out[i] = peer.Outcome{TopicPartition: l.Name, Reason: notForked, Detail: err.Error()}
			return
		}
		answer.Broker, answer.BrokerEpoch = me.ID, me.Epoch
		out[i] = peer.Outcome{TopicPartition: l.Name, Drill: &answer}
	})
	return out, err
}

// leads gives a partition of the mirror that this broker leads.
func (svc *Service) leads(image *meta.Image, a peer.DrillAsk) (host.Partition, bool) {
	return svc.ledBy(image, a.ID())
}

// leadsFork is the same for the fork.
func (svc *Service) leadsFork(image *meta.Image, a peer.DrillAsk) (host.Partition, bool) {
	return svc.ledBy(image, a.Fork())
}

func (svc *Service) ledBy(image *meta.Image, id meta.PartitionID) (host.Partition, bool) {
	rec, _ := image.Partition(id.Topic, id.Number)
	if me := svc.env.Node.Me(); rec == nil || rec.Leader != me.ID || rec.LeaderBrokerEpoch != me.Epoch {
		return nil, false
	}
	return svc.env.Node.Partition(id.Topic, id.Number)
}

// inSync gives a partition of the mirror of which this broker holds an in-sync replica.
func (svc *Service) inSync(image *meta.Image, a peer.DrillAsk) (host.Partition, bool) {
	me := svc.env.Node.Me()
	rec, _ := image.Partition(a.Topic, a.Of.Partition)
	if rec == nil || !slices.Contains(rec.ISR, meta.ISRMember{ID: me.ID, BrokerEpoch: me.Epoch}) {
		return nil, false
	}
	if a.Point.InSync != nil && !slices.Contains(a.Point.InSync, me.ID) {
		return nil, false
	}
	return svc.env.Node.Partition(a.Topic, a.Of.Partition)
}

// rehearseOne computes a promotion on the shard as a failover does. The copying goes on.
func (svc *Service) rehearseOne(ctx context.Context, part host.Partition, a peer.DrillAsk) (peer.DrillAnswer, error) {
	var answer peer.DrillAnswer
	image := svc.env.Node.Image()
	rec, _ := image.Partition(a.Topic, a.Of.Partition)
	if rec == nil || rec.Mirror == nil {
		return answer, errors.New("the partition can't be read here")
	}
	r := svc.copiersOf(rec.Mirror.Name)
	if r == nil {
		return answer, fmt.Errorf("mirror %s is not running on this node yet: %w; try again", rec.Mirror.Name, status.ErrState)
	}
	c := r.Copier(a.ID())
	err := part.Do(ctx, func(o host.Owned) error {
		rec, _ := o.Record()
		if rec == nil || o.Log() == nil || !o.Leading() {
			return errors.New("this node does not lead the partition at the moment")
		}
		copying := c != nil
		if !copying {
			c = &copier.Copier{}
		}
		done, err := c.Rehearse(o, core.PromoteRequest{TimelineID: svc.env.IDs.Fresh(), Step: r.PromotionStep(), Now: svc.env.Node.Now(),
			Saved: svc.env.Node.Image().NewerSourceOffsets(a.ID(), rec.Mirror)})
		answer.Made, answer.LeaderEpoch = done.Made, rec.LeaderEpoch
		if answer.Coverage.Unchecked = o.Log().Unchecked(); err == nil && copying {
			answer.Coverage = c.Coverage(rec.Mirror, o.Log().View().LogStart)
		}
		return err
	})
	if err != nil {
		return peer.DrillAnswer{}, err
	}
	return answer, nil
}

// rollOne has a replica begin a segment at its log end.
func (svc *Service) rollOne(ctx context.Context, part host.Partition, _ peer.DrillAsk) (peer.DrillAnswer, error) {
	var answer peer.DrillAnswer
	err := part.Do(ctx, func(o host.Owned) error {
		answer.End = o.Log().View().LogEnd
		return o.Log().Roll()
	})
	if err != nil {
		return peer.DrillAnswer{}, err
	}
	return answer, nil
}

// pointOne says where a partition's fork ends: at the high watermark, once that is
// where every replica has begun a segment, or where it is after a while.
func (svc *Service) pointOne(ctx context.Context, part host.Partition, a peer.DrillAsk) (peer.DrillAnswer, error) {
	var answer peer.DrillAnswer
	until := clock.Now(ctx).Add(drillPointPatience)
	for {
		err := part.Do(ctx, func(o host.Owned) error {
			rec, _ := o.Record()
			if rec == nil || !o.Leading() {
				return errors.New("this node does not lead the partition at the moment")
			}
			v := o.Log().View()
			answer.ForkPoint = peer.ForkPoint{
				Leader: svc.env.Node.NodeID(), LeaderEpoch: rec.LeaderEpoch, Start: v.LogStart, To: v.HighWatermark, LastEpoch: types.NoLeaderEpoch,
				InSync: rec.ISRIDs(), Need: rec.MinISRNow(),
			}
			if svc.env.Rules.ForksToLogEnd {
				answer.To = v.LogEnd
			}
			if answer.To > v.LogStart {
				answer.LastEpoch, _ = v.History.EpochForOffset(answer.To - 1)
			}
			return nil
		})
		if err != nil {
			return peer.DrillAnswer{}, err
		}
		if answer.To >= a.Rolled || !clock.Now(ctx).Before(until) || !host.Sleep(ctx, 5*time.Millisecond) {
			return answer, nil
		}
	}
}

// forkOne makes this replica's fork.
func (svc *Service) forkOne(ctx context.Context, d *peer.DrillPart, a peer.DrillAsk) (peer.DrillAnswer, error) {
	size, err := svc.env.Node.Fork(ctx, host.ForkRequest{
		Of: a.ID(), As: a.Fork(), Name: types.TopicPartition{Topic: a.Name, Partition: a.Of.Partition},
		To: a.Point.To, Start: a.Point.Start, LeaderEpoch: a.Point.LeaderEpoch, LastEpoch: a.Point.LastEpoch,
		Epoch: a.Epoch, TimelineID: a.Timeline, Run: meta.DrillMark{Name: d.Name, Run: d.Run}, Begun: d.Begun,
	})
	return peer.DrillAnswer{Linked: size.Linked, Copied: size.Copied}, err
}

// proveOne writes a record to a partition of the fork and reads it back. That it
// fails is an answer, too.
func (svc *Service) proveOne(ctx context.Context, _ host.Partition, a peer.DrillAsk) (peer.DrillAnswer, error) {
	value := fmt.Sprintf("drill %s of %s", a.Name, a.Of)
	err := svc.env.Node.Prove(ctx, a.Fork(), []byte(drillProofKey), []byte(value), provePatience)
	if err != nil {
		return peer.DrillAnswer{Fault: err.Error()}, nil
	}
	return peer.DrillAnswer{}, nil
}

// offsetsHere writes the offsets of the groups that this broker coordinates.
func (svc *Service) offsetsHere(ctx context.Context, p peer.Request) []peer.Outcome {
	var out []peer.Outcome
	for _, name := range slices.Sorted(maps.Keys(p.Drill.Offsets)) {
		list := make([]coordinator.OffsetAndMeta, 0, len(p.Drill.Offsets[name]))
		ends := map[types.TopicPartition]types.Offset{}
		for _, o := range p.Drill.Offsets[name] {
			list = append(list, coordinator.OffsetAndMeta{TopicPartition: o.TopicPartition, Offset: o.Offset, LeaderEpoch: types.NoLeaderEpoch, Metadata: o.Metadata})
			ends[o.TopicPartition] = o.Offset // at or below the fork's end, which no cut takes back
		}
		res, err := svc.env.Groups.SyncOffsetsWithin(ctx, name, list, ends)
		answer := peer.DrillAnswer{Group: name}
		switch {
		case errors.Is(err, wire.ErrNotCoordinator):
			continue
		case err != nil:
			answer.Fault = err.Error()
		case res.HasMembers:
			answer.Fault = "the group has members"
		case len(res.Pending) > 0:
			answer.Fault = fmt.Sprintf("up to %d records are newer than the drill's copy", len(res.Pending))
		}
		out = append(out, peer.Outcome{Drill: &answer})
	}
	return out
}
