package statetopics

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"

	"tidemark/internal/broker/coordinator/statelog"
	"tidemark/internal/core/group"
	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/types"
	"tidemark/internal/operator/convert/kafkadir"
)

// SharePartitions is Kafka's default number of partitions of ShareState.
const SharePartitions = 50

// TopicIDs returns the id of a topic that exists.
type TopicIDs func(name string) types.TopicID

// Kafka's key types and delivery states.
const (
	shareSnapshotKey     = 0
	initializedTopicsKey = 15
	available            = 0
	acknowledged         = 2
)

// splitRuns divides a list where the name of its elements changes.
func splitRuns(shares []group.SharePartition, name func(group.SharePartition) string) (runs [][]group.SharePartition) {
	from := 0
	for i := range shares {
		if i+1 == len(shares) || name(shares[i+1]) != name(shares[i]) {
			runs = append(runs, shares[from:i+1])
			from = i + 1
		}
	}
	return runs
}

// initializedTopics returns each group's record in Offsets that lists its partitions. Kafka would
// initialize any other partition again, and so overwrite its position. shares is ordered by group and topic.
func initializedTopics(shares []group.SharePartition, ids TopicIDs) (records []kafkadir.Record) {
	for _, ofGroup := range splitRuns(shares, func(p group.SharePartition) string { return p.Group }) {
		topics := splitRuns(ofGroup, func(p group.SharePartition) string { return p.Topic })
		v := kbin.AppendCompactArrayLen(kbin.AppendInt16(nil, 0), 0) // the version, and no topic being initialized
		v = kbin.AppendCompactArrayLen(v, len(topics))
		for _, partitions := range topics {
			name := partitions[0].Topic
			v = kbin.AppendCompactString(kbin.AppendUuid(v, ids(name)), name)
			v = kbin.AppendCompactArrayLen(v, len(partitions))
			for _, p := range partitions {
				v = kbin.AppendInt32(v, p.Partition)
			}
			v = append(v, 0)
		}
		v = append(kbin.AppendCompactArrayLen(v, 0), 0) // no topic being deleted
		key := kbin.AppendString(kbin.AppendInt16(nil, initializedTopicsKey), ofGroup[0].Group)
		records = append(records, kafkadir.Record{Key: key, Value: v})
	}
	return records
}

// ShareRecords returns the records of ShareState by partition.
func ShareRecords(shares []group.SharePartition, ids TopicIDs, at types.Millis) map[int32][]kafkadir.Record {
	records := map[int32][]kafkadir.Record{}
	for _, p := range shares {
		id := ids(p.Topic)
		key := kbin.AppendString(kbin.AppendInt16(nil, shareSnapshotKey), p.Group)
		key = kbin.AppendInt32(kbin.AppendUuid(key, id), p.Partition)
		n := statelog.PartitionFor(fmt.Sprintf("%s:%s:%d", p.Group, id, p.Partition), SharePartitions)
		records[n] = append(records[n], kafkadir.Record{Key: key, Value: shareSnapshot(p, at)})
	}
	return records
}

func shareSnapshot(p group.SharePartition, at types.Millis) []byte {
	v := make([]byte, 2+4+4+4) // the version; the epochs of the snapshot, the state and the leader
	v = kbin.AppendInt64(v, int64(p.Start))
	v = kbin.AppendInt64(kbin.AppendInt64(v, int64(at)), int64(at))
	v = kbin.AppendCompactArrayLen(v, len(p.Runs))
	finished := int32(0)
	for _, r := range p.Runs {
		v = kbin.AppendInt64(kbin.AppendInt64(v, int64(r.First)), int64(r.Last))
		if r.Finished {
			v = kbin.AppendInt16(append(v, acknowledged), 1)
			finished += int32(r.Last - r.First + 1)
		} else {
			v = kbin.AppendInt16(append(v, available), r.Deliveries)
		}
		v = append(v, 0)
	}
	if p.Start == types.NoOffset {
		return append(v, 0)
	}
	return kbin.AppendInt32(append(v, 1, 0, 4), finished) // one tagged field: number 0, of four bytes
}

// Within returns a position without what lies beyond the log end. Tidemark lowers it at the next
// fetch, and Kafka does not.
func Within(p group.SharePartition, end types.Offset) group.SharePartition {
	var runs []delivery.Run
	for _, r := range p.Runs {
		if r.First < end {
			r.Last = min(r.Last, end-1)
			runs = append(runs, r)
		}
	}
	p.Runs = runs
	p.Start = min(p.Start, end)
	return p
}
