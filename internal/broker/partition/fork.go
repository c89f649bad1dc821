package partition

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/api"
	"tidemark/internal/broker/logdir"
	"tidemark/internal/broker/partition/hosted"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// Fork makes the fork of a partition held here, once. A
// request may arrive twice, and the drill counts on what either of them was answered.
func (set *Set) Fork(ctx context.Context, r hosted.ForkRequest) (hosted.ForkSize, error) {
	p, ok := set.Lookup(r.Of.Topic, r.Of.Number)
	if !ok {
		return hosted.ForkSize{}, errors.New("this broker doesn't hold the partition")
	}
	return set.forkOnceIn(ctx, p.dir, r, func() (hosted.ForkSize, error) { return p.fork(ctx, r) })
}

// forkOnceIn calls create for the first request for a fork, and returns its outcome to all.
func (set *Set) forkOnceIn(ctx context.Context, dir *logdir.Dir, r hosted.ForkRequest,
	create func() (hosted.ForkSize, error),
) (hosted.ForkSize, error) {
	// An image that doesn't know the drill yet can't tell it from one that is over.
	if err := set.session.Await(ctx, r.Begun); err != nil {
		return hosted.ForkSize{}, err
	}
	if set.session.Image().DrillState(&r.Run) != meta.DrillMaking {
		return hosted.ForkSize{}, fmt.Errorf("drill %s was canceled", r.Run.Name)
	}
	if _, taken := set.session.Image().NameEntry(r.Name.Topic); taken {
		return hosted.ForkSize{}, fmt.Errorf("topic %s exists", r.Name.Topic)
	}
	// A deleted topic of that name may have its folder and its marks still.
	if err := set.passed(ctx, r.Name); err != nil {
		return hosted.ForkSize{}, err
	}
	making, first, err := dir.ClaimFork(r.As, r.Name, r.Run)
	switch {
	case err != nil:
		return hosted.ForkSize{}, err
	case first:
		size, err := set.makeFork(dir, r, create)
		making.Linked, making.Copied, making.Err = size.Linked, size.Copied, err
		close(making.Done)
	default:
		if _, err := set.shardOf(r.Name).wait(ctx, clock.Forever, making.Done); err != nil {
			return hosted.ForkSize{}, err
		}
	}
	return hosted.ForkSize{Linked: making.Linked, Copied: making.Copied}, making.Err
}

// makeFork makes a fork that the caller has claimed, or removes what it made of it.
func (set *Set) makeFork(dir *logdir.Dir, r hosted.ForkRequest,
	create func() (hosted.ForkSize, error),
) (hosted.ForkSize, error) {
	// Gone before the claim, it may be that its forks are forgotten (ended).
	if set.session.Image().DrillState(&r.Run) != meta.DrillMaking {
		dir.CancelFork(r.As)
		return hosted.ForkSize{}, fmt.Errorf("drill %s has since been canceled", r.Run.Name)
	}
	size, err := create()
	if err == nil {
		// In this order: either the image tells now that the drill is over, or whoever
		// shows a later one finds a fork that is made.
		dir.FinishFork(r.As)
		if set.session.Image().DrillState(&r.Run) != meta.DrillMaking {
			err = fmt.Errorf("drill %s has since been canceled", r.Run.Name)
		}
	}
	if err != nil {
		set.dirs.DropFork(dir, r.As)
	}
	return size, forkFault(err)
}

// forkFault adds the way out to what a disk refuses and what does no harm.
func forkFault(err error) error {
	switch {
	case vfs.IsNoSpace(err):
		return fmt.Errorf("%w; the disk is full: free some space, or fork fewer topics (--topics)", err)
	case vfs.IsNoHandle(err):
		return fmt.Errorf("%w; out of file descriptors: raise the node's limit (ulimit -n, LimitNOFILE), or fork fewer topics (--topics)", err)
	case vfs.IsNoLink(err):
		return fmt.Errorf("%w; the file has too many hard links: delete earlier drills (`tidemark mirror drill list`)", err)
	}
	return err
}

// passed returns once what was queued for a name's partition has run.
func (set *Set) passed(ctx context.Context, tp types.TopicPartition) error {
	s := set.shardOf(tp)
	done, err := s.afterQueued(ctx)
	if err != nil {
		return err
	}
	_, err = s.wait(ctx, clock.Forever, done)
	return err
}

// forkTries is how often a fork is begun anew because segments went meanwhile.
const forkTries = 10

// fork makes a fork of the partition's log.
func (p *Partition) fork(ctx context.Context, r hosted.ForkRequest) (hosted.ForkSize, error) {
	for try := 1; ; try++ {
		size, err := p.forkOnce(ctx, r)
		if !errors.Is(err, log.ErrForkMoved) || try == forkTries {
			return size, err
		}
		if err := p.dir.FS.RemoveAll(p.dir.ForkPath(r.As)); err != nil {
			return size, err
		}
	}
}

