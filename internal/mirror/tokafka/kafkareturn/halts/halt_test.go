package halts

import (
	"fmt"
	"testing"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/protocol/source"
)

func TestHaltCodesSurviveWrapping(t *testing.T) {
	for cause, want := range map[error]string{
		ErrTopicReplaced: meta.HaltReplaced,

		&peer.Error{Cause: source.Rejection("MirrorVerb", errcode.InvalidRequest, nil)}: "",

		source.Rejection("CreateTopics", errcode.PolicyViolation, nil): meta.HaltRefused,
		source.Rejection("Produce", errcode.NotLeaderOrFollower, nil):  "",
	} {
		if got := Code(fmt.Errorf("t-0: %w", cause)); got != want {
			t.Errorf("%v: got %q, want %q", cause, got, want)
		}
	}
}
