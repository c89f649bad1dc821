package statetopics

import (
	"strings"

	"tidemark/internal/broker/coordinator/statelog"
	"tidemark/internal/core/group"
	"tidemark/internal/core/group/share"
	"tidemark/internal/core/types"
	"tidemark/internal/operator/convert/kafkadir"
)

// Offset is a committed offset of a drill's group. Without its prefix the group belongs to another
// partition, which other nodes may hold.
type Offset struct {
	Group     string       `json:"group"`
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Offset    types.Offset `json:"offset"`
	Metadata  string       `json:"metadata,omitempty"`
}

// Under returns the positions of the groups under a prefix in the selected topics, without that prefix.
func (s State) Under(prefix string, selected func(topic string) bool) (offsets []Offset, shares []group.SharePartition) {
	for _, r := range s.Offsets {
		name, ofDrill := strings.CutPrefix(r.Group, prefix)
		if topic, cut := strings.CutPrefix(r.Topic, prefix); ofDrill && cut && selected(topic) {
			offsets = append(offsets, Offset{name, topic, r.Partition, r.Value.Offset, r.Value.Metadata})
		}
	}
	for _, p := range s.Shares {
		name, ofDrill := strings.CutPrefix(p.Group, prefix)
		if topic, cut := strings.CutPrefix(p.Topic, prefix); ofDrill && cut && selected(topic) {
			p.Group, p.Topic = name, topic
			shares = append(shares, p)
		}
	}
	return offsets, shares
}

// DrillPartitions is the number of partitions of a drill's Offsets topic.
const DrillPartitions = 50

// DrillRecords returns the records of a drill's Offsets topic by partition.
func DrillRecords(offsets []Offset, shares []group.SharePartition, ids TopicIDs,
	at types.Millis) map[int32][]kafkadir.Record {
	records := map[int32][]kafkadir.Record{}
	add := func(groupID string, some ...kafkadir.Record) {
		n := statelog.PartitionFor(groupID, DrillPartitions)
		records[n] = append(records[n], some...)
	}
	for _, o := range offsets {
		add(o.Group, encodeGroupRecord(group.OffsetRecord{
			Group: o.Group, TopicPartition: types.TopicPartition{Topic: o.Topic, Partition: o.Partition},
			Value: &group.Committed{
				Offset: o.Offset, LeaderEpoch: types.NoLeaderEpoch, Metadata: o.Metadata, CommittedAt: at,
				ExpiresAt: types.NoTimestamp,
			},
		}))
	}
	for _, ofGroup := range splitRuns(shares, func(p group.SharePartition) string { return p.Group }) {
		id := ofGroup[0].Group
		add(id, encodeGroupRecord(group.ShareRecord{Group: id, Record: share.EpochRecord{Epoch: 1}}))
		add(id, initializedTopics(ofGroup, ids)...)
	}
	return records
}
