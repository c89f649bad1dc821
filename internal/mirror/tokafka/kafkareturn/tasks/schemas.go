package tasks

import (
	"errors"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
)

// hasSchemas reports whether the partition is a schema registry's, by its name or by the key of its first local record.
// A registry's topic is compacted, and has one partition.
func (v *Visit) hasSchemas(local logcopy.Log) (found bool, err error) {
	if v.Topic == writeback.SchemasTopic {
		return true, nil
	}
	topic, exists := v.Env.Node.Image().Topic(v.ID)
	if !exists || topic.Record.Partitions != 1 || !v.Env.Config.Topic(topic.Record.Configs).Compact {
		return false, nil
	}
	err = logcopy.EachBatch(local, local.Start, func(h *batch.Header, raw []byte) error {
		records := batch.Records(raw, nil)
		if h.IsControl() || !records.Next() {
			return records.Err()
		}
		found = writeback.IsRegistryKey(records.Record.Key)
		return errEnough
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return found, err
}
