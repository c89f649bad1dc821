package metadata

import (
	"context"
	"fmt"

	"tidemark/internal/core/meta"
)

func (v *viewer) fail(err error) {
	if v.failure.CompareAndSwap(nil, &err) {
		v.broken(err)
	}
}

func (v *viewer) failed() error {
	if err := v.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// CheckRollback reads this node's record, and stops the node if the store has gone back.
// A watch does not report that: it waits until the store reaches the watch's revision again.
func (s *Session) CheckRollback(ctx context.Context) error {
	before := s.Image()
	kv, now, err := s.o.Store.Get(ctx, before.Keys().Node(s.o.Self.NodeID))
	if err != nil {
		return err
	}
	seen, known := before.NodeEntry(s.o.Self.NodeID)
	switch {
	case now < before.Revision():
		s.view.fail(fmt.Errorf("%w: its revision is %d, %d was seen before", meta.ErrWentBack, now, before.Revision()))
	case known && kv.ModRevision != 0 && kv.ModRevision < seen.ModRevision:
		s.view.fail(fmt.Errorf("%w: it has this node's record as of revision %d, and %d was seen before",
			meta.ErrWentBack, kv.ModRevision, seen.ModRevision))
	}
	return s.view.failed()
}
