package status

import (
	"cmp"

	"tidemark/internal/core/meta"
)

// Missing bounds the source's records that a partition did not have when the source was last seen, or is -1 if that
// is unknown. If the partition is stale, more may be missing now.
func (p *PartitionStatus) Missing() int64 {
	switch {
	case p.Kept:
		return 0
	case p.OldSource != nil:
		return p.OldSource.Unmirrored
	case p.Loss == nil:
		return p.LagRecords
	case p.Loss.Known:
		return p.Loss.Records
	}
	return -1
}

// WorstFirst orders partitions by how much they need attention.
func WorstFirst(a, b *PartitionStatus) int {
	return cmp.Or(cmp.Compare(b.urgency(), a.urgency()), cmp.Compare(b.Missing(), a.Missing()),
		cmp.Compare(b.doubt(), a.doubt()))
}

func (p *PartitionStatus) urgency() int {
	switch {
	case p.Kept:
		return 0
	case p.State == meta.MirrorFailed || p.NotWritable != "":
		return 3
	case p.Missing() < 0:
		return 2
	case p.Reason != "":
		return 1
	}
	return 0
}

func (p *PartitionStatus) doubt() int {
	if p.Stale {
		return 1
	}
	return 0
}
