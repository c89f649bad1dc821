package source

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// Operations is a bit set of the ACL operations that Kafka allows the client (KIP-430).
type Operations int32

// Allows reports whether an operation is allowed. It is true if Kafka did not say.
func (o Operations) Allows(operation int8) bool { return o == math.MinInt32 || o&(1<<operation) != 0 }

// TopicAccess is what the client may do with a topic, which need not exist.
type TopicAccess struct {
	Operations
	// Replicas is the first partition's replication factor, and InSync the size of each ISR.
	Replicas int16
	InSync   []ReplicaCount
	// Placement lists the brokers of each partition.
	Placement map[int32][]types.BrokerID
}

// ReplicaCount is the size of a partition's ISR and replica set.
type ReplicaCount struct {
	Partition        int32
	InSync, Replicas int
	// Offline counts the replicas whose broker or log directory is down.
	Offline int
}

// TopicAccess asks for the client's permissions on topics.
func (w Writer) TopicAccess(ctx context.Context, topics []string) (map[string]TopicAccess, error) {
	req := &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true, Topics: []kmsg.MetadataRequestTopic{}}
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := sendWrite[*kmsg.MetadataResponse](ctx, w, types.NoBroker, req)
	if err != nil {
		return nil, err
	}
	hideGuest(resp)
	out := map[string]TopicAccess{}
	for _, t := range resp.Topics {
		a := TopicAccess{Operations: Operations(t.AuthorizedOperations), Placement: map[int32][]types.BrokerID{}}
		if Code(t.ErrorCode) == CodeTopicAuthorizationFailed {
			a.Operations = 0
		}
		if len(t.Partitions) > 0 {
			a.Replicas = int16(len(t.Partitions[0].Replicas))
		}
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				a.Placement[p.Partition] = append(a.Placement[p.Partition], types.BrokerID(id))
			}
			a.InSync = append(a.InSync, ReplicaCount{p.Partition, len(p.ISR), len(p.Replicas), countOffline(p, resp.Brokers)})
		}
		out[text(t.Topic)] = a
	}
	return out, nil
}

func countOffline(p kmsg.MetadataResponseTopicPartition, running []kmsg.MetadataResponseBroker) (offline int) {
	for _, replica := range p.Replicas {
		isRunning := slices.ContainsFunc(running, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == replica })
		if !isRunning || slices.Contains(p.OfflineReplicas, replica) {
			offline++
		}
	}
	return offline
}

// ClusterAccess asks for the client's permissions on the cluster.
func (w Writer) ClusterAccess(ctx context.Context) (Operations, error) {
	resp, err := sendWrite[*kmsg.DescribeClusterResponse](ctx, w, types.NoBroker, &kmsg.DescribeClusterRequest{IncludeClusterAuthorizedOperations: true})
	if CodeOf(err) == CodeUnsupportedVersion {
		return math.MinInt32, nil // Kafka does not say
	}
	if err != nil {
		return 0, err
	}
	return Operations(resp.ClusterAuthorizedOperations), Rejection("DescribeCluster", Code(resp.ErrorCode), resp.ErrorMessage)
}

// MayAppendMarkers tests the permission on a partition that cannot exist.
func (w Writer) MayAppendMarkers(ctx context.Context, topic string) (bool, error) {
	err := w.AppendMarkers(ctx, types.NoBroker, types.TopicPartition{Topic: topic, Partition: -1}, []batch.Marker{{}})
	if code := CodeOf(err); code != CodeNone {
		return code == CodeUnknownTopicOrPartition || code == CodeNotLeaderOrFollower, nil
	}
	return false, err
}

// MayTransact tests the permission on a transactional id, with a producer that cannot exist.
func (w Writer) MayTransact(ctx context.Context, name string) (bool, error) {
	err := w.EndTransaction(ctx, &Transactor{Name: name, Coordinator: types.NoBroker, ID: types.NoProducer}, false)
	if code := CodeOf(err); code != CodeNone {
		return code != errcode.TransactionalIDAuthorizationFailed, nil
	}
	return false, err
}

// DeniedGroups returns the groups for which the user may not commit, in their order. It tests the permission
// with a member that cannot exist.
func (w Writer) DeniedGroups(ctx context.Context, groups []string) ([]string, error) {
	return w.deniedAmong(ctx, groups, func(w Writer, group string) (Code, error) {
		req := &kmsg.HeartbeatRequest{Group: group, Generation: -1}
		resp, err := sendWrite[*kmsg.HeartbeatResponse](ctx, w, types.NoBroker, req)
		if err != nil {
			return CodeNone, err
		}
		return Code(resp.ErrorCode), nil
	})
}

// deniedAmong returns the groups for which Kafka denies a request, in their order.
func (w Writer) deniedAmong(
	ctx context.Context, groups []string, try func(w Writer, group string) (Code, error),
) (denied []string, err error) {
	codes := make([]Code, len(groups))
	err = w.EachGroup(ctx, len(groups), func(w Writer, i int) (err error) {
		codes[i], err = try(w, groups[i])
		return err
	})
	for i, group := range groups {
		if codes[i] == CodeGroupAuthorizationFailed {
			denied = append(denied, group)
		}
	}
	return denied, err
}

