package groupsync

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

// WaitingNotes reports the groups coordinated here with an offset that was read before its records and is not
// stored yet, or that may have been deleted. Like a lag within the RPO, that makes the copy incomplete and does not fail the check.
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
	missing, kept := slices.Collect(maps.Keys(g.missing)), slices.Sorted(maps.Keys(g.kept))
	g.mu.Unlock()
	var notes []verdict.Note
	add := func(detail string, groups []string) {
		if len(groups) > 0 {
			slices.Sort(groups)
			notes = append(notes, verdict.Note{
				Area: verdict.Groups, Level: verdict.Pass, Kind: verdict.Lagging, Detail: detail + phrase.Names(groups),
			})
		}
	}
	add("offsets wait for their records to be mirrored: ", names)
	if g.link.IsRunning() {
		add("the source has yet to confirm that it has deleted offsets of: ", missing)
	}
	if len(kept) > 0 && g.link.IsRunning() {
		notes = append(notes, verdict.Note{
			Area: verdict.Groups, Level: verdict.Warn, Kind: verdict.Held, Fix: "if they must start afresh, delete them here too",
			Detail: "the source may have lost rather than deleted the offsets of these groups, so they stay here: " + phrase.Names(kept),
		})
	}
	return notes
}

// storedWaiting returns the source's offsets that the coordinator has stored as waiting on the promoted partitions,
// by group. Unlike the syncer's own, they survive a restart and a change of coordinator.
func (g *Syncer) storedWaiting(
	ctx context.Context, promoted map[types.TopicPartition]coordinator.Cut,
) (map[string]groupOffsets, error) {
	stored, err := g.link.Groups.Awaiting(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot read the offsets that wait for their records: %w", err)
	}
	image, waiting := g.link.Node.Image(), map[string]groupOffsets{}
	for _, o := range stored {
		cut, isPromoted := promoted[o.TopicPartition]
		_, rec := host.PartitionByName(image, o.TopicPartition)
		// After an earlier promotion, the offset may refer to other records.
		outdates := func(p meta.PromotionRecord) bool { return p.PromotedEpoch < cut.OwnEpoch && p.At > o.Value.CommittedAt }
		if !isPromoted || rec == nil || slices.ContainsFunc(rec.Promotions, outdates) {
			continue
		}
		if waiting[o.Group] == nil {
			waiting[o.Group] = groupOffsets{}
		}
		waiting[o.Group][o.TopicPartition] = source.CommittedOffset{
			Offset: o.Value.Awaited, Epoch: types.NoLeaderEpoch, Metadata: o.Value.Metadata,
		}
	}
	return waiting, nil
}
