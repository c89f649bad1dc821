package source

import (
	"context"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

// Quota is the quotas of one entity at the source.
type Quota = kmsg.DescribeClientQuotasResponseEntry

// Quotas lists the source's client quotas.
func (c *Client) Quotas(ctx context.Context) (quotas []Quota, err error) {
	err = c.anyBroker(ctx, func(cn *conn) error {
		kr, err := cn.ask(ctx, kmsg.NewPtrDescribeClientQuotasRequest())
		if err != nil {
			return err
		}
		resp := kr.(*kmsg.DescribeClientQuotasResponse)
		if resp.ErrorCode != 0 {
			return answerError(cn.address, "DescribeClientQuotas", Code(resp.ErrorCode), text(resp.ErrorMessage))
		}
		quotas = resp.Entries
		return nil
	})
	return quotas, err
}

// BrokerSettings returns the configs that are set on a source broker. Secrets have empty values.
func (c *Client) BrokerSettings(ctx context.Context, broker types.BrokerID) (map[string]string, error) {
	settings, _, err := c.DescribeBroker(ctx, broker)
	return settings, err
}

// DescribeBroker is BrokerSettings, and also returns all values in force, with the defaults of the broker's version.
func (c *Client) DescribeBroker(ctx context.Context, broker types.BrokerID) (settings, inForce map[string]string, err error) {
	return c.describeBroker(ctx, broker, nil)
}

// BrokerValues returns the values in force of some of a broker's configs.
func (c *Client) BrokerValues(ctx context.Context, broker types.BrokerID, keys []string) (map[string]string, error) {
	_, inForce, err := c.describeBroker(ctx, broker, keys)
	return inForce, err
}

func (c *Client) describeBroker(
	ctx context.Context, broker types.BrokerID, keys []string,
) (settings, inForce map[string]string, err error) {
	cn, err := c.brokerConn(ctx, broker, purposeRequests)
	if err != nil {
		return nil, nil, err
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(broker))}}
	req.Resources[0].ConfigNames = keys
	kr, err := cn.ask(ctx, req)
	if err != nil {
		return nil, nil, err
	}
	settings, inForce = map[string]string{}, map[string]string{}
	for _, r := range kr.(*kmsg.DescribeConfigsResponse).Resources {
		if r.ErrorCode != 0 {
			return nil, nil, answerError(cn.address, "DescribeConfigs", Code(r.ErrorCode), text(r.ErrorMessage))
		}
		for _, e := range r.Configs {
			inForce[e.Name] = text(e.Value)
			if !e.IsDefault && e.Source != kmsg.ConfigSourceDefaultConfig {
				settings[e.Name] = text(e.Value)
			}
		}
	}
	return settings, inForce, nil
}

// BrokerIDs lists the ids of the brokers.
func (m *Metadata) BrokerIDs() []types.BrokerID {
	ids := make([]types.BrokerID, len(m.Brokers))
	for i, b := range m.Brokers {
		ids[i] = b.ID
	}
	return ids
}
