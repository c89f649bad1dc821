package source

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

// OfferedVersions returns the lowest and highest version that a broker offers of each API, by its name.
func (c *Client) OfferedVersions(ctx context.Context, broker types.BrokerID) (map[string][2]int16, error) {
	cn, err := c.brokerConn(ctx, broker, purposeRequests)
	if err != nil {
		return nil, err
	}
	offered := map[string][2]int16{}
	for key, r := range cn.versions {
		offered[kmsg.NameForKey(key)] = [2]int16{r.min, r.max}
	}
	return offered, nil
}

// ServesConsumerGroups asks a broker about a group of KIP-848. Kafka offers the API even if its feature level or
// group.coordinator.rebalance.protocols disables that protocol.
func (w Writer) ServesConsumerGroups(ctx context.Context, broker types.BrokerID, group string) (bool, error) {
	req := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}}
	resp, err := sendWrite[*kmsg.ConsumerGroupDescribeResponse](ctx, w, broker, req)
	switch {
	case errors.Is(err, ErrTooOld):
		return false, nil
	case err != nil:
		return false, err
	case len(resp.Groups) != 1:
		return false, incomplete("ConsumerGroupDescribe")
	}
	return Code(resp.Groups[0].ErrorCode) != CodeUnsupportedVersion, nil
}
