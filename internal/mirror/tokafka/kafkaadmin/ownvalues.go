package kafkaadmin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/inherit"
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

// String lists the values, as in "broker 1 has 5".
func (v OwnValues) String() string {
	var list []string
	for _, broker := range slices.Sorted(maps.Keys(v)) {
		list = append(list, fmt.Sprintf("broker %d has %s", broker, v[broker]))
	}
	return strings.Join(list, "; ")
}

// ValidateRemoval asks whether Kafka would accept a Remove.
func (v OwnValues) ValidateRemoval(ctx context.Context, kafka source.Writer, key string) error {
	for _, broker := range slices.Sorted(maps.Keys(v)) {
		if err := kafka.RemoveBrokerConfig(ctx, broker, key, true); err != nil {
			return err
		}
	}
	return nil
}

// Remove removes the values, and waits until each broker has applied that.
func (v OwnValues) Remove(ctx context.Context, kafka source.Writer, key string) error {
	for _, broker := range slices.Sorted(maps.Keys(v)) {
		if err := kafka.RemoveBrokerConfig(ctx, broker, key, false); err != nil {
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

// DeletesSooner reports whether a new default could delete records that one of the brokers would keep. A broker that
// is down could have any value, so it counts as one.
func DeletesSooner(ctx context.Context, kafka source.Writer, key, value string) (bool, error) {
	cluster, err := kafka.Metadata(ctx, nil)
	if err != nil {
		return false, err
	}
	hasOffline := func(t source.Topic) bool {
		return slices.ContainsFunc(t.Partitions, func(p source.Partition) bool { return p.HasOffline })
	}
	const unknown = ""
	if inherit.DeletesSooner(key, unknown, value) && slices.ContainsFunc(cluster.Topics, hasOffline) {
		return true, nil
	}
	for _, broker := range cluster.BrokerIDs() {
		inForce, err := inherit.Read(ctx, kafka, []types.BrokerID{broker})
		if err != nil {
			return false, err
		}
		if inherit.DeletesSooner(key, inForce[key], value) {
			return true, nil
		}
	}
	return false, nil
}
