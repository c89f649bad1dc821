package status

import (
	"reflect"
	"slices"
	"testing"
)

func TestAbridgeKeepsEveryProblem(t *testing.T) {
	promoted, complete := &Promotion{}, &Loss{Known: true}
	problems := []PartitionStatus{
		{Loss: complete},
		{Promotion: promoted},
		{Promotion: promoted, Loss: &Loss{}},
		{Promotion: promoted, Loss: &Loss{Known: true, Records: 1}},
		{Promotion: promoted, Loss: complete, NotWritable: "too few replicas"},
		{Promotion: promoted, Loss: complete, Reason: "SPLIT_BRAIN"},
		{Promotion: promoted, Loss: complete, OldSource: &OldSource{Unmirrored: 1}},
	}
	s := Status{Partitions: append(slices.Repeat([]PartitionStatus{{Promotion: promoted, Loss: complete}}, abridgedTo+5), problems...)}
	if s.Abridge(); s.OmittedPartitions != 5 || !reflect.DeepEqual(s.Partitions[abridgedTo:], problems) {
		t.Errorf("%d are omitted, and the list ends with %+v", s.OmittedPartitions, s.Partitions[abridgedTo:])
	}
}
