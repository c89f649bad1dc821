package source

import (
	"context"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

// TopicConfigs is the configuration of one topic at the source.
type TopicConfigs struct {
	// Code is not 0 if the source refuses to say.
	Code Code
	// Set holds the configurations that are set on the topic itself; defaults of
	// the source's brokers are not in it.
	Set map[string]string
	// Inherited holds the other values in force, which come from the source's brokers.
	Inherited map[string]string
	// Default marks the inherited keys that nobody has set.
	Default map[string]bool
}

// defaultValue returns a topic's default with -1 for no retention limit. Kafka treats every negative limit
// as none, and can report log.retention.hours=-1 as -3600000.
func defaultValue(key, value string) string {
	if (key == "retention.ms" || key == "retention.bytes") && strings.HasPrefix(value, "-") {
		return "-1"
	}
	return value
}

// sourceDynamicTopic is DescribeConfigs' source of a value that is set on the topic (KIP-226).
const sourceDynamicTopic = kmsg.ConfigSourceDynamicTopicConfig

// resourceTopic is DescribeConfigs' resource type of a topic.
const resourceTopic = kmsg.ConfigResourceTypeTopic

// TopicConfigs asks for the configs in force for the named topics.
func (c *Client) TopicConfigs(ctx context.Context, topics []string) (map[string]TopicConfigs, error) {
	return c.configs(ctx, resourceTopic, sourceDynamicTopic, topics)
}

// configs describes resources of one kind. ownSource marks the values that are set on a resource itself.
func (c *Client) configs(ctx context.Context, kind kmsg.ConfigResourceType, ownSource kmsg.ConfigSource, names []string) (map[string]TopicConfigs, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		r := kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType, r.ResourceName = kind, name
		req.Resources = append(req.Resources, r)
	}
	out := make(map[string]TopicConfigs, len(names))
	err := c.anyBroker(ctx, func(cn *conn) error {
		kr, err := cn.ask(ctx, req)
		if err != nil {
			return err
		}
		resp := kr.(*kmsg.DescribeConfigsResponse)
		for _, r := range resp.Resources {
			tc := TopicConfigs{Code: Code(r.ErrorCode), Set: map[string]string{}, Inherited: make(map[string]string, len(r.Configs)), Default: make(map[string]bool, len(r.Configs))}
			for _, e := range r.Configs {
				own := e.Source == ownSource || (resp.Version < 1 && !e.IsDefault)
				switch {
				case e.Value == nil || e.IsSensitive:
				case own:
					tc.Set[e.Name] = *e.Value
				default:
					tc.Inherited[e.Name], tc.Default[e.Name] = defaultValue(e.Name, *e.Value), e.IsDefault ||
						e.Source == kmsg.ConfigSourceDefaultConfig
				}
			}
			out[r.ResourceName] = tc
		}
		return nil
	})
	return out, err
}

// DefaultRetention returns the retention.ms that a topic would inherit without a value of its own, or 0 if the source does not
// say. It needs no permission on the cluster, because a topic's synonyms show its brokers' settings.
func (c *Client) DefaultRetention(ctx context.Context, topic string) (retention types.Millis, err error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: resourceTopic, ResourceName: topic, ConfigNames: []string{"retention.ms"}},
	}
	units := map[string]types.Millis{"log.retention.ms": 1, "log.retention.minutes": 60_000, "log.retention.hours": 3_600_000}
	err = c.anyBroker(ctx, func(cn *conn) error {
		kr, err := cn.ask(ctx, req)
		if err != nil {
			return err
		}
		for _, r := range kr.(*kmsg.DescribeConfigsResponse).Resources {
			for _, e := range r.Configs {
				for _, s := range e.ConfigSynonyms { // the one that counts comes first
					if s.Value != nil && retention == 0 {
						value, _ := strconv.ParseInt(*s.Value, 10, 64) // the source has validated it
						retention = types.Millis(value) * units[s.Name]
					}
				}
			}
		}
		return nil
	})
	return retention, err
}
