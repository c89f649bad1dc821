// Package aclfence stops the writers of an Apache Kafka source with ACLs. The ACLs are in the
// mirror's record before they are created, so any node can remove them after a crash.
package aclfence

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

const (
	// PropagationTimeout bounds the wait for a change.
	PropagationTimeout = 30 * time.Second
	propagationPoll    = 50 * time.Millisecond
	aclsPerRequest     = 1000
)

// BindingOf converts a source's ACL.
func BindingOf(a source.ACL) acl.Binding {
	return acl.Binding{Resource: acl.ResourceType(a.Resource), Pattern: acl.PatternType(a.Pattern), Name: a.Name,
		Principal: a.Principal, Host: a.Host, Operation: acl.Operation(a.Operation), Permission: acl.Permission(a.Permission)}
}

// SourceACL is the inverse of BindingOf.
func SourceACL(b acl.Binding) source.ACL {
	return source.ACL{Resource: int8(b.Resource), Pattern: int8(b.Pattern), Name: b.Name,
		Principal: b.Principal, Host: b.Host, Operation: int8(b.Operation), Permission: int8(b.Permission)}
}

func forEveryone(permission acl.Permission, operation acl.Operation, topics []string) (list []source.ACL) {
	for _, topic := range topics {
		list = append(list, source.ACL{Resource: int8(acl.Topic), Pattern: int8(acl.Literal), Name: topic,
			Principal: acl.Everyone, Host: acl.Wildcard, Operation: int8(operation), Permission: int8(permission)})
	}
	return list
}

func denials(topics ...string) []source.ACL { return forEveryone(acl.Deny, acl.Write, topics) }
func grants(topics ...string) []source.ACL  { return forEveryone(acl.Allow, acl.All, topics) }
func probeName(f *meta.SourceFence) string  { return "tidemark-fence-probe-" + f.ID }

// Without removes the ACLs of fences, which may be nil, from a source's list.
func Without(list []source.ACL, fences ...*meta.SourceFence) []source.ACL {
	own := map[source.ACL]bool{}
	for _, f := range fences {
		if f != nil {
			for _, a := range slices.Concat(denials(f.Denied...), grants(f.Open...), denials(probeName(f))) {
				own[a] = true
			}
		}
	}
	return slices.DeleteFunc(list, func(a source.ACL) bool { return own[a] })
}

// Plan checks that admin may fence topics, and returns the topics to deny and those that have no ACL.
func Plan(ctx context.Context, admin source.Writer, topics []string) (denied, open []string, err error) {
	access, err := admin.ClusterAccess(ctx)
	if err != nil {
		return nil, nil, err
	}
	if !access.Allows(int8(acl.Alter)) {
		return nil, nil, fmt.Errorf("%s lacks Alter on the cluster; pass another user's properties with --admin-config",
			admin.Config().Principal())
	}
	existing, err := admin.TopicACLs(ctx, types.NoBroker)
	if err != nil {
		return nil, nil, err
	}
	denied, open = plan(existing, topics)
	return denied, open, nil
}

// Missing returns the denied topics whose ACL is not in a source's list.
func Missing(f *meta.SourceFence, listed []source.ACL) []string {
	present := make(map[source.ACL]bool, len(listed))
	for _, a := range listed {
		present[a] = true
	}
	return slices.DeleteFunc(slices.Clone(f.Denied), func(topic string) bool { return present[denials(topic)[0]] })
}

// plan leaves out the denials that exist already, so that lifting the fence keeps them.
func plan(existing map[source.ACL]bool, topics []string) (denied, open []string) {
	literal := map[string]bool{}
	var prefixes []string
	for a := range existing {
		if a.Pattern == int8(acl.Prefixed) {
			prefixes = append(prefixes, a.Name)
		} else {
			literal[a.Name] = true
		}
	}
	for _, topic := range topics {
		if !existing[denials(topic)[0]] {
			denied = append(denied, topic)
		}
		if !literal[topic] && !literal[acl.Wildcard] && !slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(topic, p) }) {
			open = append(open, topic)
		}
	}
	return denied, open
}

