//go:build kafka

package production

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/fixture/relay"
)

// emulate responds to a request as the platform would.
func (s *Site) emulate(request kmsg.Request, send relay.Exchange) (kmsg.Response, error) {
	switch in := request.(type) {
	case *kmsg.CreateTopicsRequest:
		return s.createTopics(in, send)
	case *kmsg.IncrementalAlterConfigsRequest:
		return s.alterConfigs(in, send)
	}
	response, err := send(request)
	switch out := response.(type) {
	case *kmsg.ApiVersionsResponse:
		for i, api := range out.ApiKeys {
			if highest, limited := s.Platform.MaxVersions[kmsg.Key(api.ApiKey)]; limited {
				out.ApiKeys[i].MaxVersion = highest
			}
		}
		out.ApiKeys = slices.DeleteFunc(out.ApiKeys, func(api kmsg.ApiVersionsResponseApiKey) bool {
			return api.MaxVersion < api.MinVersion
		})
	case *kmsg.MetadataResponse:
		if s.Platform.HidesInternalTopics {
			hideInternalTopics(request.(*kmsg.MetadataRequest), out)
		}
	}
	return response, err
}

func hideInternalTopics(in *kmsg.MetadataRequest, out *kmsg.MetadataResponse) {
	if in.Topics == nil {
		out.Topics = slices.DeleteFunc(out.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.IsInternal })
	}
	for i, t := range out.Topics {
		if t.IsInternal {
			out.Topics[i] = kmsg.MetadataResponseTopic{Topic: t.Topic, ErrorCode: kerr.UnknownTopicOrPartition.Code}
		}
	}
}

func (s *Site) createTopics(in *kmsg.CreateTopicsRequest, send relay.Exchange) (kmsg.Response, error) {
	var allowed []kmsg.CreateTopicsRequestTopic
	var rejected []kmsg.CreateTopicsResponseTopic
	for _, t := range in.Topics {
		var violation error
		if t.ReplicationFactor > 0 && s.Platform.ForcesReplicas {
			t.ReplicationFactor = int16(s.brokers())
		}
		if t.ReplicationFactor > 0 && s.Platform.RequiresReplicas && int(t.ReplicationFactor) != s.brokers() {
			violation = fmt.Errorf("the replication factor must be %d", s.brokers())
		}
		for _, c := range t.Configs {
			violation = cmp.Or(violation, s.Platform.checkSetting(c.Name, c.Value))
		}
		if violation == nil {
			allowed = append(allowed, t)
			continue
		}
		rejected = append(rejected, kmsg.CreateTopicsResponseTopic{
			Topic: t.Topic, ErrorCode: kerr.PolicyViolation.Code, ErrorMessage: new(violation.Error()),
		})
	}
	in.Topics = allowed
	response, err := send(in)
	if out, ok := response.(*kmsg.CreateTopicsResponse); ok {
		out.Topics = append(out.Topics, rejected...)
	}
	return response, err
}

func (s *Site) alterConfigs(in *kmsg.IncrementalAlterConfigsRequest, send relay.Exchange) (kmsg.Response, error) {
	var allowed []kmsg.IncrementalAlterConfigsRequestResource
	var rejected []kmsg.IncrementalAlterConfigsResponseResource
	for _, r := range in.Resources {
		violation := s.checkChange(r)
		if violation == nil {
			allowed = append(allowed, r)
			continue
		}
		rejected = append(rejected, kmsg.IncrementalAlterConfigsResponseResource{
			ResourceType: r.ResourceType, ResourceName: r.ResourceName,
			ErrorCode: kerr.PolicyViolation.Code, ErrorMessage: new(violation.Error()),
		})
	}
	in.Resources = allowed
	response, err := send(in)
	if out, ok := response.(*kmsg.IncrementalAlterConfigsResponse); ok {
		out.Resources = append(out.Resources, rejected...)
	}
	return response, err
}

func (s *Site) checkChange(r kmsg.IncrementalAlterConfigsRequestResource) error {
	for _, c := range r.Configs {
		if err := s.Platform.checkSetting(c.Name, c.Value); err != nil {
			return err
		}
		toBoth := c.Name == "cleanup.policy" && c.Value != nil && strings.Contains(*c.Value, ",")
		if !toBoth || !s.Platform.CompactsInSteps {
			continue
		}
		now, err := s.TopicSettings(r.ResourceName)
		if err == nil && !strings.Contains(now[c.Name], "compact") {
			return errors.New("cleanup.policy cannot change from delete to compact,delete")
		}
	}
	return nil
}

// checkSetting takes nil for the removal of a setting.
func (p *Platform) checkSetting(key string, value *string) error {
	if p.Editable != nil && !slices.Contains(p.Editable, key) {
		return fmt.Errorf("%s cannot be changed", key)
	}
	if value == nil {
		return nil
	}
	number, _ := strconv.ParseInt(*value, 10, 64) // only numbers have bounds
	if least, bounded := p.AtLeast[key]; bounded && number < least {
		return fmt.Errorf("%s must be at least %d", key, least)
	}
	if most, bounded := p.AtMost[key]; bounded && number > most {
		return fmt.Errorf("%s must be at most %d", key, most)
	}
	return nil
}
