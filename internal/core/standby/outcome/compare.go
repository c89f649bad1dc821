package outcome

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
)

// Compare lists the ways in which Kafka is not as a completed plan should have left it. Clients
// may have started, so logs may have grown and groups may have advanced.
func Compare(got State, plan *meta.Return, commits []meta.RestoredOffset) (mismatches []string) {
	want := After(got, plan, commits) // a plan that has been carried out changes nothing
	for _, name := range sortedKeys(want.Topics) {
		t, exists := got.Topics[name]
		if !exists {
			mismatches = append(mismatches, fmt.Sprintf("topic %s is missing", name))
			continue
		}
		policy, known := t.Setting(writeback.CleanupPolicy)
		retentionIsOff := !plan.IsUndoing() || known && !strings.Contains(policy, "delete")
		for _, m := range compareTopic(t, want.Topics[name], plan.ToSource != nil && retentionIsOff) {
			mismatches = append(mismatches, fmt.Sprintf("topic %s %s", name, m))
		}
	}
	for _, o := range commits {
		at := PositionOf(o)
		offset, ok := got.Offsets[at]
		notRewound := offset > o.Offset && offset == o.Before && !got.Running[o.Group]
		if !ok || offset < o.Offset || notRewound {
			mismatches = append(mismatches, fmt.Sprintf("group %q does not have offset %d on %s", o.Group, o.Offset, at.TopicPartition))
		}
	}
	for _, s := range changedGroupSettings(got, want) {
		mismatches = append(mismatches, fmt.Sprintf("group %q has %s=%s instead of %s", s.Group, s.Key, s.Before, s.After))
	}
	for _, b := range missingFrom(got.ACLs, want.ACLs) {
		mismatches = append(mismatches, fmt.Sprintf("ACL %s is missing", b))
	}
	for _, b := range missingFrom(want.ACLs, got.ACLs) {
		mismatches = append(mismatches, fmt.Sprintf("ACL %s is still there", b))
	}
	for _, q := range PlanQuotas(got.Quotas, want.Quotas) {
		mismatches = append(mismatches, fmt.Sprintf("quota %s is %s instead of %s", q.QuotaKey, quotaText(q.Before), quotaText(q.After)))
	}
	return mismatches
}

// compareTopic allows a higher log start, which retention causes, unless keepsAll is set.
func compareTopic(got, want Topic, keepsAll bool) (mismatches []string) {
	add := func(format string, args ...any) { mismatches = append(mismatches, fmt.Sprintf(format, args...)) }
	if got.ID != want.ID {
		return []string{"has been deleted and created again"}
	}
	if got.Replicas < want.Replicas {
		add("has %d replicas instead of %d", got.Replicas, want.Replicas)
	}
	if len(got.Ends) != len(want.Ends) {
		add("has %d partitions instead of %d", len(got.Ends), len(want.Ends))
	}
	for n := range min(len(got.Ends), len(want.Ends)) {
		if got.Ends[n] < want.Ends[n] || got.Starts[n] < want.Starts[n] || keepsAll && got.Starts[n] > want.Starts[n] {
			add("has offsets %d to %d in partition %d instead of %d to %d", got.Starts[n], got.Ends[n], n, want.Starts[n], want.Ends[n])
		}
	}
	for _, key := range sortedKeys(got.Own, want.Own) {
		have, isSet := got.Own[key]
		wanted, wantSet := want.Own[key]
		if isSet != wantSet || !writeback.SameValue(have, wanted) {
			add("has %s=%s instead of %s", key, ownText(got, key), ownText(want, key))
		}
	}
	return mismatches
}

func ownText(t Topic, key string) string {
	switch value, set := t.Own[key]; {
	case !set:
		return "default"
	case value == "":
		return `""`
	default:
		return value
	}
}

// missingFrom returns the ACLs of other that set does not have, in order.
func missingFrom(set, other map[acl.Binding]bool) []acl.Binding {
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(other), acl.Compare), func(b acl.Binding) bool { return set[b] })
}
