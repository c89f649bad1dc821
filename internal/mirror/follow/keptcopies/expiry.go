package keptcopies

import (
	"context"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// The expiry checks once in each retention period, within these bounds.
const minCheckMs, maxCheckMs = 100, 10_000

// Expiry drops one mirror's kept copies when they reach an age.
type Expiry struct {
	Name   string
	Node   Node
	Mirror Mirror
	// Retention returns mirror.kept.retention.ms.
	Retention func() types.Millis
	// ListTopics asks the source, so nothing expires while that is away.
	ListTopics func(context.Context) (*source.Metadata, error)
	// Report receives the result of each check.
	Report func(error)
}

// Run drops copies until ctx ends or the limit is removed.
func (e Expiry) Run(ctx context.Context) {
	for retention := e.Retention(); retention >= 0; retention = e.Retention() {
		e.Report(e.dropExpired(ctx))
		if clock.Sleep(ctx, time.Duration(min(max(retention, minCheckMs), maxCheckMs))*time.Millisecond) != nil {
			return
		}
	}
}

func (e Expiry) dropExpired(ctx context.Context) error {
	image := e.Node.Image()
	if c, elected := image.Controller(); !elected || c.Record.Broker != e.Node.Me().ID {
		return nil
	}
	var expired []*meta.Topic
	for t := range image.TopicsByName() {
		if e.isExpired(image, t) {
			expired = append(expired, t)
		}
	}
	if len(expired) == 0 {
		return nil
	}
	listing, err := e.ListTopics(ctx)
	if err != nil {
		return err
	}
	job := Job{Name: e.Name, Node: e.Node, Mirror: e.Mirror, Source: listing, allows: e.isExpired}
	listed := job.listed()
	for _, t := range expired {
		if listed[t.Record.Name] != nil {
			continue
		}
		if err := job.drop(ctx, t.ID, nil); err != nil {
			return err
		}
		job.announce(t.Record.Name, "it was older than mirror.kept.retention.ms")
	}
	return nil
}

// isExpired is false while an operator may need the copy: after the source has lost its state,
// during a restore at the source, and unless the mirror is running.
func (e Expiry) isExpired(image *meta.Image, t *meta.Topic) bool {
	retention := e.Retention()
	mirror, exists := image.Mirror(e.Name)
	if retention < 0 || !exists || mirror.Record.Want != meta.WantRunning {
		return false
	}
	if mirror.Record.SourceRestore.Active() || e.Mirror.SourceLoss() != nil {
		return false
	}
	for n := range t.Record.Partitions {
		rec, _ := image.Partition(t.ID, n)
		if !sourceloss.IsKept(nil, t.Record.Name, rec) || rec.Mirror.Name != e.Name {
			return false
		}
		if since := rec.Mirror.KeptSince; since == 0 || e.Node.Now()-since < retention {
			return false
		}
	}
	return true
}
