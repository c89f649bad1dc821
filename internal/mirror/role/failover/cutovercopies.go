package failover

import (
	"context"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/role/cutovercopy"
	"tidemark/internal/mirror/role/drain"
	"tidemark/internal/mirror/status"
)

// takeBack fails over the topics that the mirror has not copied back after a return. It leaves no point to ask for if the
// order has no others.
func (svc *Service) takeBack(ctx context.Context, name string, o *status.FailoverOrder) ([]note.Note, error) {
	e, exists := svc.env.Node.Image().Mirror(name)
	if !exists || len(e.Record.CutoverCopies) == 0 && !e.Record.Return.Active() {
		return nil, nil
	}
	if host.IsPresent(e.Record, o.StartID, o.Topics...) != nil || o.NoConsistent && (o.Consistent || o.Plan != "") {
		return nil, nil // the failover is rejected
	}
	isUnknown := func(topic string) bool {
		return e.Record.CutoverCopy(topic) == nil && e.Record.Return.Topic(topic) == nil &&
			!host.IsMirrored(svc.env.Node.Image(), name, topic)
	}
	if slices.ContainsFunc(o.Topics, isUnknown) {
		return nil, nil // likewise
	}
	isHeld := func(c meta.CutoverCopy) bool { return c.IsHeld() && host.Selects(o.Topics, c.Plan.Name) }
	if slices.ContainsFunc(e.Record.CutoverCopies, isHeld) { // a source that still responds may let the mirror catch up
		if err := svc.catchUp(ctx, name, o.Topics); err != nil {
			return nil, err
		}
	}
	notes, err := svc.cutovers.TakeBack(ctx, cutovercopy.Scope{Mirror: name, Topics: o.Topics, AtLogEnds: o.NoConsistent})
	if len(notes) > 0 || err != nil {
		svc.notifyBrokers(ctx, opResumeFetches, name)
	}
	if len(notes) > 0 && len(svc.env.UnpromotedOf(name, o.Topics)) == 0 {
		o.Consistent, o.Plan = false, ""
	}
	return notes, err
}

// catchUp drains the source without disconnecting its clients, because the failover can still be rejected.
func (svc *Service) catchUp(ctx context.Context, name string, topics []string) error {
	e, exists := svc.env.Node.Image().Mirror(name)
	partitions := len(svc.env.UnpromotedOf(name, topics))
	if !exists || e.Record.Want != meta.WantRunning || partitions == 0 {
		return nil
	}
	attempt := svc.drains.Probe(ctx, name)
	if attempt == nil {
		return nil
	}
	_, err := attempt.Run(ctx, drain.Order{Topics: topics, Partitions: partitions, Consistent: true})
	return err
}

// Preview reports what a failover would truncate, and how it would move groups.
func (svc *Service) Preview(ctx context.Context, name string, r status.PreviewRequest) (p status.Preview, err error) {
	if err := checkChoice(r.GroupsAhead); err != nil {
		return p, err
	}
	back, notes, err := svc.cutovers.Preview(ctx, cutovercopy.Scope{Mirror: name, Topics: r.Topics, AtLogEnds: r.Point == status.PointNone})
	if err != nil {
		return p, err
	}
	topics := r.Topics
	if len(back) > 0 {
		topics = nil
		for _, tp := range svc.env.UnpromotedOf(name, r.Topics) {
			if tp.Partition == 0 && !slices.Contains(back, tp.Topic) {
				topics = append(topics, tp.Topic)
			}
		}
	}
	order := status.FailoverOrder{Topics: topics, NoConsistent: r.Point == status.PointNone, GroupsAhead: r.GroupsAhead}
	switch {
	case len(back) > 0 && len(topics) == 0:
		p = status.Preview{Mirror: name, Partitions: []status.PartitionPlan{}}
	case r.Point == status.PointNone:
		p, err = svc.previewAtLogEnds(ctx, name, order)
	case r.Point == status.PointIfDefault:
		p, err = svc.previewDefault(ctx, name, order)
	default:
		p, err = svc.previewConsistent(ctx, name, order)
	}
	p.Findings, p.Message = append(p.Findings, notes...), append(p.Message, note.Messages(notes)...)
	return p, err
}

// Point returns the offsets at which a consistent failover would now promote some topics.
func (svc *Service) Point(ctx context.Context, name string, topics []string) (map[types.TopicPartition]types.Offset, error) {
	var c *consistent
	err := afterElections(ctx, func() (err error) {
		c, err = svc.findCut(ctx, name, topics)
		return err
	})
	if err != nil {
		return nil, err
	}
	point := map[types.TopicPartition]types.Offset{}
	for i := range c.facts {
		point[c.facts[i].TopicPartition] = c.cuts[i]
	}
	return point, nil
}
