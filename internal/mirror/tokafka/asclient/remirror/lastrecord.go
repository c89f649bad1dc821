package remirror

import (
	"crypto/sha256"
	"fmt"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// Kafka 3.9 can lose the end of a log in a crash, and refill its offsets in the same leader epoch. Only the contents show that.

// lastRecord is the last committed record of an entry, at Kafka's offset. It has no digest if Kafka need not have that record.
type lastRecord struct {
	Offset types.Offset
	Digest []byte `json:",omitempty"`
}

func digestOf(r *batch.Record) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s%s", len(r.Key), r.Key, r.Value))
	return sum[:]
}

// lastRecordOf reads the entry of a claim.
func (svc *Service) lastRecordOf(c claim) (*lastRecord, error) {
	raw, err := svc.env.VaultWriter.LastCommitted(c.entry)
	if err != nil || raw == nil {
		return &lastRecord{}, err
	}
	var last lastRecord
	it := batch.Records(raw, new(batch.Scratch))
	for it.Next() {
		last = lastRecord{Offset: c.at.Map.Position(it.Record.Offset+1) - 1}
		if it.Record.Value != nil { // a tombstone can expire before it is copied
			last.Digest = digestOf(&it.Record)
		}
	}
	return &last, it.Err()
}

// compare returns proofLost if a log has another record at the offset. Compaction may have removed the right one.
func (r *lastRecord) compare(l *log.Log) proof {
	if r == nil || r.Digest == nil {
		return proofHeld
	}
	if l == nil {
		return proofPending
	}
	raw, err := logread.ReadIntact(l, nil, r.Offset, r.Offset+1, 1)
	if err != nil {
		return proofPending
	}
	for batches := batch.Iterate(raw); batches.Next(); {
		for it := batch.Records(batches.Raw, new(batch.Scratch)); it.Next(); {
			if it.Record.Offset == r.Offset && string(digestOf(&it.Record)) != string(r.Digest) {
				return proofLost
			}
		}
	}
	return proofHeld
}
