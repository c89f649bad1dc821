package verify

import (
	"context"

	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/log"
)

// FindMissingFiles returns the offsets of a replica's deleted segment files, and records them as damage.
// An intact replica costs one listing of its directory, and no work on its shard.
func FindMissingFiles(ctx context.Context, part host.Partition) ([]log.OffsetRange, error) {
	if l := part.Log(); l == nil || !(log.FileCheck{Log: l}).MayMissFiles() {
		return nil, nil
	}
	var missing []log.OffsetRange
	err := part.Do(ctx, func(o host.Owned) (err error) {
		missing, err = log.FileCheck{Log: o.Log()}.RecordMissing()
		return err
	})
	if err != nil {
		return nil, err
	}
	return missing, nil
}
