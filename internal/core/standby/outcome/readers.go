package outcome

import (
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/phrase"
)

func aclChanges(before, after map[acl.Binding]bool) (changes []Change) {
	for _, b := range missingFrom(before, after) {
		changes = append(changes, Change{Kind: KindACL, Text: "adds " + b.String()})
	}
	for _, b := range missingFrom(after, before) {
		changes = append(changes, Change{Kind: KindACL, Text: "removes " + b.String()})
	}
	return changes
}

// readAccess lists the principals whom ACLs allow or deny to read a topic.
type readAccess struct {
	allowed, denied []string
	// covered is set if any ACL applies to the topic. Kafka's default decides otherwise.
	covered bool
}

func accessTo(topic string, acls map[acl.Binding]bool) (a readAccess) {
	for b := range acls {
		named := b.Name == topic || b.Name == acl.Wildcard
		if b.Pattern == acl.Prefixed {
			named = strings.HasPrefix(topic, b.Name)
		}
		if b.Resource != acl.Topic || !named {
			continue
		}
		a.covered = true
		switch {
		case b.Operation != acl.Read && b.Operation != acl.All:
		case b.Permission == acl.Deny:
			a.denied = append(a.denied, b.Principal)
		default:
			a.allowed = append(a.allowed, b.Principal)
		}
	}
	return a
}

func (a readAccess) allows(principal string) bool {
	names := func(list []string) bool {
		return slices.Contains(list, principal) || slices.Contains(list, acl.Everyone)
	}
	return names(a.allowed) && !names(a.denied)
}

// readerChanges compares who may read a copy with who may read its original.
func readerChanges(acls map[acl.Binding]bool, original, copied string) (changes []Change) {
	was, is := accessTo(original, acls), accessTo(copied, acls)
	if was.covered && !is.covered {
		return []Change{{Kind: KindReaders, Text: "has no ACL, unlike its original: everyone may read it if allow.everyone.if.no.acl.found is true"}}
	}
	var undenied, added []string
	for _, principal := range slices.Concat(is.allowed, was.denied) {
		switch {
		case !is.allows(principal) || was.allows(principal):
		case slices.Contains(was.denied, principal):
			undenied = append(undenied, principal)
		default:
			added = append(added, principal)
		}
	}
	if len(undenied) > 0 {
		changes = append(changes, Change{Kind: KindReaders, Harm: NewReaders, Text: fmt.Sprintf("may be read by %s, whom an ACL denies the original", phrase.Names(undenied))})
	}
	if len(added) > 0 {
		changes = append(changes, Change{Kind: KindReaders, Text: fmt.Sprintf("may be read by %s, unlike its original", phrase.Names(added))})
	}
	return changes
}
