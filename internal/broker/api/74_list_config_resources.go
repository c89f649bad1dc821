package api

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/protocol/wire"
)

// configClientMetrics is the resource type of client telemetry subscriptions, of which there are none.
const configClientMetrics ConfigResourceKind = 16

// ListConfigResources (key 74): the resources that have configs (KIP-1142).
//
// Behaviour
//   - No types means all. A group is listed once it has a config of its own.
//
// Versions
//   - 0: client metrics only. 1: any type.
func (c *Call) listConfigResources(in *kmsg.ListConfigResourcesRequest) (kmsg.Response, error) {
	out := kmsg.NewPtrListConfigResourcesResponse()
	kinds := slices.Compact(slices.Sorted(slices.Values(in.ResourceTypes)))
	if len(kinds) == 0 && in.Version > 0 {
		kinds = []int8{int8(ConfigTopic), int8(ConfigBroker), int8(ConfigLogger), int8(ConfigGroup)}
	}
	for _, kind := range kinds {
		add := func(name string) {
			out.ConfigResources = append(out.ConfigResources, kmsg.ListConfigResourcesResponseConfigResource{Name: name, Type: kind})
		}
		switch ConfigResourceKind(kind) {
		case ConfigTopic:
			for t := range c.Image.TopicsByName() {
				add(t.Record.Name)
			}
		case ConfigBroker, ConfigLogger:
			for b := range c.Image.Brokers() {
				add(strconv.Itoa(int(b.ID)))
			}
		case ConfigGroup:
			for e := range c.Image.EntityConfigs() {
				if e.ID.Group != "" {
					add(e.ID.Group)
				}
			}
		case configClientMetrics:
		default:
			out.ErrorCode, out.ConfigResources = int16(wire.ErrUnsupportedVersion), nil
			return out, nil
		}
	}
	return out, nil
}
