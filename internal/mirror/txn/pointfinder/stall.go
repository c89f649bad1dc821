package pointfinder

import (
	"fmt"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
)

// stallAfter is how far the newest point may be behind the source before that is reported.
const stallAfter types.Millis = 30_000

// noteStall takes the result of a search. It goes by the samples, so no time passes while the source is away.
func (f *Finder) noteStall(mirror string, at *progress, err error) {
	if at.since <= 0 {
		at.since = at.reach.Sampled
	}
	behind := at.reach.Sampled - at.searched.Transactions
	if at.searched.Transactions <= 0 {
		behind = at.reach.Sampled - at.since
	}
	if behind <= stallAfter {
		f.stalls.Delete(mirror)
		return
	}
	if err == nil && at.reach.Sampled-at.searched.Sampled <= stallAfter && at.searched.Transactions > 0 {
		f.stalls.Store(mirror, fmt.Sprintf(
			"the consistent points lack the source's last %s of %s, and of the transactions that depend on it",
			phrase.Span(behind), at.reach.Slowest))
		return
	}
	why := at.reach.Slowest + " is behind"
	if err != nil {
		why = phrase.Brief(err.Error())
	}
	f.stalls.Store(mirror, fmt.Sprintf("no consistent point covers the source's last %s, because %s", phrase.Span(behind), why))
}

// Stall says why a mirror has no recent consistent point. It is empty if there is one, or if none is needed.
func (f *Finder) Stall(mirror string) string {
	stored, _ := f.stalls.Load(mirror)
	why, _ := stored.(string)
	return why
}
