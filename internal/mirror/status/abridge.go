package status

import "slices"

// abridgedTo is how many partitions without a problem Abridge keeps.
const abridgedTo = 100

// Abridge leaves out most of the partitions that are writable and lack no record.
func (s *Status) Abridge() {
	before, plain := len(s.Partitions), 0
	s.Partitions = slices.DeleteFunc(s.Partitions, func(p PartitionStatus) bool {
		complete := p.Loss != nil && p.Loss.Known && p.Loss.Records == 0 && (p.OldSource == nil || p.OldSource.Unmirrored == 0)
		if !p.IsWritable() || p.Reason != "" || !complete {
			return false
		}
		plain++
		return plain > abridgedTo
	})
	s.OmittedPartitions += before - len(s.Partitions)
}
