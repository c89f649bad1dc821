package partition

import (
	"context"
	"errors"
	"io/fs"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/logdir"
	"tidemark/internal/broker/metadata"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
	"tidemark/internal/storage/vfs"
)

// What follows when a partition can't be used here: another replica in sync leads it,
// and where it was a file that could not be read, it is opened again later (ADR 0018).

// How long a partition waits that could not be opened, in milliseconds: twice as long each time.
const (
	reopenFirst types.Millis = 1_000
	reopenMost  types.Millis = 300_000
)

// unread is a partition whose files could not be read. The disk takes writes.
type unread struct {
	show func() // what the image said last
	at   types.Millis
	wait types.Millis
}

// couldNotOpen follows an error of opening, behind goOffline: is it the disk, and when is the
// partition to be tried again? What is damaged by its content is for the operator to mend.
func (p *Partition) couldNotOpen(err error) {
	before := p.unread
	p.unread = nil
	var file *fs.PathError
	isFork := errors.Is(err, errForkLost)
	if !isFork && !errors.As(err, &file) || p.dir.Failure() != nil {
		return
	}
	if vfs.IsDiskFault(err) {
		if p.dir.Probe(err); p.dir.Failure() != nil {
			return
		}
	}
	wait := reopenFirst
	if before != nil {
		wait = min(2*before.wait, reopenMost)
	}
	p.unread = &unread{at: p.env.ticks() + wait, wait: wait}
	if isFork {
		return // its error says what to do
	}
	p.env.logger.Warn("partition will be reopened later; to copy it again from the other replicas, stop the node and move its directory away",
		"partition", p.tp.String(), "inMs", int64(wait), "file", file.Path)
}

// blame follows a failure that has ended an open log: a write or sync is final for the log dir.
// What could not be read, for a cut or by the compaction, is this log's trouble
// alone as long as the disk takes writes (ADR 35): one bad sector takes no other replica
// away. The log isn't opened again in this process: it would have to end where it did, with its high watermark, to be in sync.
func (p *Partition) blame(cause error) {
	file, unread := unreadFile(cause)
	if unread && p.dir.Failure() == nil {
		p.dir.Probe(cause)
	}
	switch {
	case !unread:
		p.dir.Fail(cause)
	case p.dir.Failure() == nil:
		p.env.logger.Error("cannot read a file of an open log: the partition is offline here until the node restarts, and another in-sync replica takes over; "+
			"if the file stays unreadable, stop the node and move the partition's directory away to copy it again from the other replicas",
			"partition", p.tp.String(), "file", file, "err", cause)
	}
}

// unreadFile names the file that could not be read, if nothing else is what went wrong.
func unreadFile(err error) (file string, unread bool) {
	changes := false
	var walk func(error)
	walk = func(err error) {
		if e, ok := err.(*fs.PathError); ok {
			if e.Op == "read" {
				file = e.Path
			} else {
				changes = true
			}
			return
		}
		switch e := err.(type) {
		case interface{ Unwrap() error }:
			walk(e.Unwrap())
		case interface{ Unwrap() []error }:
			for _, each := range e.Unwrap() {
				walk(each)
			}
		}
	}
	walk(err)
	return file, file != "" && !changes
}

// reopen tries a partition again whose files could not be read. It runs on the shard.
func (p *Partition) reopen() {
	u := p.unread
	if u == nil || u.show == nil || p.offline == nil || p.deleted || p.dir.Failure() != nil || p.env.ticks() < u.at {
		return
	}
	p.offline = nil
	u.show()
	if p.log != nil {
		p.down.Store(false)
		p.noteAttention()
		p.env.logger.Info("partition reopened", "partition", p.tp.String())
	}
}

// mindOffline looks after the partitions that are offline here.
func (set *Set) mindOffline(ctx context.Context) {
	var unusable []control.Unusable
	for p := range set.attended() {
		if p.IsOffline() {
			unusable = append(unusable, control.Unusable{Partition: meta.PartitionID{Topic: p.id, Number: p.tp.Partition}, Lost: p.lost.Load() || p.dir.Failure() != nil})
		}
	}
	if len(unusable) == 0 {
		return
	}
	set.standAside(ctx, unusable)
	for p := range set.attended() {
		if p.IsOffline() {
			set.tell(p, p.reopen)
		}
	}
}

const (
	// asideTries is how often standAside plans anew after a refusal, in transactions
	// that are smaller by asideDivisor; the next second goes on.
	asideTries   = 3
	asideDivisor = 16
)

// standAside has another replica lead what this node leads and can't use, and takes the
// node out of the ISR of what it follows and can't use: acks=all doesn't wait for it.
// Where no other replica may lead clients are told KAFKA_STORAGE_ERROR.
func (set *Set) standAside(ctx context.Context, list []control.Unusable) {
	limits := set.session.Limits()
	for range asideTries {
		changes, plans := control.StandAside(set.session.Image(), list, set.session.Me(), limits)
		refused := false
		for _, plan := range plans {
			_, err := set.session.Commit(ctx, plan)
			refused = refused || errors.Is(err, metastore.ErrRefused)
			if err != nil && !errors.Is(err, metastore.ErrRefused) {
				if ctx.Err() == nil {
					set.env.logger.Warn("cannot record offline partitions in the metadata store; retrying", "partitions", len(changes), "err", err)
				}
				return
			}
		}
		set.tellAside(changes)
		if !refused {
			return
		}
		limits.Ops = max(limits.Ops/asideDivisor, 1)
	}
}

// tellAside says which changes the image shows.
func (set *Set) tellAside(changes []control.Change) {
	image := set.session.Image()
	for _, c := range changes {
		rec, _ := image.Partition(c.Partition.Topic, c.Partition.Number)
		switch {
		case rec == nil || rec.InISR(set.cfg.NodeID):
		case c.Kind != "":
			set.env.logger.Warn("leadership of an offline partition is handed over", "partition", metadata.PartitionName(image, c.Partition), "to", c.Record.Leader)
		default:
			set.env.logger.Warn("an offline replica leaves the ISR", "partition", metadata.PartitionName(image, c.Partition), "isr", c.Record.ISRIDs())
		}
	}
}

// DirFailed takes the partitions of a failed directory offline, in the background.
func (set *Set) DirFailed(d *logdir.Dir, cause error) {
	clock.TryGo(set.env.ctx, set.env.background, func() {
		for p := range set.All() {
			if p.dir == d {
				set.tell(p, func() { p.goOffline(cause) })
			}
		}
	})
}
