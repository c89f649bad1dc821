package groupsync

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// shareBounds are the source's bounds for the configs of share and streams groups. Kafka describes a group's setting
// as it was stored, but uses the nearest value within the bounds, which may have been narrowed since.
type shareBounds map[string]string

type brokerValues interface {
	BrokerValues(ctx context.Context, broker types.BrokerID, keys []string) (map[string]string, error)
}

func boundKeys(groupKey string) (low, high string) {
	kind, name, _ := strings.Cut(groupKey, ".")
	name = strings.TrimPrefix(name, "num.")
	return "group." + kind + ".min." + name, "group." + kind + ".max." + name
}

// readShareBounds asks only if a group has a number of its own. A source that hides its settings has no bounds.
func (r *groupRound) readShareBounds(ctx context.Context, groups map[string]source.TopicConfigs) (shareBounds, error) {
	var keys []string
	for _, key := range config.MirroredGroupKeys() {
		for _, at := range groups {
			if _, err := strconv.ParseInt(at.Set[key], 10, 64); err == nil {
				low, high := boundKeys(key)
				keys = append(keys, low, high)
				break
			}
		}
	}
	client, canRead := r.link.Client.(brokerValues)
	if len(keys) == 0 || !canRead {
		return nil, nil
	}
	md, err := r.link.Client.Metadata(ctx, []string{})
	if err != nil {
		return nil, err
	}
	for _, broker := range slices.Sorted(slices.Values(md.BrokerIDs())) { // so that all nodes get the same values
		var bounds shareBounds
		bounds, err = client.BrokerValues(ctx, broker, keys)
		if !errors.Is(err, source.ErrUnreachable) && !errors.Is(err, source.ErrTimeout) {
			return bounds, nil
		}
	}
	return nil, err
}

func (b shareBounds) clamp(configs map[string]string) {
	for key, text := range configs {
		value, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			continue
		}
		lowKey, highKey := boundKeys(key)
		if low, err := strconv.ParseInt(b[lowKey], 10, 64); err == nil && value < low {
			configs[key] = b[lowKey]
		}
		if high, err := strconv.ParseInt(b[highKey], 10, 64); err == nil && value > high {
			configs[key] = b[highKey]
		}
	}
}
