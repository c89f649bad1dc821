package host

import (
	"context"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

// PresentCut returns the consistent point of a mirror's present generation, or nil.
func (env *Env) PresentCut(name string) *meta.ConsistentCut {
	e, ok := env.Node.Image().Mirror(name)
	if !ok || e.Record.Cut == nil || e.Record.Cut.StartID != e.Record.StartID {
		return nil
	}
	return e.Record.Cut
}

// InCut reports whether a consistent failover in progress includes the partition.
func InCut(rec *meta.MirrorRecord, id meta.PartitionID, startID string) bool {
	_, in := core.CutOf(rec, id, startID)
	return in
}

// CutWithout is a cut without some partitions, by topic id and number; nil if none is left.
func CutWithout(cut *meta.ConsistentCut, gone func(topic string, n int32) bool) *meta.ConsistentCut {
	if cut == nil {
		return nil
	}
	left, some := *cut, false
	left.Offsets = make(map[string][]types.Offset, len(cut.Offsets))
	for topic, list := range cut.Offsets {
		list = slices.Clone(list)
		for n := range list {
			if gone(topic, int32(n)) {
				list[n] = types.NoOffset
			}
			some = some || list[n] >= 0
		}
		left.Offsets[topic] = list
	}
	if !some {
		return nil
	}
	return &left
}

// AwaitCut waits until this node's image shows the cut that a failover is at.
func (env *Env) AwaitCut(ctx context.Context, name, id string) error {
	for n := 1; ; n++ {
		e, ok := env.Node.Image().Mirror(name)
		if ok && e.Record.Cut != nil && e.Record.Cut.ID == id {
			return nil
		}
		if n == awaitCutTries || !Sleep(ctx, awaitCutPause) {
			return fmt.Errorf("mirror %s: this broker has not received consistent point %s yet; try again", name, id)
		}
	}
}

// A broker's image follows within moments; five seconds in all.
const (
	awaitCutTries = 200
	awaitCutPause = 25 * time.Millisecond
)
