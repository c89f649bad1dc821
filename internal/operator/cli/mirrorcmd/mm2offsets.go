package mirrorcmd

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
)

// mm2Offset is a MirrorSourceConnector's record in Kafka Connect's offsets topic.
type mm2Offset struct {
	cluster   string // the source's alias
	partition types.TopicPartition
	copied    types.Offset // of the last record that it has copied
}

// readMM2Offsets returns the newest record of each key in kafka-console-consumer.sh's output. The keys stay as they
// are, because Kafka Connect compares their bytes.
func readMM2Offsets(text []byte) map[string]mm2Offset {
	records := map[string]mm2Offset{}
	for line := range strings.Lines(strings.TrimPrefix(string(text), "\uFEFF")) {
		key, value, _ := strings.Cut(line, "\t")
		var connector string
		var source struct {
			Cluster, Topic string
			Partition      int32
		}
		var stored struct{ Offset *types.Offset }
		if json.Unmarshal([]byte(key), &[]any{&connector, &source}) != nil || source.Cluster == "" ||
			source.Topic == "" || json.Unmarshal([]byte(value), &stored) != nil {
			continue
		}
		if stored.Offset == nil { // a tombstone
			delete(records, key)
			continue
		}
		tp := types.TopicPartition{Topic: source.Topic, Partition: source.Partition}
		records[key] = mm2Offset{cluster: source.Cluster, partition: tp, copied: *stored.Offset}
	}
	return records
}

// mm2Offsets returns the records to append to the offsets topic, as input for kafka-console-producer.sh.
func (l *lowering) mm2Offsets(records map[string]mm2Offset) (lowered []byte, _ error) {
	clusters := map[string]bool{}
	for _, key := range slices.Sorted(maps.Keys(records)) {
		r := records[key]
		next, err := l.safe(r.partition, r.copied+1)
		if err != nil {
			return nil, err
		}
		if l.promotions[r.partition] != nil {
			clusters[r.cluster] = true
		}
		if next <= r.copied {
			lowered = fmt.Appendf(lowered, "%s\t{\"offset\":%d}\n", key, next-1)
		}
	}
	if len(clusters) > 1 {
		return nil, fmt.Errorf("it has offsets of the source clusters %s; keep only the lines with the alias of "+
			"this mirror's source", phrase.Names(slices.Sorted(maps.Keys(clusters))))
	}
	if len(lowered) == 0 {
		l.notes = append(l.notes, "No offset needs to be lowered.")
	}
	return lowered, nil
}
