package running

import (
	"fmt"
	"time"

	"tidemark/internal/mirror/mirrorconfig"
)

// EndRound decides whether a round of the copy has caught up, which it has if it was short or the rounds have stopped shrinking.
// The cutover then takes about as long as this round, and an empty one. previous is 0 unless that round has succeeded.
func (d *Operation) EndRound(took, previous, short time.Duration) Advance {
	isSteady, timeout := previous > 0 && took > previous*3/4, mirrorconfig.Duration(d.Ret.TimeoutMs)
	a := Advance{IsDone: took < short || isSteady && took < timeout/2, Rest: took + min(took, short)}
	if isSteady && !a.IsDone {
		a.Waiting = fmt.Errorf("a round of the copy takes %s, and the cutover begins only once that is less than half of its "+
			"timeout of %s; repeat the command with a longer --timeout if writes may pause for that long",
			took.Round(time.Second/10), timeout)
	}
	d.Progress.EndRound(previous > 0 && took >= previous && !a.IsDone)
	return a
}
