package copier

import (
	"slices"
	"testing"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/storage/batch"
	"tidemark/internal/testkit/mirrortest"
)

func TestCompareWith(t *testing.T) {
	own := mirrortest.Batch(t, 3, batch.None, 10, 11, mirrortest.Record{Offset: 10, Value: "a"}, mirrortest.Record{Offset: 11, Value: "b"})
	h, err := batch.ParseHeader(own)
	if err != nil {
		t.Fatal(err)
	}
	next := mirrortest.Batch(t, 3, batch.None, 12, 12, mirrortest.Record{Offset: 12, Value: "c"})
	for _, tc := range []struct {
		name      string
		theirs    []byte
		compacted bool
		want      core.ProbeResult
	}{
		{"equal", own, false, core.ProbeSame},
		{"equal, and more behind it", slices.Concat(own, next), false, core.ProbeSame},
		{"equal, the rest cut off", own[:batch.HeaderSize], false, core.ProbeSame},
		{"other content", mirrortest.Batch(t, 3, batch.None, 10, 11, mirrortest.Record{Offset: 10, Value: "a"}, mirrortest.Record{Offset: 11, Value: "x"}), false, core.ProbeDifferent},
		{"other epoch", mirrortest.Batch(t, 2, batch.None, 10, 11, mirrortest.Record{Offset: 10, Value: "a"}, mirrortest.Record{Offset: 11, Value: "b"}), false, core.ProbeDifferent},
		{"other length", mirrortest.Batch(t, 3, batch.None, 10, 11, mirrortest.Record{Offset: 10, Value: "a"}), false, core.ProbeDifferent},
		{"other end", mirrortest.Batch(t, 3, batch.None, 10, 12, mirrortest.Record{Offset: 10, Value: "a"}, mirrortest.Record{Offset: 11, Value: "b"}), false, core.ProbeDifferent},
		{"other codec", mirrortest.Batch(t, 3, batch.Gzip, 10, 11, mirrortest.Record{Offset: 10, Value: "a"}, mirrortest.Record{Offset: 11, Value: "b"}), false, core.ProbeDifferent},
		{"nothing there", nil, false, core.ProbeMissing},
		{"only later batches", next, false, core.ProbeMissing},
		{"compacted, equal", own, true, core.ProbeSame},
		{"compacted, one left", mirrortest.Batch(t, 3, batch.None, 10, 11, mirrortest.Record{Offset: 11, Value: "b"}), true, core.ProbeSame},
		{"compacted, other codec", mirrortest.Batch(t, 3, batch.Zstd, 10, 11, mirrortest.Record{Offset: 10, Value: "a"}, mirrortest.Record{Offset: 11, Value: "b"}), true, core.ProbeSame},
		{"compacted, other content", mirrortest.Batch(t, 3, batch.None, 10, 11, mirrortest.Record{Offset: 11, Value: "x"}), true, core.ProbeDifferent},
		{"compacted, none left", next, true, core.ProbeMissing},
	} {
		if got, err := compareWith(own, h, tc.theirs, tc.compacted); err != nil || got != tc.want {
			t.Errorf("%s: got %v, %v, want %v", tc.name, got, err, tc.want)
		}
	}
}

func TestPrefixOf(t *testing.T) {
	whole := slices.Concat(mirrortest.Batch(t, 1, batch.None, 5, 6, mirrortest.Record{Offset: 5, Value: "x"}, mirrortest.Record{Offset: 6, Value: "y"}), mirrortest.Batch(t, 2, batch.None, 9, 9, mirrortest.Record{Offset: 9, Value: "z"}))
	if _, err := prefixOf(whole, 3); err == nil {
		t.Errorf("three batches were found in two")
	}
}
