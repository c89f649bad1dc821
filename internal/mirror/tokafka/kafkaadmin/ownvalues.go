package kafkaadmin

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// OwnValues are the dynamic values that single brokers have for one config. They override the cluster's default.
type OwnValues map[types.BrokerID]string

// ReadOwnValues asks each of the brokers.
func ReadOwnValues(ctx context.Context, kafka source.Writer, brokers []source.Broker, key string) (OwnValues, error) {
	values := OwnValues{}
	for _, broker := range brokers {
		value, own, err := kafka.BrokerConfig(ctx, broker.ID, key)
		if err != nil {
			return nil, err
		}
		if own {
			values[broker.ID] = value
		}
	}
	return values, nil
}

// Any reports whether one of the values matches.
func (v OwnValues) Any(matches func(value string) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(v)), matches)
}

// Remove removes the values, and waits until each broker has applied that.
func (v OwnValues) Remove(ctx context.Context, kafka source.Writer, key string) error {
	for _, broker := range slices.Sorted(maps.Keys(v)) {
		if err := kafka.RemoveBrokerConfig(ctx, broker, key); err != nil {
			return err
		}
		err := Await(ctx, IsRefusal, func() error {
			_, own, err := kafka.BrokerConfig(ctx, broker, key)
			if own {
				return fmt.Errorf("broker %d of Kafka still has its own %s", broker, key)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