func logFork(dir *logdir.Dir, r hosted.ForkRequest) log.Fork {
	return log.Fork{
		Dir: dir.ForkPath(r.As), TopicID: r.As.Topic, Start: r.Start,
		Timelines: timeline.Checkpoint{List: timeline.FreshRoot(r.TimelineID), LeaderEpoch: r.Epoch}.Format(),
	}
}

func (p *Partition) forkOnce(ctx context.Context, r hosted.ForkRequest) (hosted.ForkSize, error) {
	f := logFork(p.dir, r)
	var job *log.ForkJob
	err := p.Do(context.WithoutCancel(ctx), func(*Owned) error { // a job that has started must be ended
		if err := p.mayFork(r); err != nil {
			return err
		}
		var err error
		job, err = p.log.StartFork(r.To)
		return err
	})
	if job == nil {
		return hosted.ForkSize{}, err
	}
	defer job.Release()
	if err == nil {
		err = job.Make(f)
	}
	made := err
	err = p.Do(context.WithoutCancel(ctx), func(*Owned) error {
		if err := p.log.EndFork(job, made); err != nil {
			return err
		}
		return p.mayFork(r)
	})
	if err != nil {
		return hosted.ForkSize{}, err
	}
	p.dir.Checkpoints.Put(r.Name, job.Marks(f))
	linked, copied := job.Size()
	return hosted.ForkSize{Linked: linked, Copied: copied}, nil
}

// mayFork says why this replica's log may not be what the mirror's leader has
// committed: it was in sync in the leader epoch in which the leader said where the
// fork ends, or it isn't asked. Then it holds the same bytes up to there (R14), and
// no cut takes them within that epoch (R20).
func (p *Partition) mayFork(r hosted.ForkRequest) error {
	v := p.log.View()
	switch {
	case p.record == nil || p.record.LeaderEpoch != r.LeaderEpoch:
		return fmt.Errorf("the leader epoch of %s has changed", p.tp)
	case !p.record.InISR(p.env.nodeID):
		return fmt.Errorf("%s is not in sync here any more", p.tp)
	case v.LogEnd < r.To || v.LogStart > r.To:
		return fmt.Errorf("the log of %s has %d to %d here, the fork ends at %d", p.tp, v.LogStart, v.LogEnd, r.To)
	}
	if last, ok := v.History.EpochForOffset(r.To - 1); r.To > v.LogStart && (!ok || last != r.LastEpoch) {
		return fmt.Errorf("the record before %d of %s is of epoch %d here and of %d at the leader", r.To, p.tp, last, r.LastEpoch)
	}
	return nil
}

// errForkLost is matched by the error of a fork's replica without its folder.
var errForkLost = errors.New("this fork's directory and its records are missing")

// lostFork is the error for a partition that has no folder here and is a drill's fork,
// held by this replica in sync: empty it would pass for what a failover finds. Taken
// out of the ISR it may copy the fork from the others.
func (p *Partition) lostFork(rec *meta.PartitionRecord) error {
	drill, _, forked := core.Forked(rec)
	if !forked || rec.Promotions[0].LogEnd <= 0 || !rec.InISR(p.env.nodeID) {
		return nil
	}
	return fmt.Errorf("%w (%s in %s): delete the drill (`tidemark mirror drill delete %s`) and create it again", errForkLost, p.tp, p.dir.Path, drill)
}

// Prove checks a fork: one record is written to a partition with acks=all,
// and read back.
func (set *Set) Prove(ctx context.Context, id meta.PartitionID, key, value []byte, patience time.Duration) error {
	p, err := set.Leader(id.Topic, id.Number)
	if err != nil {
		return err
	}
	build := batch.NewBuilder(batch.BuilderOptions{})
	build.Append(set.env.now(), key, value)
	raw, err := build.Build()
	if err != nil {
		return err
	}
	done, err := p.Append(ctx, raw, api.AppendRequest{Acks: -1, Timeout: patience, LeaderEpoch: types.NoLeaderEpoch, Origin: api.OriginClient})
	if err != nil {
		return fmt.Errorf("a record can't be written: %w", err)
	}
	return readBack(p.Log(), done.BaseOffset, value)
}

// readBack looks for a record's value where a consumer of committed records would find it.
func readBack(l *log.Log, at types.Offset, value []byte) error {
	c, err := l.Read(at, log.ReadLimit{To: l.View().LastStable, MaxBytes: 1, MinOne: true})
	if err != nil {
		return fmt.Errorf("the record written at %d can't be read: %w", at, err)
	}
	defer c.Release()
	raw, err := c.ReadInto(nil)
	if err != nil {
		return fmt.Errorf("the record written at %d can't be read: %w", at, err)
	}
	for it := batch.Records(raw, nil); it.Next(); {
		if it.Record.Offset == at && bytes.Equal(it.Record.Value, value) {
			return nil
		}
	}
	return fmt.Errorf("the record read at %d differs from the one written", at)
}
