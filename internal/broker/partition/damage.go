package partition

import (
	"context"
	"sync/atomic"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// inspectionPause follows an inspection that has read a whole segment and found nothing new.
const inspectionPause types.Millis = 300_000

// damageWatch is the state of a partition that is or may be damaged. Except for suspect, it belongs to MindDamage.
type damageWatch struct {
	suspect      atomic.Pointer[types.Offset]
	inspectAfter types.Millis
	// handedOver is set once another replica has led. Two damaged replicas must not pass the leadership back and forth.
	handedOver bool
}

// suspect has the segment that holds an offset inspected. Any goroutine may call it.
func (p *Partition) suspect(o types.Offset) {
	p.damage.suspect.Store(&o)
	p.env.damaged.Store(p, p)
}

// MindDamage inspects the segments that readers have reported, and returns the damaged ranges by directory.
// A log that has just become intact is listed with none. A damaged leader hands over to an in-sync
// replica, which serves clients and from which it then copies what it lacks.
func (set *Set) MindDamage(ctx context.Context) map[string][]string {
	byDir := map[string][]string{}
	var leaders []control.Unusable
	for p := range set.walk(&set.env.damaged) {
		set.env.damaged.Delete(p)
		p.inspect(ctx)
		var dir string
		var ranges []string
		var hasSuccessor bool
		err := p.Do(ctx, func(*Owned) error {
			dir = p.log.Dir()
			for _, r := range p.log.Damage() {
				ranges = append(ranges, r.String())
			}
			hasSuccessor = p.leads() && len(p.record.ISR) > 1
			return nil
		})
		if err != nil {
			continue
		}
		if len(ranges) > 0 || p.damage.suspect.Load() != nil {
			set.env.damaged.Store(p, p)
		}
		byDir[dir] = ranges
		switch w := &p.damage; {
		case len(ranges) == 0:
			w.handedOver = false
		case hasSuccessor && !w.handedOver:
			leaders = append(leaders, control.Unusable{Partition: meta.PartitionID{Topic: p.id, Number: p.tp.Partition}})
		}
	}
	if len(leaders) > 0 {
		set.standAside(ctx, leaders)
	}
	for _, u := range leaders {
		rec, _ := set.session.Image().Partition(u.Partition.Topic, u.Partition.Number)
		if p, held := set.Lookup(u.Partition.Topic, u.Partition.Number); held && rec != nil {
			p.damage.handedOver = rec.Leader != set.cfg.NodeID
		}
	}
	return byDir
}

func (p *Partition) inspect(ctx context.Context) {
	w, l := &p.damage, p.Log()
	if l == nil || w.suspect.Load() == nil || p.env.ticks() < w.inspectAfter {
		return
	}
	before := l.DamagedOffsets()
	found, err := l.Inspect(*w.suspect.Swap(nil))
	if err == nil {
		err = p.Do(ctx, func(o *Owned) error { return o.Log().RecordDamage(found) })
	}
	if err != nil && ctx.Err() == nil {
		p.env.logger.Warn("cannot inspect a segment that may be damaged", "partition", p.tp.String(), "err", err)
	}
	if l.DamagedOffsets() <= before {
		w.inspectAfter = p.env.ticks() + inspectionPause
	}
}
