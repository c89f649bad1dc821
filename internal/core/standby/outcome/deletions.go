package outcome

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
)

// DeletionChanges describes what a plan deletes at Kafka because it was deleted here, apart from records, ACLs and
// quotas, which Diff finds. offsets are sorted, and include those that go with rebuilt topics.
func DeletionChanges(plan *meta.Return, offsets []meta.RestoredOffset) (changes []Change) {
	for _, t := range plan.Deletions.Topics {
		changes = append(changes, Change{Kind: KindDeletion, Topic: t.Name, Text: "is deleted; its records go to the vault"})
	}
	for _, name := range plan.Deletions.Groups {
		changes = append(changes, Change{Kind: KindDeletion, Group: name, Text: fmt.Sprintf("group %q is deleted", name)})
	}
	for _, o := range offsets {
		text := fmt.Sprintf("group %q loses the offsets that were deleted here", o.Group)
		changes = append(changes, Change{Kind: KindDeletion, Topic: o.Topic, Group: o.Group, Text: text})
	}
	return slices.Compact(changes)
}

// KeepsDeleted is the harm of a mode that leaves records at Kafka which were deleted here.
func KeepsDeleted(topic string, offsets int64) Change {
	return Change{Kind: KindDeletedStay, Harm: ErasedRecords, Topic: topic, Offsets: offsets,
		Text: fmt.Sprintf("keeps up to %s that were deleted here", phrase.Count(offsets, "record"))}
}

// WithoutRemovedACLs returns the state once a return has removed the ACLs that were removed here.
func WithoutRemovedACLs(after State, plan *meta.Return) State {
	after.ACLs = maps.Clone(after.ACLs)
	after.changeACLs(nil, plan.Deletions.ACLs)
	return after
}

// RemovesBrokerGrant reports whether removing ACLs can take ClusterAction from brokers that are not super users.
func RemovesBrokerGrant(removed []acl.Binding) bool {
	return slices.ContainsFunc(removed, func(b acl.Binding) bool {
		isBrokers := b.Operation == acl.All || b.Operation == acl.ClusterAction
		return b.Resource == acl.Cluster && b.Permission == acl.Allow && isBrokers
	})
}

// Grants returns a test of whether ACLs allow a principal an operation on a topic, from any host.
func Grants(acls []acl.Binding, principal string) func(topic string, operation acl.Operation) bool {
	index := sortedACLs(slices.SortedFunc(slices.Values(acls), acl.Compare))
	var rules acl.Rules
	return func(topic string, operation acl.Operation) bool {
		return rules.May(index, acl.Who{Principal: principal}, operation, acl.Topic, topic)
	}
}
