package mirror

import (
	"tidemark/internal/base/probe"
	"tidemark/internal/core/types"
)

var probeOnlyFenced = probe.New("mirror: a source that was only fenced is not compared again")

// lastSession describes a session with a writable source that ended, while it was copying, only
// because the source's leader epoch changed. The zero value stands for any other end.
type lastSession struct {
	known                   bool
	sourceEpoch, localEpoch types.LeaderEpoch
}

// noteSessionEnd is called before a failure ends the session, if there is one.
func (p *Partition) noteSessionEnd(why Reason) {
	switch {
	case why != SourceLeaderMoved:
		p.last = lastSession{}
	case p.hasSource && !p.source.Fenced && !p.source.IsMirror && p.IsCopying(p.source.LeaderEpoch):
		p.last = lastSession{known: true, sourceEpoch: p.source.LeaderEpoch, localEpoch: p.rec.LeaderEpoch}
	}
}

// wasOnlyFenced reports whether a fence is all that has happened to the source since the last session.
// A fence takes one leader epoch, and an election or a restart would have taken another (R26).
func (p *Partition) wasOnlyFenced(own *Own) bool {
	expected := lastSession{known: true, sourceEpoch: p.source.LeaderEpoch - 1, localEpoch: p.rec.LeaderEpoch}
	return p.source.Fenced && p.last == expected && p.source.LogEnd == own.LogEnd && !lacksSourceID(p.rec)
}
