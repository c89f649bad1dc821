package partition

import (
	"context"
	"fmt"
	"path/filepath"

	"tidemark/internal/broker/partition/hosted"
	"tidemark/internal/storage/history"
)

// attachHistory shows the history the partition's log and its new record.
func (p *Partition) attachHistory() {
	if p.env.history == nil || p.record == nil || p.record.Mirror == nil && p.history == nil {
		return
	}
	if p.record.Mirror == nil {
		p.history.Detach()
		p.log.SetArchiver(nil)
		p.history = nil
		return
	}
	p.history = p.env.history.Attach(p.id, history.Log{Log: p.log, Record: p.record, Leads: p.leading, Do: func(ctx context.Context, f func() error) error {
		return p.Do(context.WithoutCancel(ctx), func(*Owned) error { return f() }) // f must not outlive the call
	}})
}

// ForkPast creates a fork from the history of a partition, which the node may no longer hold.
func (set *Set) ForkPast(ctx context.Context, past hosted.Past, r hosted.ForkRequest) error {
	path, create, err := past.Fork(ctx, r.Of, r.Start, r.To)
	if err != nil {
		return err
	}
	for _, dir := range set.dirs.Opened() {
		if filepath.Clean(dir.Path) == filepath.Clean(path) && dir.Failure() == nil {
			_, err := set.forkOnceIn(ctx, dir, r, func() (hosted.ForkSize, error) {
				marks, err := create(logFork(dir, r))
				if err == nil {
					dir.Checkpoints.Put(r.Name, marks)
				}
				return hosted.ForkSize{}, err
			})
			return err
		}
	}
	return fmt.Errorf("log directory %s is offline", path)
}
