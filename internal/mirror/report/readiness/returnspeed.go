package readiness

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/returnspeed"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/peer"
)

// returnSpeedNotes say whether a return would keep up, once the inspection has found a source to which one would write.
func (c *Collector) returnSpeedNotes(nodes []*peer.NodeEvidence) []verdict.Note {
	if c == nil || c.link.Record().Want == meta.WantStopped {
		return nil
	}
	found := c.metadata.Inspection()
	if found == nil || found.IsTidemark {
		return nil
	}
	var reports []returnspeed.Report
	for _, n := range nodes {
		if n.ReturnSpeed != nil {
			reports = append(reports, *n.ReturnSpeed)
		}
	}
	notes := returnspeed.Notes(reports, len(nodes))
	if found.IsKRaft {
		return returnspeed.WithGuest(notes)
	}
	return notes
}
