package kafkaaccess

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/protocol/source"
)

// LateGrants returns those of a return's ACLs that would let applications write or commit at Kafka. It adds them only in
// its cutover. The others precede the copy, because they may keep readers from the copied records.
func LateGrants(ctx context.Context, kafka source.Writer, carried []acl.Binding) ([]acl.Binding, error) {
	own := kafka.Config()
	waits := func(b acl.Binding) bool {
		onlyReads := b.Resource == acl.Topic && slices.Contains([]acl.Operation{acl.Read, acl.Describe, acl.DescribeConfigs}, b.Operation)
		return b.Permission == acl.Allow && b.Resource != acl.Cluster && !onlyReads && b.Principal != own.Principal()
	}
	late := slices.DeleteFunc(slices.Clone(carried), func(b acl.Binding) bool { return !waits(b) })
	if len(late) == 0 {
		return nil, nil
	}
	isOpen, err := mayAllowEveryone(ctx, kafka)
	if err != nil {
		return nil, err
	}
	if !isOpen {
		return late, nil
	}
	// A topic without any ACL is then open to all, and one with an ACL is closed to the return's user without a grant.
	others, err := ACLs(ctx, kafka)
	if err != nil {
		return nil, err
	}
	for _, b := range carried {
		others[b] = !waits(b)
	}
	resourceOf := func(b acl.Binding) acl.Binding {
		return acl.Binding{Resource: b.Resource, Pattern: b.Pattern, Name: b.Name}
	}
	isClosed := map[acl.Binding]bool{}
	for b, precedesCopy := range others {
		isClosed[resourceOf(b)] = isClosed[resourceOf(b)] || precedesCopy
	}
	return slices.DeleteFunc(late, func(b acl.Binding) bool {
		mayBeOwn := b.Principal == acl.Everyone || !own.KnowsPrincipal()
		return mayBeOwn || b.Resource == acl.Topic && !isClosed[resourceOf(b)]
	}), nil
}

// AddRemainingACLs adds the late grants, and any other of a return's ACLs that Kafka lacks. Which grants are late depends on
// Kafka's state, which may have changed since the others were added.
func AddRemainingACLs(ctx context.Context, kafka source.Writer, carried []acl.Binding) error {
	if len(carried) == 0 {
		return nil
	}
	add, err := LateGrants(ctx, kafka, carried)
	if err != nil {
		return err
	}
	present, err := ACLs(ctx, kafka)
	switch {
	case source.CodeOf(err) == errcode.ClusterAuthorizationFailed: // the earlier ACLs have taken that right from the return's user
	case err != nil:
		return err
	default:
		for _, b := range add { // a broker may still show one that a failed cutover has taken back
			present[b] = false
		}
		add = slices.DeleteFunc(slices.Clone(carried), func(b acl.Binding) bool { return present[b] })
	}
	if err := ChangeACLs(ctx, kafka, add, nil); err != nil || len(add) == 0 {
		return err
	}
	return awaitAtEachBroker(ctx, kafka, add)
}

// awaitAtEachBroker waits until every live broker enforces ACLs, because clients do not retry after an authorization error.
func awaitAtEachBroker(ctx context.Context, kafka source.Writer, added []acl.Binding) error {
	md, err := kafka.Metadata(ctx, []string{})
	if err != nil {
		return err
	}
	return source.Overlap(ctx, len(md.Brokers), source.BrokersAtOnce, func(i int) error {
		return kafkaadmin.Await(ctx, kafkaadmin.IsRefusal, func() error {
			enforced, err := kafka.BrokerACLs(ctx, md.Brokers[i].ID)
			switch {
			case source.CodeOf(err) == errcode.ClusterAuthorizationFailed: // as in ChangeACLs
				return nil
			case err == nil && slices.ContainsFunc(added, func(b acl.Binding) bool { return !enforced[aclfence.SourceACL(b)] }):
				return fmt.Errorf("broker %d of Kafka has not applied the carried ACLs yet", md.Brokers[i].ID)
			}
			return err
		})
	})
}

// mayAllowEveryone reports whether Kafka sets allow.everyone.if.no.acl.found, whose value it hides, or does not say.
func mayAllowEveryone(ctx context.Context, kafka source.Writer) (bool, error) {
	md, err := kafka.Metadata(ctx, []string{})
	if err != nil {
		return false, err
	}
	settings, err := kafka.BrokerSettings(ctx, md.Controller)
	if kafkaadmin.IsRefusal(err) {
		return true, nil
	}
	_, isSet := settings[returnplan.AllowEveryone]
	return isSet, err
}