// BrokerConfig returns a value in force at a broker, or "" for an unknown key. pinned reports
// that it is set for that broker, where a cluster-wide value has no effect.
func (w Writer) BrokerConfig(ctx context.Context, broker types.BrokerID, key string) (value string, pinned bool, err error) {
	resp, err := sendWrite[*kmsg.DescribeConfigsResponse](ctx, w, broker, &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(broker)), ConfigNames: []string{key},
	}}})
	if err != nil {
		return "", false, err
	}
	if len(resp.Resources) != 1 {
		return "", false, incomplete("DescribeConfigs")
	}
	for _, c := range resp.Resources[0].Configs {
		value, pinned = text(c.Value), c.Source == kmsg.ConfigSourceDynamicBrokerConfig
	}
	return value, pinned, Rejection("describe broker configs", Code(resp.Resources[0].ErrorCode), nil)
}

// RemoveBrokerConfig removes the dynamic value that one broker has for a config, or only validates that.
func (w Writer) RemoveBrokerConfig(ctx context.Context, broker types.BrokerID, key string, validateOnly bool) error {
	req := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: validateOnly, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(broker)),
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete}},
	}}}
	return whileRetriable(ctx, func() error {
		resp, err := sendWrite[*kmsg.IncrementalAlterConfigsResponse](ctx, w, broker, req)
		if err != nil {
			return err
		}
		if len(resp.Resources) != 1 {
			return incomplete("IncrementalAlterConfigs")
		}
		return Rejection("alter broker configs", Code(resp.Resources[0].ErrorCode), resp.Resources[0].ErrorMessage)
	})
}

// TopicACLs lists the ACLs on topics that one broker enforces.
func (w Writer) TopicACLs(ctx context.Context, broker types.BrokerID) (map[ACL]bool, error) {
	return w.aclsAt(ctx, broker, kmsg.ACLResourceTypeTopic)
}

// BrokerACLs lists all ACLs that one broker enforces.
func (w Writer) BrokerACLs(ctx context.Context, broker types.BrokerID) (map[ACL]bool, error) {
	return w.aclsAt(ctx, broker, aclAny)
}

func (w Writer) aclsAt(ctx context.Context, broker types.BrokerID, resource kmsg.ACLResourceType) (map[ACL]bool, error) {
	resp, err := sendWrite[*kmsg.DescribeACLsResponse](ctx, w, broker,
		&kmsg.DescribeACLsRequest{ResourceType: resource, ResourcePatternType: aclAny, Operation: aclAny, PermissionType: aclAny})
	if err != nil {
		return nil, err
	}
	out := map[ACL]bool{}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			out[ACL{Resource: int8(r.ResourceType), Pattern: int8(r.ResourcePatternType), Name: r.ResourceName,
				Principal: a.Principal, Host: a.Host, Operation: int8(a.Operation), Permission: int8(a.PermissionType)}] = true
		}
	}
	return out, Rejection("DescribeAcls", Code(resp.ErrorCode), resp.ErrorMessage)
}

// CreateACLs adds ACLs. Those that exist stay.
func (w Writer) CreateACLs(ctx context.Context, list []ACL) error {
	req := &kmsg.CreateACLsRequest{}
	for _, a := range list {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{ResourceType: kmsg.ACLResourceType(a.Resource), ResourceName: a.Name,
			ResourcePatternType: kmsg.ACLResourcePatternType(a.Pattern), Principal: a.Principal, Host: a.Host,
			Operation: kmsg.ACLOperation(a.Operation), PermissionType: kmsg.ACLPermissionType(a.Permission)})
	}
	resp, err := sendWrite[*kmsg.CreateACLsResponse](ctx, w, types.NoBroker, req)
	if err != nil {
		return err
	}
	for _, r := range resp.Results {
		err = cmp.Or(err, Rejection("CreateAcls", Code(r.ErrorCode), r.ErrorMessage))
	}
	return err
}

// DeleteACLs removes exactly these ACLs, where they exist.
func (w Writer) DeleteACLs(ctx context.Context, list []ACL) error {
	req := &kmsg.DeleteACLsRequest{}
	for _, a := range list {
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{ResourceType: kmsg.ACLResourceType(a.Resource), ResourceName: &a.Name,
			ResourcePatternType: kmsg.ACLResourcePatternType(a.Pattern), Principal: &a.Principal, Host: &a.Host,
			Operation: kmsg.ACLOperation(a.Operation), PermissionType: kmsg.ACLPermissionType(a.Permission)})
	}
	resp, err := sendWrite[*kmsg.DeleteACLsResponse](ctx, w, types.NoBroker, req)
	if err != nil {
		return err
	}
	for _, r := range resp.Results {
		err = cmp.Or(err, Rejection("DeleteAcls", Code(r.ErrorCode), r.ErrorMessage))
	}
	return err
}

type (
	// QuotaAlteration sets and removes quotas of one entity.
	QuotaAlteration = kmsg.AlterClientQuotasRequestEntry
	// QuotaEntityPart names an alteration's user or client id. A nil name is the default.
	QuotaEntityPart = kmsg.AlterClientQuotasRequestEntryEntity
	// QuotaOp sets or removes one quota.
	QuotaOp = kmsg.AlterClientQuotasRequestEntryOp
)

// AlterQuotas changes client quotas, or only asks whether Kafka would.
func (w Writer) AlterQuotas(ctx context.Context, changes []QuotaAlteration, validateOnly bool) error {
	resp, err := sendWrite[*kmsg.AlterClientQuotasResponse](ctx, w, types.NoBroker, &kmsg.AlterClientQuotasRequest{Entries: changes, ValidateOnly: validateOnly})
	if err != nil {
		return err
	}
	if len(resp.Entries) != len(changes) {
		return incomplete("AlterClientQuotas")
	}
	for _, e := range resp.Entries {
		err = cmp.Or(err, Rejection("AlterClientQuotas", Code(e.ErrorCode), e.ErrorMessage))
	}
	return err
}
