package mirrorcmd

import (
	"fmt"
	"strings"
	"testing"

	"tidemark/internal/core/types"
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

func TestLowerMirrorMakersOffsets(t *testing.T) {
	st := status.Status{Partitions: []status.PartitionStatus{{Topic: "late"}}}
	for n, safe := range []types.Offset{100, 100, 100, 100, 0} {
		made := &status.Promotion{LastMirroredOffset: safe}
		st.Partitions = append(st.Partitions, status.PartitionStatus{Topic: "in", Partition: int32(n), Promotion: made})
	}
	record := func(cluster, topic string, partition int, value string) string {
		const form = `["MirrorSourceConnector",{"cluster":%q,"partition":%d,"topic":%q}]` + "\t%s\n"
		return fmt.Sprintf(form, cluster, partition, topic, value)
	}
	in := func(partition, offset int) string {
		return record("a", "in", partition, fmt.Sprintf(`{"offset":%d}`, offset))
	}
	const others = "Option --property is deprecated\n" +
		`["MirrorCheckpointConnector",{"group":"g","partition":0,"topic":"in"}]` + "\t" + `{"offset":500}` + "\n"
	for name, c := range map[string]struct{ stored, want, err string }{
		"the newest record":     {stored: in(0, 20) + in(0, 149) + in(1, 149) + in(1, 70), want: in(0, 99)},
		"the first lost offset": {stored: in(2, 99) + in(3, 100), want: in(3, 99)},
		"nothing was mirrored":  {stored: in(4, 0), want: in(4, -1)},
		"a tombstone":           {stored: in(0, 149) + record("a", "in", 0, "null") + in(1, 5)},
		"other lines":           {stored: others + record("b", "x", 0, `{"offset":9}`) + in(0, 149), want: in(0, 99)},
		"saved on Windows":      {stored: "\uFEFF" + strings.ReplaceAll(in(0, 149), "\n", "\r\n"), want: in(0, 99)},
		"two clusters":          {stored: in(0, 5) + record("b", "in", 0, `{"offset":900}`), err: "source clusters a"},
		"not failed over":       {stored: record("a", "late", 0, `{"offset":1}`), err: "late-0 is still read-only"},
		"values without keys":   {stored: `{"offset":149}`, err: "with its key"},
	} {
		got, _, err := lowerOffsets([]byte(c.stored), st)
		if string(got) != c.want || (err != nil) != (c.err != "") || !strings.Contains(fmt.Sprint(err), c.err) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}
