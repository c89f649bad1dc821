package groupsync

import (
	"slices"

	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/core/verdict"
)

// WaitingNotes reports the groups coordinated here with an offset that was read before its records and
// is not stored yet. Like a lag within the RPO, that makes the copy incomplete and does not fail the check.
func (g *Syncer) WaitingNotes() []verdict.Note {
	image := g.link.Node.Image()
	var names []string
	g.mu.Lock()
	for name, s := range g.groups {
		for tp := range s.pending {
			_, rec := host.PartitionByName(image, tp)
			if rec != nil && !rec.IsOwn() && !s.emptied {
				names = append(names, name)
				break
			}
		}
	}
	g.mu.Unlock()
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return []verdict.Note{{Area: verdict.Groups, Level: verdict.Pass, Kind: verdict.Lagging,
		Detail: "offsets wait for their records to be mirrored: " + verdict.Names(names)}}
}
