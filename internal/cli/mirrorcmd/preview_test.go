package mirrorcmd

import (
	"io"
	"strings"
	"testing"

	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/cli/cmdenv"
)

func TestConfirmedPreviewDoesNotAskForAPlan(t *testing.T) {
	const summary, request = "1 partitions would become mirrors.", "A plan is needed, starting with t-0"
	p := status.Preview{Plan: "abc", Message: []string{summary, request}}
	for confirmed, want := range map[bool]string{
		false: summary + "\n" + request + "\nplan abc\n",
		true:  summary + "\nplan abc\n",
	} {
		var got strings.Builder
		if err := (named{}).printPreview(cmdenv.Streams{Out: io.Discard, Err: &got}, p, confirmed); err != nil || got.String() != want {
			t.Errorf("confirmed=%v: printed %q, %v; want %q", confirmed, got.String(), err, want)
		}
	}
}
