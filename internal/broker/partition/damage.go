package partition

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// inspectionPause follows an inspection that has read a whole segment and found nothing new.
const inspectionPause types.Millis = 300_000

// damageWatch is the state of a partition that is or may be damaged.
type damageWatch struct {
	suspect atomic.Pointer[types.Offset]
	resends resends
	// stranded is set while this replica leads with damage, and will not hand over.
	stranded atomic.Bool
	// unreported belongs to the shard. A refill can be over before MindDamage has seen the damage.
	unreported []log.OffsetRange

	// The following belong to MindDamage.
	inspectAfter types.Millis
	// handedOver is set once another replica has led. Two damaged replicas must not pass the leadership back and forth.
	handedOver bool
}

// noteDamage has the log's damage reported, if there is any. It runs on the shard.
func (p *Partition) noteDamage() {
	if damage := p.log.Damage(); damage != nil {
		p.damage.unreported = damage
		p.env.damaged.Store(p, p)
	}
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
		var leads, hasSuccessor bool // with damage
		err := p.Do(ctx, func(*Owned) error {
			dir = p.log.Dir()
			damage := p.log.Damage()
			leads = damage != nil && p.leads()
			if damage == nil {
				damage = p.damage.unreported
			}
			p.damage.unreported = nil
			for _, r := range damage {
				ranges = append(ranges, r.String())
			}
			hasSuccessor = leads && len(p.record.ISR) > 1
			return nil
		})
		if err != nil {
			continue
		}
		if len(ranges) > 0 || p.damage.suspect.Load() != nil {
			set.env.damaged.Store(p, p)
		}
		byDir[dir] = ranges
		w := &p.damage
		w.stranded.Store(leads && (!hasSuccessor || w.handedOver))
		switch {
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
	before := l.Damage()
	found, err := p.inspectSegment(ctx, l, *w.suspect.Swap(nil), nil)
	if err != nil && ctx.Err() == nil {
		p.env.logger.Warn("cannot inspect a segment that may be damaged", "partition", p.tp.String(), "err", err)
	}
	if err != nil || !found.AddsTo(before) {
		w.inspectAfter = p.env.ticks() + inspectionPause
	}
}

// inspectionTries bounds how often a segment is read that changes meanwhile.
const inspectionTries = 3

// inspectSegment records the damaged batches of the segment at an offset, or rebuilds its damaged indexes.
// If its file has been deleted, all of it is damaged.
func (p *Partition) inspectSegment(
	ctx context.Context, l *log.Log, at types.Offset, wrap func(vfs.File) vfs.File,
) (found log.Inspection, err error) {
	for range inspectionTries {
		found, err = log.Inspector{Log: l, Wrap: wrap}.Inspect(at)
		if err == nil && !found.IsClean() {
			err = p.Do(ctx, func(o *Owned) error {
				if o.Log() != l {
					return log.ErrClosed
				}
				defer p.noteDamage()
				return l.RecordDamage(found)
			})
		}
		if errors.Is(err, fs.ErrNotExist) {
			err = p.recordMissing(ctx)
		}
		if !errors.Is(err, log.ErrCheckOvertaken) {
			break
		}
	}
	return found, err
}

// listingPause follows each replica in FindDeletedFiles. A pass over 50,000 replicas takes 100 seconds.
const listingPause = 2 * time.Millisecond

// FindDeletedFiles lists the directory of each open log, and records its deleted segments as damage.
// An intact replica causes no work on its shard.
func (set *Set) FindDeletedFiles(ctx context.Context) {
	for _, p := range slices.Collect(set.All()) {
		if clock.Sleep(ctx, listingPause) != nil {
			return
		}
		if l := p.Log(); l == nil || !(log.FileCheck{Log: l}).MayMissFiles() {
			continue
		}
		if err := p.recordMissing(ctx); err != nil && ctx.Err() == nil {
			p.env.logger.Warn("cannot check for deleted segment files", "partition", p.tp.String(), "err", err)
		}
	}
}

func (p *Partition) recordMissing(ctx context.Context) error {
	return p.Do(ctx, func(o *Owned) error {
		_, err := log.FileCheck{Log: o.Log()}.RecordMissing()
		return err
	})
}

// Scrub verifies the segment at an offset, reading it through wrap, and returns the offset after it.
// An intact segment causes no work on the shard.
func (p *Partition) Scrub(ctx context.Context, from types.Offset, wrap func(vfs.File) vfs.File) (types.Offset, error) {
	l := p.Log()
	if l == nil {
		return from, log.ErrClosed
	}
	found, err := p.inspectSegment(ctx, l, from, wrap)
	return found.Next, err
}

// ReadPastDamage reports damage at an offset to which a coordinator has loaded. If no other replica can take over,
// it passes the intact batches of that segment to f, and returns the offset at which to continue.
func (p *Partition) ReadPastDamage(from, to types.Offset, f func(*batch.Header, []byte) error) (types.Offset, error) {
	l := p.Log()
	if l == nil {
		return from, log.ErrClosed
	}
	if !p.damage.stranded.Load() {
		l.Suspect(from)
		return from, nil
	}
	return log.Inspector{Log: l}.EachIntact(from, min(to, l.View().HighWatermark), f)
}
