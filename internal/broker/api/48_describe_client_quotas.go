package api

import (
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/clients/quota"
	"tidemark/internal/core/meta"
	"tidemark/internal/protocol/wire"
)

// DescribeClientQuotas (key 48): the quotas of users and clients (KIP-546).
//
// Behaviour
//   - An entity matches if it matches every component and, in a strict filter, has no other part.
//   - No IP address has a quota. Other entity types are UNSUPPORTED_VERSION, as in Kafka.
//
// Versions
//   - 1: flexible.
func (c *Call) describeClientQuotas(in *kmsg.DescribeClientQuotasRequest) (kmsg.Response, error) {
	out := kmsg.NewPtrDescribeClientQuotasResponse()
	if err := checkQuotaFilter(in); err != nil {
		out.ErrorCode, out.ErrorMessage = int16(CodeOf(err)), MessageOf(err)
		return out, nil
	}
	out.Entries = []kmsg.DescribeClientQuotasResponseEntry{}
	for e := range c.Image.EntityConfigs() {
		if e.ID.Group == "" && matchesQuotaFilter(in, e.ID) {
			out.Entries = append(out.Entries, describedQuota(e.ID, e.Record.Configs))
		}
	}
	return out, nil
}

func checkQuotaFilter(in *kmsg.DescribeClientQuotasRequest) error {
	seen := map[string]bool{}
	for _, f := range in.Components {
		switch {
		case f.EntityType != quota.User && f.EntityType != quota.ClientID && f.EntityType != "ip":
			return wire.Errorf(wire.ErrUnsupportedVersion, "Unsupported quota entity type %q.", f.EntityType)
		case seen[f.EntityType]:
			return wire.Errorf(wire.ErrInvalidRequest, "Entity type %s is named more than once.", f.EntityType)
		case f.MatchType < kmsg.QuotasMatchTypeExact || f.MatchType > kmsg.QuotasMatchTypeAny:
			return wire.Errorf(wire.ErrInvalidRequest, "Unknown match type %d.", f.MatchType)
		case f.MatchType == kmsg.QuotasMatchTypeExact && f.Match == nil:
			return wire.Errorf(wire.ErrInvalidRequest, "An exact match of %s needs a name.", f.EntityType)
		}
		seen[f.EntityType] = true
	}
	if seen["ip"] && len(seen) > 1 {
		return wire.Errorf(wire.ErrInvalidRequest, "An IP address cannot be combined with a user or a client id.")
	}
	return nil
}

func matchesQuotaFilter(in *kmsg.DescribeClientQuotasRequest, unmatched meta.Entity) bool {
	for _, f := range in.Components {
		part := quota.Part(&unmatched, f.EntityType)
		switch {
		case part == nil || *part == "",
			f.MatchType == kmsg.QuotasMatchTypeExact && *part != meta.Named(*f.Match),
			f.MatchType == kmsg.QuotasMatchTypeDefault && *part != meta.DefaultEntity:
			return false
		}
		*part = ""
	}
	return !in.Strict || unmatched == meta.Entity{}
}

func describedQuota(e meta.Entity, configs map[string]string) (to kmsg.DescribeClientQuotasResponseEntry) {
	for _, kind := range []string{quota.User, quota.ClientID} {
		part := *quota.Part(&e, kind)
		if name, named := part.Name(); named {
			to.Entity = append(to.Entity, kmsg.DescribeClientQuotasResponseEntryEntity{Type: kind, Name: &name})
		} else if part != "" {
			to.Entity = append(to.Entity, kmsg.DescribeClientQuotasResponseEntryEntity{Type: kind})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		if value, err := strconv.ParseFloat(configs[key], 64); err == nil {
			to.Values = append(to.Values, kmsg.DescribeClientQuotasResponseEntryValue{Key: key, Value: value})
		}
	}
	return to
}