// HasACLs is false for a fence that consists of topic settings only, and for nil.
func HasACLs(f *meta.SourceFence) bool { return f != nil && (len(f.Limited) == 0 || len(f.Denied) > 0) }

// Apply creates a recorded fence's ACLs and waits until all brokers enforce them. reader is the mirror's user.
func Apply(ctx context.Context, admin, reader source.Writer, f *meta.SourceFence) error {
	return ApplyNoting(ctx, admin, reader, f, func() error { return nil })
}

// ApplyNoting is Apply, and calls ungranted if the source needs no grants for the fence's Open topics.
func ApplyNoting(ctx context.Context, admin, reader source.Writer, f *meta.SourceFence, ungranted func() error) error {
	if !HasACLs(f) {
		return nil
	}
	if len(f.Open) > 0 {
		open, err := allowsEveryone(ctx, admin, reader, probeName(f))
		if err == nil && open {
			err = change(ctx, admin, grants(f.Open...), true)
		} else if err == nil {
			err = ungranted()
		}
		if err != nil {
			return err
		}
	}
	return change(ctx, admin, denials(f.Denied...), true)
}

// allowsEveryone detects allow.everyone.if.no.acl.found, under which a topic's first ACL hides
// it from its readers. It tries that on an unused name.
func allowsEveryone(ctx context.Context, admin, reader source.Writer, name string) (bool, error) {
	var readable [2]bool
	for i, present := range []bool{true, false} {
		if err := change(ctx, admin, denials(name), present); err != nil {
			return false, err
		}
		access, err := reader.TopicAccess(ctx, []string{name})
		if err != nil {
			return false, err
		}
		readable[i] = access[name].Allows(int8(acl.Read))
	}
	return !readable[0] && readable[1], nil
}

// IsExempt reports whether admin can write despite a recorded fence. It tries that on an unused name.
func IsExempt(ctx context.Context, admin source.Writer, f *meta.SourceFence) (bool, error) {
	name := probeName(f)
	if err := change(ctx, admin, denials(name), true); err != nil {
		return false, err
	}
	access, err := admin.TopicAccess(ctx, []string{name})
	return access[name].Allows(int8(acl.Write)), cmp.Or(err, change(ctx, admin, denials(name), false))
}

// Remove deletes a fence's ACLs and waits until no broker enforces them. f may be nil.
func Remove(ctx context.Context, admin source.Writer, f *meta.SourceFence) error {
	if !HasACLs(f) {
		return nil
	}
	if err := change(ctx, admin, append(denials(f.Denied...), denials(probeName(f))...), false); err != nil {
		return err
	}
	return change(ctx, admin, grants(f.Open...), false)
}

func change(ctx context.Context, admin source.Writer, list []source.ACL, present bool) error {
	ctx, cancel := context.WithTimeout(ctx, PropagationTimeout)
	defer cancel()
	send := admin.DeleteACLs
	if present {
		send = admin.CreateACLs
	}
	for chunk := range slices.Chunk(list, aclsPerRequest) {
		if err := send(ctx, chunk); err != nil {
			return err
		}
	}
	md, err := admin.Metadata(ctx, []string{})
	if err != nil {
		return err
	}
	for brokers := md.Brokers; len(brokers) > 0; {
		switch have, err := admin.TopicACLs(ctx, brokers[0].ID); {
		case err != nil:
			return err
		case !slices.ContainsFunc(list, func(a source.ACL) bool { return have[a] != present }):
			brokers = brokers[1:]
		case !host.Sleep(ctx, propagationPoll):
			return fmt.Errorf("broker %d of Kafka has not applied the ACL change", brokers[0].ID)
		}
	}
	return nil
}
