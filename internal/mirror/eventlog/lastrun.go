package eventlog

import (
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// Drill is the kind of a completed drill's event.
const Drill = "DRILL"

type mirrorKind struct{ mirror, kind string }

func (j *Journal) noteRun(e status.Event) {
	if e.Kind != Drill && e.Kind != VerifyDone {
		return
	}
	if j.lastRuns == nil {
		j.lastRuns = map[mirrorKind]types.Millis{}
	}
	j.lastRuns[mirrorKind{mirror: e.Mirror, kind: e.Kind}] = e.At
}

// LastRun returns the time of a mirror's last Drill or VerifyDone event, or 0.
func (j *Journal) LastRun(mirror, kind string) types.Millis {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.lastRuns[mirrorKind{mirror: mirror, kind: kind}]
}
