package mirrorcmd

import (
	"strings"
	"testing"

	"tidemark/internal/mirror/status"
)

func TestLowerOffsets(t *testing.T) {
	st := status.Status{Partitions: []status.PartitionStatus{
		{Topic: "in", Partition: 0, Promotion: &status.Promotion{LastMirroredOffset: 100}},
		{Topic: "in", Partition: 1, Promotion: &status.Promotion{LastMirroredOffset: 100}},
		{Topic: "late"},
	}}
	const head = "v1\n" + `{"batchWatermarkMs":0,"conf":{"a":"b"}}` + "\n"
	got, notes, err := lowerOffsets([]byte(head+`{"in":{"1":70,"0":150},"other":{"0":900}}`), st)
	if want := head + `{"in":{"0":100,"1":70},"other":{"0":900}}`; err != nil || string(got) != want {
		t.Errorf("got %s, %v", got, err)
	}
	if want := "in-0: lowered from 150 to 100|other-0: unchanged, because it is not in this mirror"; strings.Join(notes, "|") != want {
		t.Errorf("notes: %q", notes)
	}
	for text, want := range map[string]string{"": "no line has offsets", `{"in":{"x":1}}`: "no line has offsets", `{"late":{"0":1}}`: "late-0 is still read-only"} {
		if _, _, err := lowerOffsets([]byte(text), st); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
