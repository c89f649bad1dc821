package monitor

import (
	"slices"
	"sync/atomic"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
)

// Leaderless lists the partitions without a leader. It reads all partitions only during an
// outage, or after a change that may have begun one. The zero value is ready.
type Leaderless struct {
	unchanged atomic.Bool // no outage can have begun since the last List
	revision  meta.Revision
	list      []control.Outage
}

// ImageChanged must be called with every image, once it is published.
func (l *Leaderless) ImageChanged(image *meta.Image, d meta.Delta) {
	partition := func(c meta.Change[meta.Partition]) bool { return c.New != nil && control.IsLeaderless(image, c.New) }
	topic := func(c meta.Change[meta.Topic]) bool { return c.New != nil && control.HasLeaderless(image, c.New.ID) }
	if len(d.Brokers) > 0 || len(d.Drills) > 0 || slices.ContainsFunc(d.Partitions, partition) || slices.ContainsFunc(d.Topics, topic) {
		l.unchanged.Store(false)
	}
}

// List returns the outages in the current image. It is for one goroutine.
func (l *Leaderless) List(current func() *meta.Image) []control.Outage {
	unchanged := l.unchanged.Swap(true)
	if image := current(); !unchanged || len(l.list) > 0 && image.Revision() != l.revision {
		l.revision, l.list = image.Revision(), control.Outages(image)
	}
	return l.list
}
