package planning

import (
	"context"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// checkVersions blocks a finished plan that needs a request which Kafka does not offer.
func (p *planner) checkVersions(ctx context.Context) error {
	missing, err := p.kafka.MissingAPIs(ctx)
	if err != nil {
		return err
	}
	needed := p.capabilities()
	for _, c := range slices.Sorted(maps.Keys(missing)) {
		if needed[c] {
			p.notes.AddFor(blocker("missing-api", "The plan has to %s%s, but Kafka does not offer", c,
				avoidable[c]), missing[c]...)
		}
	}
	for _, t := range p.ret.Topics {
		if at := p.view.Topics[t.Name]; at != nil && at.ID == (types.TopicID{}) {
			p.notes.AddFor(blocker("no-topic-ids", "Writing needs topic ids (Kafka 2.8), "+
				"without which a recreated topic goes unnoticed. Kafka has none for"), t.Name)
		}
	}
	return nil
}

var avoidable = map[source.Capability]string{
	source.WritesTransactions: " unless you pass --renumber '*'",
	source.DeletesRecords:     " unless you pass --renumber '*'",
	source.EnforcesACLRanges:  " unless you replace them with ACLs for single addresses",
}

// capabilities returns what the plan, its rehearsal and its abort ask of Kafka.
func (p *planner) capabilities() map[source.Capability]bool {
	ret, needed := p.ret, map[source.Capability]bool{}
	need := func(c source.Capability, applies bool) { needed[c] = needed[c] || applies }
	need(source.WritesTransactions, p.transacts && ret.KeepsOffsets())
	need(source.ChangesSettings, len(ret.Settings)+len(ret.GroupSettings) > 0)
	need(source.CommitsOffsets, len(p.moving.Names)+len(ret.OldOffsets) > 0)
	need(source.RemovesMembers, ret.MoveClients)
	need(source.ChangesACLs, len(ret.ACLs)+len(ret.Deletions.ACLs) > 0)
	need(source.EnforcesACLRanges, slices.ContainsFunc(ret.ACLs, acl.Binding.HasRange))
	need(source.DeletesTopics, len(ret.Deletions.Topics) > 0)
	need(source.ChangesQuotas, len(ret.Quotas) > 0)
	for _, t := range ret.Topics {
		at := p.view.Topics[t.Name]
		need(source.WritesRecords, true)
		need(source.CreatesTopics, t.Recreates())
		need(source.DeletesTopics, t.Mode == meta.ModeRebuild || ret.ToSource != nil)
		need(source.AddsPartitions, !t.Recreates() && at != nil && len(at.Partitions) < len(t.Partitions))
		need(source.ChangesSettings, slices.ContainsFunc(t.Settings, writeback.Changes))
		need(source.DeletesRecords, t.Pads())
		need(source.DeletesRecords, slices.ContainsFunc(t.Partitions, func(p meta.ReturnPartition) bool { return p.Start > 0 }))
	}
	if to := ret.ToSource; to != nil {
		need(source.CommitsOffsets, len(to.Offsets) > 0)
		need(source.ChangesSettings, len(to.Finish) > 0 || to.Replace)
		need(source.ChangesACLs, len(to.AddACLs)+len(to.RemoveACLs) > 0 || to.Fence != nil)
	}
	return needed
}
