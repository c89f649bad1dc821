package server

import (
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/broker/listeners"
	"tidemark/internal/broker/metadata"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// imageComing prepares the node for an image that has not been published yet.
func (b *Broker) imageComing(_, image *meta.Image, d meta.Delta) {
	if len(d.BrokerConfigs) > 0 {
		b.applyBrokerConfigs(image)
	}
	b.partitions.Apply(image, d)
	b.forgetMetrics(image, d)
}

// forgetMetrics drops the series of deleted topics and mirrors.
func (b *Broker) forgetMetrics(image *meta.Image, d meta.Delta) {
	for _, c := range d.Topics {
		if c.New == nil {
			b.counts.forget(c.Old.Record.Name)
			for m := range image.Mirrors() {
				b.counts.m.Mirror.ForgetTopic(m.ID, c.Old.Record.Name)
			}
		}
	}
	for _, c := range d.Mirrors {
		if c.New == nil {
			b.counts.m.Mirror.Forget(c.Old.ID)
		}
	}
}

// applyBrokerConfigs puts the image's dynamic and inherited broker configs in force.
func (b *Broker) applyBrokerConfigs(image *meta.Image) {
	own, all := metadata.BrokerConfigs(image, b.cfg.NodeID), metadata.BrokerConfigs(image, types.NoBroker)
	b.cfg.SetDynamic(own, all, image.Inherited().Configs)
	b.partitions.ApplyBrokerConfigs(image)
	if b.server != nil {
		b.server.LimitConnections(listeners.Limits(b.ctx, b.cfg, b.logger))
	}
}

// imageChanged tells the services of an image that everybody can see now.
func (b *Broker) imageChanged(_, image *meta.Image, d meta.Delta) {
	b.metrics.Meta.Revision.Set(float64(image.Revision()))
	b.controller.ImageChanged(d)
	b.leaderless.ImageChanged(image, d)
	if len(d.Drills) > 0 {
		b.dirs.DropEndedForks(image)
	}
	if d.Features {
		if err := b.checkFeatures(image); err != nil {
			b.fail(err) // it registered before the level rose, and wasn't seen
		}
	}
	stopIfExposed(b, d)
	s := b.services.Load()
	if s == nil {
		return // they take the image when they start
	}
	b.showStateTopic(s.groups, coordinator.OffsetsTopic, image, d)
	b.showStateTopic(s.txns, transactions.StateTopic, image, d)
	var gone []coordinator.DeletedTopic
	for _, c := range d.Topics {
		if c.Deleted() && d.IsConfirmed(c.Old.CreateRevision) {
			gone = append(gone, coordinator.DeletedTopic{Name: c.Old.Record.Name, ID: c.Old.Record.ID})
		}
	}
	if len(gone) > 0 {
		// Not on this goroutine: the coordinator may itself be waiting for an image.
		done := s.groups.ExpectDeletion(gone)
		clock.Go(b.ctx, &b.work, func() {
			defer done()
			s.groups.TopicsDeleted(b.ctx, gone)
		})
	}
	if s.mirrors != nil {
		s.mirrors.ImageChanged(image, d)
	}
}

// showStateTopic tells a coordinator which partitions of its topic this node leads.
func (b *Broker) showStateTopic(c elected, topic string, image *meta.Image, d meta.Delta) {
	// Before the next one of its name, whose leader epochs begin anew.
	for _, gone := range d.Topics {
		if gone.Deleted() && gone.Old.Record.Name == topic {
			for n := range gone.Old.Record.Partitions {
				c.Resigned(n)
			}
		}
	}
	t, ok := image.TopicByName(topic)
	if !ok {
		return
	}
	all := b.self.RegistrationChanged(d)
	for p := range image.PartitionsOf(t.ID) {
		if all || slices.ContainsFunc(d.Partitions, func(x meta.Change[meta.Partition]) bool { return x.New != nil && x.New.ID == p.ID }) {
			b.showCoordinator(c, image, p)
		}
	}
}

// elected is a coordinator as images see it.
type elected interface {
	Elected(partition int32, epoch types.LeaderEpoch)
	Resigned(partition int32)
}

// showAll tells a coordinator which partitions of its topic this node leads.
func (b *Broker) showAll(c elected, topic string) {
	image := b.Image()
	if t, ok := image.TopicByName(topic); ok {
		for p := range image.PartitionsOf(t.ID) {
			b.showCoordinator(c, image, p)
		}
	}
}

func (b *Broker) showCoordinator(c elected, image *meta.Image, p *meta.Partition) {
	if b.self.Leads(image, p.Record) {
		c.Elected(p.ID.Number, p.Record.LeaderEpoch)
	} else {
		c.Resigned(p.ID.Number)
	}
}
