// Package kafkaaccess reads and changes Kafka's ACLs, client quotas and group configs, for returns
// and restores. Every change can be repeated.
package kafkaaccess

import (
	"context"
	"errors"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/protocol/source"
)

// ACLs lists the ACLs that are not part of a fence.
func ACLs(ctx context.Context, kafka source.Writer, fences ...*meta.SourceFence) (map[acl.Binding]bool, error) {
	listed, err := kafka.ACLs(ctx)
	present := map[acl.Binding]bool{}
	for _, a := range aclfence.Without(listed, fences...) {
		present[aclfence.BindingOf(a)] = true
	}
	return present, err
}

// ChangeACLs adds denials first and removes them last, and confirms the result. ACLs on the cluster
// follow all others, in one request each way: under allow.everyone.if.no.acl.found, any one of them
// takes the right to change ACLs from everyone whom it does not name.
func ChangeACLs(ctx context.Context, kafka source.Writer, add, remove []acl.Binding) error {
	if len(add)+len(remove) == 0 {
		return nil
	}
	onCluster := func(b acl.Binding) bool { return b.Resource == acl.Cluster }
	isAllow := func(b acl.Binding) bool { return !onCluster(b) && b.Permission == acl.Allow }
	isDeny := func(b acl.Binding) bool { return !onCluster(b) && b.Permission == acl.Deny }
	for _, step := range []struct {
		send    func(context.Context, []source.ACL) error
		list    []acl.Binding
		selects func(acl.Binding) bool
	}{
		{kafka.CreateACLs, add, isDeny}, {kafka.CreateACLs, add, isAllow}, {kafka.DeleteACLs, remove, isAllow}, {kafka.DeleteACLs, remove, isDeny},
		{kafka.DeleteACLs, remove, onCluster}, {kafka.CreateACLs, add, onCluster},
	} {
		var list []source.ACL
		for _, b := range step.list {
			if step.selects(b) {
				list = append(list, aclfence.SourceACL(b))
			}
		}
		for chunk := range slices.Chunk(list, kafkaadmin.TopicsPerRequest) {
			if err := step.send(ctx, chunk); err != nil {
				return err
			}
		}
	}
	return kafkaadmin.Await(ctx, kafkaadmin.IsRefusal, func() error {
		present, err := ACLs(ctx, kafka)
		switch {
		case source.CodeOf(err) == errcode.ClusterAuthorizationFailed && slices.ContainsFunc(add, onCluster):
			return nil // Kafka has acknowledged every change, and is enforcing the last
		case err != nil:
			return err
		case slices.ContainsFunc(add, func(b acl.Binding) bool { return !present[b] }), slices.ContainsFunc(remove, func(b acl.Binding) bool { return present[b] }):
			return errors.New("the source has not applied the change of its ACLs yet")
		}
		return nil
	})
}

// RevertACLs removes ACLs that may have been added. It sends the request even if no broker shows
// them yet, and then tolerates a refusal, because Kafka may have refused to add them too.
func RevertACLs(ctx context.Context, kafka source.Writer, added []acl.Binding) error {
	err := ChangeACLs(ctx, kafka, nil, added)
	if !kafkaadmin.IsRefusal(err) {
		return err
	}
	present, unread := ACLs(ctx, kafka)
	if unread != nil || slices.ContainsFunc(added, func(b acl.Binding) bool { return present[b] }) {
		return err
	}
	return nil
}
