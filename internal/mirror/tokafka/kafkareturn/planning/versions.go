package planning

import (
	"context"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/protocol/source"
)

// missingAPIs returns the requests that a finished plan needs, and that Kafka does not offer.
func (r *reader) missingAPIs(ctx context.Context, q returnplan.APIQuestion) (map[string][]string, error) {
	missing, err := r.kafka.MissingAPIs(ctx)
	byPurpose := map[string][]string{}
	for c, isNeeded := range r.capabilities(&q.Plan, q.Transacts, q.MovesGroups) {
		if isNeeded && len(missing[c]) > 0 {
			byPurpose[string(c)+avoidable[c]] = missing[c]
		}
	}
	return byPurpose, err
}

var avoidable = map[source.Capability]string{
	source.WritesTransactions: " unless you pass --renumber '*'",
	source.DeletesRecords:     " unless you pass --renumber '*'",
	source.EnforcesACLRanges:  " unless you replace them with ACLs for single addresses",
}

// capabilities returns what the plan, its rehearsal and its abort ask of Kafka.
func (r *reader) capabilities(ret *meta.Return, transacts, commits bool) map[source.Capability]bool {
	needed := map[source.Capability]bool{}
	need := func(c source.Capability, applies bool) { needed[c] = needed[c] || applies }
	need(source.WritesTransactions, transacts && ret.KeepsOffsets())
	need(source.ChangesSettings, len(ret.Settings)+len(ret.GroupSettings) > 0)
	need(source.CommitsOffsets, commits || len(ret.OldOffsets) > 0)
	need(source.RemovesMembers, ret.MoveClients)
	need(source.ChangesACLs, len(ret.ACLs)+len(ret.Deletions.ACLs) > 0)
	need(source.EnforcesACLRanges, slices.ContainsFunc(ret.ACLs, acl.Binding.HasRange))
	need(source.DeletesTopics, len(ret.Deletions.Topics) > 0)
	need(source.ChangesUsers, !ret.Users.IsEmpty())
	need(source.ChangesQuotas, len(ret.Quotas) > 0)
	for _, t := range ret.Topics {
		at := r.view.Topics[t.Name]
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
