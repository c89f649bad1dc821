package drill

import (
	"context"
	"fmt"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// Create makes topics appear as a drill's do: all at once, or not at all. link creates their
// replicas' forks, once the record has been written at the revision begun.
func (svc *Service) Create(ctx context.Context, record meta.DrillRecord, link func(begun meta.Revision) ([]control.ForkedTopic, error)) error {
	d := &drill{svc: svc, mirror: record.Mirror, run: record.Mark()}
	var topics []control.ForkedTopic
	err := d.reserve(ctx, record)
	if err == nil {
		topics, err = link(d.begun)
	}
	if err == nil {
		err = d.publish(ctx, topics)
	}
	if err == nil {
		return nil
	}
	switch made, known := d.giveUp(ctx); {
	case !known:
		return fmt.Errorf("%w; the topics may or may not have been created", err)
	case !made:
		return fmt.Errorf("%w; nothing was created", err)
	}
	return nil
}

// Open waits until topics from Create serve clients, and commits offsets for groups. It returns
// the reason for each group that did not get them.
func (svc *Service) Open(ctx context.Context, topics []control.ForkedTopic, offsets map[string][]peer.DrillOffset) (faults map[string]string, err error) {
	d := &drill{svc: svc}
	for _, t := range topics {
		for n := range t.Partitions {
			id, tp := meta.PartitionID{Topic: t.ID, Number: int32(n)}, types.TopicPartition{Topic: t.Name, Partition: int32(n)}
			d.list = append(d.list, &drilled{of: id, as: id, tp: tp, name: tp, made: t.Partitions[n].Promotions[0]})
		}
	}
	groups := map[string]*status.DrillGroup{}
	for name := range offsets {
		groups[name] = &status.DrillGroup{}
	}
	if err := d.serve(ctx); err != nil {
		return nil, err
	}
	_ = d.writeOffsets(ctx, offsets, groups) // a group whose coordinator did not respond gets a fault
	faults = map[string]string{}
	for name, g := range groups {
		faults[name] = g.Fault
	}
	return faults, nil
}
