package outcome

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
)

// Need is a permission that an operation, or the mirror after it, uses at Kafka.
type Need struct {
	Principal string
	Operation acl.Operation
	Resource  acl.ResourceType
	Name      string
	// MayBeAnyone is set if Kafka derives the principal from a certificate or a token.
	MayBeAnyone bool
}

// sortedACLs is an acl.Index.
type sortedACLs []acl.Binding

func (s sortedACLs) From(b acl.Binding) iter.Seq[acl.Binding] {
	first, _ := slices.BinarySearchFunc(s, b, acl.Compare)
	return slices.Values(s[first:])
}

// allowingAllBut returns ACLs that allow whatever the denials in a list cannot deny. The user's
// host is unknown, so each applies to all hosts, and with toEveryone to all principals.
func allowingAllBut(list []acl.Binding, toEveryone bool) (index sortedACLs) {
	for _, resource := range []acl.ResourceType{acl.Topic, acl.Group, acl.Cluster, acl.TransactionalID} {
		index = append(index, acl.Binding{Resource: resource, Pattern: acl.Literal, Name: acl.Wildcard, Principal: acl.Everyone, Host: acl.Wildcard, Operation: acl.All, Permission: acl.Allow})
	}
	for _, b := range list {
		if b.Permission != acl.Deny {
			continue
		}
		b.Host = acl.Wildcard
		if toEveryone {
			b.Principal = acl.Everyone
		}
		index = append(index, b)
	}
	slices.SortFunc(index, acl.Compare)
	return index
}

// MayLockOutBrokers reports whether adding ACLs can take ClusterAction from brokers that are not
// super users. Such a Kafka stops replicating, and cannot forward the request that would undo it.
func MayLockOutBrokers(present map[acl.Binding]bool, added []acl.Binding, mayAllowEveryone bool) bool {
	onCluster := func(b acl.Binding) bool { return b.Resource == acl.Cluster }
	isOpen := mayAllowEveryone && !slices.ContainsFunc(slices.Collect(maps.Keys(present)), onCluster)
	return slices.ContainsFunc(added, func(b acl.Binding) bool {
		deniesAll := b.Permission == acl.Deny && b.Principal == acl.Everyone && (b.Operation == acl.All || b.Operation == acl.ClusterAction)
		return onCluster(b) && (isOpen || deniesAll)
	})
}

// lockouts reports the needed permissions that the new ACLs take away. Kafka does not reveal its
// super users, so nobody counts as one.
func lockouts(before, after map[acl.Binding]bool, facts Facts) (changes []Change) {
	rules := acl.Rules{AllowIfNone: facts.MayAllowEveryone}
	was, is := sortedACLs(slices.SortedFunc(maps.Keys(before), acl.Compare)), sortedACLs(slices.SortedFunc(maps.Keys(after), acl.Compare))
	added := missingFrom(before, after)
	denials := map[bool]sortedACLs{false: allowingAllBut(added, false), true: allowingAllBut(added, true)}
	// The user's address is unknown, so it may be in any host or range whose grant is removed.
	hostsOf := map[string][]string{acl.Everyone: {acl.Wildcard}}
	for _, b := range missingFrom(after, before) {
		if b.Permission == acl.Allow && !slices.Contains(hostsOf[b.Principal], b.Host) {
			hostsOf[b.Principal] = append(hostsOf[b.Principal], b.Host)
		}
	}
	lost := map[string][]string{}
	for _, n := range facts.Needs {
		may := func(index sortedACLs, host string) bool {
			who := acl.Who{Principal: n.Principal, Hosts: []string{host}}
			return rules.May(index, who, n.Operation, n.Resource, n.Name)
		}
		losesFrom := func(host string) bool { return may(was, host) && !may(is, host) }
		hosts := slices.Concat(hostsOf[n.Principal], hostsOf[acl.Everyone])
		if slices.ContainsFunc(hosts, losesFrom) || !may(denials[n.MayBeAnyone], acl.Wildcard) {
			lost[n.Principal] = append(lost[n.Principal], fmt.Sprintf("%s on %s %q", n.Operation, n.Resource, n.Name))
		}
	}
	for _, principal := range sortedKeys(lost) {
		text := fmt.Sprintf("%s, unless it is a super user, may lose %s", principal, phrase.Names(slices.Compact(slices.Sorted(slices.Values(lost[principal])))))
		changes = append(changes, Change{Kind: KindACL, Harm: Lockout, Text: text})
	}
	return changes
}

// changedQuotas returns the quotas of after that have another value in before, in order.
func changedQuotas(before, after map[meta.QuotaKey]string) []meta.QuotaKey {
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(after), meta.CompareQuotaKeys), func(k meta.QuotaKey) bool { return before[k] == after[k] })
}

// PlanQuotas returns the changes that give Kafka the wanted quotas. Its other quotas stay.
func PlanQuotas(atKafka, wanted map[meta.QuotaKey]string) (changes []meta.QuotaChange) {
	for _, k := range changedQuotas(atKafka, wanted) {
		changes = append(changes, meta.QuotaChange{QuotaKey: k, Before: atKafka[k], After: wanted[k]})
	}
	return changes
}

func quotaChanges(before, after map[meta.QuotaKey]string) (changes []Change) {
	for _, q := range PlanQuotas(before, after) {
		changes = append(changes, Change{Kind: KindQuota, Text: fmt.Sprintf("%s: %s -> %s", q.QuotaKey,
			quotaText(q.Before), quotaText(q.After))})
	}
	return changes
}

func quotaText(value string) string {
	return cmp.Or(value, "none")
}
