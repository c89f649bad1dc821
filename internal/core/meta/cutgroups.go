package meta

import "tidemark/internal/core/types"

// CutGroups is the consumer groups' part of a consistent failover point.
type CutGroups struct {
	// Covered reports that the source's offsets topic took part in the point.
	Covered bool `json:"covered,omitempty"`
	// Offsets are the transactional offsets at the point, by group, topic and partition.
	Offsets map[string]map[string]map[int32]CutOffset `json:"offsets,omitempty"`
	// Restored reports that the coordinators have written Offsets. No partition is promoted
	// before, and they are not written again afterwards.
	Restored bool `json:"restored,omitempty"`
	// Warnings are for the operator, and are repeated with the failover command.
	Warnings []string `json:"warnings,omitempty"`
}

// CutOffset is one committed offset; -1 means that the group had none.
type CutOffset struct {
	Offset   types.Offset      `json:"o"`
	Epoch    types.LeaderEpoch `json:"e,omitempty"`
	Metadata string            `json:"m,omitempty"`
}

// Set adds an offset.
func (g *CutGroups) Set(group string, tp types.TopicPartition, o CutOffset) {
	if g.Offsets == nil {
		g.Offsets = map[string]map[string]map[int32]CutOffset{}
	}
	if g.Offsets[group] == nil {
		g.Offsets[group] = map[string]map[int32]CutOffset{}
	}
	if g.Offsets[group][tp.Topic] == nil {
		g.Offsets[group][tp.Topic] = map[int32]CutOffset{}
	}
	g.Offsets[group][tp.Topic][tp.Partition] = o
}
