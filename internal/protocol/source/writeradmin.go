package source

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// whileRetriable repeats a request for about six seconds, plus its throttle times, while the controller is busy or moving.
// A deletion is not repeated here, because its caller must first check the topic again.
func whileRetriable(ctx context.Context, send func() error) error {
	for pause := 100 * time.Millisecond; ; pause *= 2 {
		err := send()
		if !isControllerBusy(err) || pause > 4*time.Second {
			return err
		}
		if clock.Sleep(ctx, pause) != nil {
			return err
		}
	}
}

func isControllerBusy(err error) bool {
	code := CodeOf(err)
	return kerr.IsRetriable(kerr.ErrorForCode(int16(code))) && code != CodeUnknownTopicOrPartition
}

// ConfigValues holds configs by topic, or under AllBrokers. A nil value means not set.
type ConfigValues map[string]map[string]*string

// AllBrokers stands for the cluster-wide dynamic broker configs.
const AllBrokers = ""

func configResource(name string) (kmsg.ConfigResourceType, kmsg.ConfigSource, string) {
	if name == AllBrokers {
		return kmsg.ConfigResourceTypeBroker, kmsg.ConfigSourceDynamicDefaultBrokerConfig, "broker configs"
	}
	return kmsg.ConfigResourceTypeTopic, kmsg.ConfigSourceDynamicTopicConfig, "configs of " + name
}

// AlterConfigs sets and removes configs, or only validates that. Other keys keep their values.
// Concurrent validations of single topics share requests.
func (w Writer) AlterConfigs(ctx context.Context, values ConfigValues, validateOnly bool) error {
	return whileRetriable(ctx, func() error { return w.alterConfigs(ctx, values, validateOnly, configResource) })
}

func (w Writer) alterConfigs(ctx context.Context, values ConfigValues, validateOnly bool, resource func(name string) (kmsg.ConfigResourceType, kmsg.ConfigSource, string)) error {
	if len(values) == 0 {
		return nil
	}
	var list []alteration
	for name, configs := range values {
		kind, _, what := resource(name)
		r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
		for key, value := range configs {
			c := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: kmsg.IncrementalAlterConfigOpSet, Value: value}
			if value == nil {
				c.Op = kmsg.IncrementalAlterConfigOpDelete
			}
			r.Configs = append(r.Configs, c)
		}
		list = append(list, alteration{what: what, resource: r})
	}
	if validateOnly && len(list) == 1 {
		return w.alterations.call(list[0].resource.ResourceName, list[0], func(all []alteration) []error {
			return w.validateAlterations(ctx, all)
		})
	}
	results, err := w.sendAlterations(ctx, list, validateOnly)
	for _, a := range list {
		if rejection := results[a.resource.ResourceName]; rejection != nil {
			err = errors.Join(err, rejection)
		}
	}
	return err
}

// alteration changes the configs of one resource, which what names in errors.
type alteration struct {
	what     string
	resource kmsg.IncrementalAlterConfigsRequestResource
}

// sendAlterations returns the results that Kafka has given, by the resources' names.
func (w Writer) sendAlterations(ctx context.Context, list []alteration, validateOnly bool) (map[string]error, error) {
	req := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: validateOnly}
	what := map[string]string{}
	for _, a := range list {
		req.Resources = append(req.Resources, a.resource)
		what[a.resource.ResourceName] = a.what
	}
	resp, err := sendWrite[*kmsg.IncrementalAlterConfigsResponse](ctx, w, types.NoBroker, req)
	if err != nil {
		return nil, err
	}
	results := map[string]error{}
	for _, r := range resp.Resources {
		results[r.ResourceName] = Rejection("alter "+what[r.ResourceName], Code(r.ErrorCode), r.ErrorMessage)
	}
	return results, nil
}

// validateAlterations returns the result that each alteration would get in a request of its own.
func (w Writer) validateAlterations(ctx context.Context, list []alteration) []error {
	results, err := w.sendAlterations(ctx, list, true)
	each := make([]error, len(list))
	for i, a := range list {
		result, found := results[a.resource.ResourceName]
		switch {
		case err != nil:
			result = err
		case len(list) > 1 && (!found || mayConcernOthers(result)):
			result = w.validateAlterations(ctx, list[i:i+1])[0]
		}
		each[i] = result
	}
	return each
}

// mayConcernOthers recognizes the error that every part of a request gets if Kafka's policy throws an unexpected
// exception for one of them.
func mayConcernOthers(err error) bool { return CodeOf(err) == errcode.UnknownServerError }

// ConfigsAt returns what one broker has for the keys in asked.
func (w Writer) ConfigsAt(ctx context.Context, broker types.BrokerID, asked ConfigValues) (ConfigValues, error) {
	req := &kmsg.DescribeConfigsRequest{}
	for name, configs := range asked {
		kind, _, _ := configResource(name)
		r := kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name, ConfigNames: slices.Collect(maps.Keys(configs))}
		req.Resources = append(req.Resources, r)
	}
	resp, err := sendWrite[*kmsg.DescribeConfigsResponse](ctx, w, broker, req)
	if err != nil {
		return nil, err
	}
	out := ConfigValues{}
	for _, r := range resp.Resources {
		_, own, what := configResource(r.ResourceName)
		if r.ErrorCode != 0 {
			return nil, Rejection("describe "+what, Code(r.ErrorCode), r.ErrorMessage)
		}
		out[r.ResourceName] = map[string]*string{}
		for _, c := range r.Configs {
			if c.Source == own {
				out[r.ResourceName][c.Name] = new(text(c.Value))
			}
		}
	}
	return out, nil
}
