package group

import (
	"testing"

	"tidemark/internal/core/types"
)

// starts claims partitions whose latest offset is 20, and returns where the group begins in them.
func (r *shareRig) starts(partitions ...int32) (offsets []types.Offset) {
	for _, n := range partitions {
		offsets = append(offsets,
			r.store(DeliveryEntry{Partition: n, Claim: true, Start: 20, Delivery: Delivery{Owner: 1}}).Start)
	}
	return offsets
}

func TestAShareGroupReadsAddedPartitionsFromTheirStart(t *testing.T) {
	r := newShareRig(t)
	r.beat("a", 0)
	r.expect(r.starts(0, 0), "[20 20]")
	r.save(1, 1, 25, "")
	r.reload()
	r.table.SetTopics(jobsTopic(4))
	r.expect(r.starts(3, 2, 1), "[0 0 20]")
}

func TestAMirroredShareGroupReadsAddedPartitionsFromTheirStart(t *testing.T) {
	r := newShareRig(t)
	r.mirror(1, 7, ShareStart)
	r.table.SetTopics(jobsTopic(4))
	r.beat("a", 0)
	r.expect(r.table.StartOffsets("g")[2].Offset, 0)
	r.expect(r.starts(1, 3, 2, 0), "[7 0 0 20]")
}
