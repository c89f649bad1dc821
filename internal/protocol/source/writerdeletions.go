package source

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// RaiseLogStarts deletes the records below an offset in each of a leader's partitions.
func (w Writer) RaiseLogStarts(
	ctx context.Context, leader types.BrokerID, starts map[types.TopicPartition]types.Offset,
) error {
	byTopic := map[string][]kmsg.DeleteRecordsRequestTopicPartition{}
	for tp, start := range starts {
		partition := kmsg.DeleteRecordsRequestTopicPartition{Partition: tp.Partition, Offset: int64(start)}
		byTopic[tp.Topic] = append(byTopic[tp.Topic], partition)
	}
	req := &kmsg.DeleteRecordsRequest{TimeoutMillis: w.brokerTimeout()}
	for name, partitions := range byTopic {
		req.Topics = append(req.Topics, kmsg.DeleteRecordsRequestTopic{Topic: name, Partitions: partitions})
	}
	resp, err := sendWrite[*kmsg.DeleteRecordsResponse](ctx, w, leader, req)
	if err != nil {
		return err
	}
	if len(resp.Topics) != len(req.Topics) {
		return incomplete("DeleteRecords")
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, Rejection(fmt.Sprintf("DeleteRecords of %s-%d", t.Topic, p.Partition), Code(p.ErrorCode), nil))
		}
	}
	return err
}

// DeleteGroup deletes a group without members. One that is gone already is no error.
func (w Writer) DeleteGroup(ctx context.Context, name string) error {
	coordinator, err := w.coordinator(ctx, name)
	if err != nil {
		return err
	}
	defer w.forgetCoordinator(name)
	req := &kmsg.DeleteGroupsRequest{Groups: []string{name}}
	resp, err := sendWrite[*kmsg.DeleteGroupsResponse](ctx, w, coordinator, req)
	if err != nil {
		return err
	}
	if len(resp.Groups) != 1 {
		return incomplete("DeleteGroups")
	}
	code := Code(resp.Groups[0].ErrorCode)
	if code == errcode.GroupIDNotFound {
		return nil
	}
	return Rejection(fmt.Sprintf("DeleteGroups of group %q", name), code, nil)
}

// UndeletableGroups returns the groups on which the user lacks Delete. It tests that by deleting no offset.
func (w Writer) UndeletableGroups(ctx context.Context, groups []string) ([]string, error) {
	return w.deniedAmong(ctx, groups, func(w Writer, group string) (Code, error) {
		resp, err := sendWrite[*kmsg.OffsetDeleteResponse](ctx, w, types.NoBroker, &kmsg.OffsetDeleteRequest{Group: group})
		if err != nil {
			return CodeNone, err
		}
		return Code(resp.ErrorCode), nil
	})
}
