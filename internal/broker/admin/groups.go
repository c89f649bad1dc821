package admin

import (
	"context"
	"log/slog"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/metadata"
	"tidemark/internal/core/control"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
)

// Coordinator serves consumer groups and share groups.
type Coordinator interface {
	api.Groups
	api.ShareGroups
}

// Groups is a Coordinator that records which groups and offsets clients delete after a failover.
type Groups struct {
	Coordinator
	session *metadata.Session
	gate    Gate
	logger  *slog.Logger
}

// NewGroups returns a Groups that commits through session.
func NewGroups(coordinator Coordinator, session *metadata.Session, gate Gate, logger *slog.Logger) Groups {
	return Groups{Coordinator: coordinator, session: session, gate: gate, logger: logger}
}

// DeleteGroup implements api.Groups.
func (g Groups) DeleteGroup(ctx context.Context, groupID string) (code errcode.Code) {
	passed := g.passes(ctx, groupID, func() {
		code = g.Coordinator.DeleteGroup(ctx, groupID)
		if code == errcode.None {
			g.record(ctx, []meta.DeletedOffset{{Group: groupID}})
		}
	})
	if !passed {
		return errcode.NotCoordinator
	}
	return code
}

// passes takes a deletion through the gate. If that fails, the client must look for the group's coordinator again.
func (g Groups) passes(ctx context.Context, groupID string, deletion func()) bool {
	return g.gate(ctx, Subject{Group: groupID}, func() error {
		deletion()
		return nil
	}) == nil
}

// DeleteOffsets implements api.Groups.
func (g Groups) DeleteOffsets(ctx context.Context, ev group.DeleteOffsets) (response group.CommitResponse) {
	if !g.passes(ctx, ev.Group, func() { response = g.deleteOffsets(ctx, ev) }) {
		return group.CommitResponse{Code: errcode.NotCoordinator}
	}
	return response
}

func (g Groups) deleteOffsets(ctx context.Context, ev group.DeleteOffsets) group.CommitResponse {
	response := g.Coordinator.DeleteOffsets(ctx, ev)
	if response.Code != errcode.None {
		return response
	}
	byTopic := map[string]map[int32]bool{}
	for i, tp := range ev.Partitions {
		if response.Partitions[i] != errcode.None || tp.Partition < 0 {
			continue
		}
		if byTopic[tp.Topic] == nil {
			byTopic[tp.Topic] = map[int32]bool{}
		}
		byTopic[tp.Topic][tp.Partition] = true
	}
	var deleted []meta.DeletedOffset
	for topic, partitions := range byTopic {
		if g.coversTopic(topic, partitions) {
			partitions = map[int32]bool{meta.AllPartitions: true}
		}
		for n := range partitions {
			deleted = append(deleted, meta.DeletedOffset{Group: ev.Group, Topic: topic, Partition: n})
		}
	}
	g.record(ctx, deleted)
	return response
}

func (g Groups) coversTopic(name string, partitions map[int32]bool) bool {
	topic, exists := g.session.Image().TopicByName(name)
	if !exists {
		return false
	}
	for n := range topic.Record.Partitions {
		if !partitions[n] {
			return false
		}
	}
	return true
}

// DeleteStartOffsets implements api.ShareGroups.
func (g Groups) DeleteStartOffsets(ctx context.Context, groupID string, topics []string) (response group.StartOffsetsResponse) {
	if !g.passes(ctx, groupID, func() { response = g.deleteStartOffsets(ctx, groupID, topics) }) {
		return group.StartOffsetsResponse{Code: errcode.NotCoordinator}
	}
	return response
}

func (g Groups) deleteStartOffsets(ctx context.Context, groupID string, topics []string) group.StartOffsetsResponse {
	response := g.Coordinator.DeleteStartOffsets(ctx, groupID, topics)
	var deleted []meta.DeletedOffset
	for _, topic := range topics {
		if response.Code == errcode.None && response.Deleted[topic] {
			deleted = append(deleted, meta.DeletedOffset{Group: groupID, Topic: topic, Partition: meta.AllPartitions})
		}
	}
	g.record(ctx, deleted)
	return response
}

// record follows the deletion, so that a rejected one leaves no entry. Its failure cannot undo the deletion.
func (g Groups) record(ctx context.Context, deleted []meta.DeletedOffset) {
	if len(deleted) == 0 {
		return
	}
	err := g.session.Plan(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		return control.RecordChanges(image, meta.Stay{Offsets: deleted}, g.session.Me())
	})
	if err != nil {
		g.logger.Warn("cannot record the deletion of a group's offsets; after a return, delete them at Kafka too",
			"group", deleted[0].Group, "err", err)
	}
}
