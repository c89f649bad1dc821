package writeback

import (
	"testing"

	"tidemark/internal/core/meta"
)

func TestAdviceForTruncatedTails(t *testing.T) {
	commits := Commits{List: []OffsetCommit{commitOf(7, "app", "input", true)}}
	truncated, rebuilt := TopicFacts{Mode: meta.ModeContinue, Truncated: true}, TopicFacts{Mode: meta.ModeRebuild}
	appended := TopicFacts{Mode: meta.ModeAppend}
	partly := TopicFacts{Mode: meta.ModeAppend, Truncated: true, KeepsTail: true}
	for name, c := range map[string]struct {
		input, output         TopicFacts
		wantInput, wantOutput string
	}{
		"both truncated":          {truncated, truncated, meta.ReplayAll, meta.ReplayNone},
		"a rebuilt output":        {truncated, rebuilt, meta.ReplayAll, meta.ReplayNone},
		"a rebuilt input":         {rebuilt, truncated, meta.ReplayAll, meta.ReplayNone},
		"an appended output":      {truncated, appended, meta.ReplayReview, meta.ReplayReview},
		"an appended input":       {appended, truncated, meta.ReplayAll, meta.ReplayNone},
		"some output is at Kafka": {truncated, partly, meta.ReplayReview, meta.ReplayReview},
		"some input is at Kafka":  {partly, truncated, meta.ReplayAll, meta.ReplayNone},
	} {
		c.input.Name, c.input.Writers = "input", TailWriters{Plain: true}
		c.output.Name, c.output.Writers = "output", committedBy(7, 1)
		advice := Advise([]TopicFacts{c.input, c.output}, commits)
		if advice["input"].Replay != c.wantInput || advice["output"].Replay != c.wantOutput {
			t.Errorf("%s: %+v, want %q and %q", name, advice, c.wantInput, c.wantOutput)
		}
	}
}
