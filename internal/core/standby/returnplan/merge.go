package returnplan

import (
	"slices"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
)

// Merge amends a clone of a stored return with a plan that was made for it, and lists what Kafka has yet to get. The
// return keeps the progress of its partitions, and all that an abort needs to undo the earlier plan.
func Merge(r, plan *meta.Return) {
	pending := meta.Amendment{Deleted: planrecord.DeletedNames(plan.Deletions.Topics)}
	var added []meta.ReturnTopic
	mustSave := len(pending.Deleted) > 0
	for _, t := range plan.Topics {
		if stored := r.Topic(t.Name); stored != nil {
			mustSave = mustSave || deletesMore(stored, t)
			mergeTopic(stored, t)
			pending.Changed = append(pending.Changed, t.Name)
		} else {
			mustSave = mustSave || t.Mode != meta.ModeCreate
			added, pending.Added = append(added, t), append(pending.Added, t.Name)
		}
	}
	r.Topics = append(r.Topics, added...)
	slices.SortFunc(r.Topics, func(a, b meta.ReturnTopic) int { return strings.Compare(a.Name, b.Name) })
	r.OldOffsets = union(r.OldOffsets, without(plan.OldOffsets, func(o meta.RestoredOffset) bool {
		return !planrecord.Has(pending.Added, o.Topic)
	}), planrecord.CompareOffsets)
	mergeDeletions(r, plan.Deletions)

	var shared, revoked []acl.Binding
	if plan.Following != nil {
		shared, revoked = plan.Following.SharedACLs, plan.Following.Amendment.Revoked
	}
	planned := union(plan.ACLs, shared, acl.Compare)
	pending.Revoked = without(union(r.ACLs, revoked, acl.Compare), func(b acl.Binding) bool {
		_, isPlanned := slices.BinarySearchFunc(planned, b, acl.Compare)
		return isPlanned
	})
	switch {
	case mustSave:
		pending.Phase = meta.ReturnSaving
	case len(plan.Topics)+len(pending.Revoked) > 0 || !slices.Equal(r.ACLs, plan.ACLs):
		pending.Phase = meta.ReturnPreparing
	}
	r.Following.Amendment, r.Following.SharedACLs = pending, shared
	r.Carry, r.ACLs, r.Users, r.Defaults = plan.Carry, plan.ACLs, plan.Users, plan.Defaults
	r.Quotas = mergeQuotas(r.Quotas, plan.Quotas)
	r.LiftFence = r.LiftFence || plan.LiftFence
	mergeLeftBehind(r, plan)
}

// deletesMore reports whether a plan deletes further records that Kafka had before the copy.
func deletesMore(stored *meta.ReturnTopic, plan meta.ReturnTopic) bool {
	for n, p := range stored.Partitions {
		if min(plan.Partitions[n].Start, p.Begin) > p.Start {
			return true
		}
	}
	return false
}

func mergeTopic(stored *meta.ReturnTopic, plan meta.ReturnTopic) {
	stored.Basis, stored.Defaulted = plan.Basis, plan.Defaulted
	stored.Settings = mergeSettings(stored.Settings, plan.Settings)
	stored.MayExpire = stored.MayExpire || plan.MayExpire
	stored.Recopy = stored.Recopy || plan.Recopy
	stored.UnderRetention = stored.UnderRetention && plan.UnderRetention
	stored.LargestBatch = max(stored.LargestBatch, plan.LargestBatch)
	for n := range stored.Partitions {
		stored.Partitions[n].Room, stored.Partitions[n].Start = plan.Partitions[n].Room, plan.Partitions[n].Start
	}
	stored.Partitions = append(stored.Partitions, plan.Partitions[len(stored.Partitions):]...)
}

// mergeSettings keeps each key that the return may have written. A temporary value stays too, because the records that
// are at Kafka already may depend on it. Only the limits on sizes follow the new plan, which has seen the newest batches.
func mergeSettings(stored, planned []meta.ReturnSetting) []meta.ReturnSetting {
	isTemporary := func(s meta.ReturnSetting) bool {
		return !writeback.IsApplied(writeback.Value(s, writeback.During), writeback.Value(s, writeback.After))
	}
	merged := slices.Clone(planned)
	for _, old := range stored {
		i := slices.IndexFunc(merged, func(s meta.ReturnSetting) bool { return s.Key == old.Key })
		before := writeback.Value(old, writeback.Before)
		if i < 0 {
			i, merged = len(merged), append(merged, writeback.NewSetting(old.Key, before, before, before))
		}
		during := writeback.Value(merged[i], writeback.During)
		isSize := old.Key == writeback.MaxBytes || old.Key == writeback.SegmentBytes
		if isTemporary(old) && !isTemporary(merged[i]) && !isSize {
			during = writeback.Value(old, writeback.During)
		}
		merged[i] = writeback.NewSetting(old.Key, before, during, writeback.Value(merged[i], writeback.After))
	}
	slices.SortFunc(merged, func(a, b meta.ReturnSetting) int { return strings.Compare(a.Key, b.Key) })
	return merged
}

// mergeDeletions keeps the log ends and the offsets that were seen first, so that the return deletes nothing that has
// been written at Kafka since. The cutover leaves out the groups that have come back here.
func mergeDeletions(r *meta.Return, planned meta.Deletions) {
	d := &r.Deletions
	notRecreated := without(d.Topics, func(t meta.DeletedTopic) bool { return r.Topic(t.Name) != nil })
	d.Topics = union(notRecreated, planned.Topics, func(a, b meta.DeletedTopic) int { return strings.Compare(a.Name, b.Name) })
	d.Offsets = union(d.Offsets, planned.Offsets, planrecord.CompareOffsets)
	d.Groups = union(d.Groups, planned.Groups, strings.Compare)
	d.ACLs = planned.ACLs
}

// mergeQuotas gives the quotas that are no longer planned their earlier values, because a failed cutover may have set them.
func mergeQuotas(stored, planned []meta.QuotaChange) []meta.QuotaChange {
	var reverted []meta.QuotaChange
	for _, q := range stored {
		reverted = append(reverted, meta.QuotaChange{QuotaKey: q.QuotaKey, Before: q.Before, After: q.Before})
	}
	return union(planned, reverted, func(a, b meta.QuotaChange) int { return meta.CompareQuotaKeys(a.QuotaKey, b.QuotaKey) })
}

// mergeLeftBehind adds what the new plan does not give Kafka to the result.
func mergeLeftBehind(r, plan *meta.Return) {
	for _, f := range plan.Findings {
		lines := without(f.Notes, func(line string) bool { return slices.Contains(r.Notes, line) })
		if f.Code == findings.LeftBehind.Code && len(lines) > 0 {
			findings.Record(r, findings.LeftBehind, lines...)
		}
	}
}

// union returns a sorted list. Of two equal elements it takes that of the first list.
func union[T any](first, second []T, compare func(a, b T) int) []T {
	all := slices.Concat(first, second)
	slices.SortStableFunc(all, compare)
	return slices.CompactFunc(all, func(a, b T) bool { return compare(a, b) == 0 })
}

func without[T any](list []T, drop func(T) bool) []T {
	return slices.Concat(slices.DeleteFunc(slices.Clone(list), drop)) // nil if it is empty, as in the stored record
}
