package source

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// ErrNoController means that a broker is connected, but gets no response from a controller.
var ErrNoController = errors.New("the source has no active controller")

// Observe passes every later result of Metadata to see. isComplete is set if the request asked for all topics.
func (c *Client) Observe(see func(m *Metadata, isComplete bool)) { c.observer.Store(&see) }

// Ping makes the smallest request to a broker, on a connection on which nothing else can delay it.
func (c *Client) Ping(ctx context.Context, broker Broker) error {
	cn, err := c.connection(ctx, broker.Address(), purposePings)
	if err == nil {
		_, err = c.metadataOn(ctx, cn, []string{})
	}
	return asMoved(err)
}

// ProbeController returns ErrNoController if no controller responds through a broker within the timeout.
//
// A KRaft broker serves its last metadata without a controller, and names a random broker as the controller. But it
// forwards DescribeQuorum to the quorum's leader, and retries that for a minute. The controller also authorizes the
// request, so ErrAuth is evidence of a controller too. A broker in ZooKeeper mode names the real controller, or none.
func (c *Client) ProbeController(ctx context.Context, broker Broker, timeout time.Duration) error {
	cn, err := c.connection(ctx, broker.Address(), purposeController)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrDescribeQuorumRequest()
	if _, isOffered := cn.versions[req.Key()]; !isOffered {
		m, err := c.metadataOn(ctx, cn, []string{})
		if err == nil && m.Controller < 0 {
			return ErrNoController
		}
		return err
	}
	req.Topics = []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{Partition: 0}}},
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	kr, err := cn.ask(ctx, req)
	if errors.Is(err, ErrTimeout) {
		return ErrNoController
	}
	if err != nil {
		return err
	}
	return quorumError(cn.address, kr.(*kmsg.DescribeQuorumResponse))
}

func quorumError(address string, resp *kmsg.DescribeQuorumResponse) error {
	code := Code(resp.ErrorCode)
	if code == CodeNone && len(resp.Topics) > 0 && len(resp.Topics[0].Partitions) > 0 {
		code = Code(resp.Topics[0].Partitions[0].ErrorCode)
	}
	switch code {
	case CodeNone:
		return nil
	case errcode.RequestTimedOut, CodeNotLeaderOrFollower:
		return ErrNoController
	}
	return answerError(address, "DescribeQuorum", code, "")
}

// MinInSync returns min.insync.replicas of those topics that a broker describes to this user.
func (c *Client) MinInSync(ctx context.Context, broker types.BrokerID, topics []string) (map[string]int, error) {
	const key = "min.insync.replicas"
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range topics {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: resourceTopic, ResourceName: name, ConfigNames: []string{key},
		})
	}
	kr, _, err := c.askAt(ctx, broker, req)
	if err != nil {
		return nil, err
	}
	values := make(map[string]int, len(topics))
	for _, r := range kr.(*kmsg.DescribeConfigsResponse).Resources {
		for _, e := range r.Configs {
			if value, err := strconv.Atoi(text(e.Value)); e.Name == key && err == nil {
				values[r.ResourceName] = value
			}
		}
	}
	return values, nil
}
