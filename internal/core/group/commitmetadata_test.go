package group

import (
	"encoding/base64"
	"testing"

	"tidemark/internal/core/types"
)

func TestOnlyKnownMetadataSurvivesALoweredOffset(t *testing.T) {
	encoded := func(raw string) string { return base64.StdEncoding.EncodeToString([]byte(raw)) }
	const time, oneEntry = "\x00\x00\x01\x8c\xc2\x51\xf4\x00", "\x00\x00\x00\x01\x00\x00\x00\x03agg"
	for metadata, kept := range map[string]bool{
		ShareStart: true,
		"kgo-0b0e6c7e-41c2-4c1f-9f0a-6d2f0c1e7a55":     true,
		encoded("\x01" + time):                         true,
		encoded("\x02" + time):                         true,
		encoded("\x02" + time + oneEntry + time):       true,
		encoded("\x02" + time + oneEntry):              false,
		encoded("\x02" + time + oneEntry + time + "x"): false,
		encoded("\x02" + time + "\xff\xff\xff\xff"):    false,
		encoded("\x01" + time + oneEntry + time):       false,
		encoded("n" + time):                            false,
		"done=5":                                       false,
	} {
		want := ""
		if kept {
			want = metadata
		}
		c := Committed{Offset: 10, Metadata: metadata}
		if got := c.within(9, true).Metadata; got != want {
			t.Errorf("%q became %q at a lower offset", metadata, got)
		}
		if got := c.within(10, true).Metadata; got != metadata {
			t.Errorf("%q became %q at the same offset", metadata, got)
		}
		var absent *group
		waiting := absent.whileWaiting(types.TopicPartition{}, MirrorOffset{Mirrored: true, Offset: 10, LogEnd: 9, Metadata: metadata}, 0)
		if waiting.Metadata != want {
			t.Errorf("%q became %q while its offset waits", metadata, waiting.Metadata)
		}
	}
}
