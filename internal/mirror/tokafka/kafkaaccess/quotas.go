package kafkaaccess

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"tidemark/internal/broker/clients/quota"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/protocol/source"
)

// Quotas lists Kafka's quotas of the kinds that Tidemark has too.
func Quotas(ctx context.Context, kafka source.Writer) (map[meta.QuotaKey]string, error) {
	listed, err := kafka.Quotas(ctx)
	values := map[meta.QuotaKey]string{}
	for _, q := range listed {
		var e meta.Entity
		var unsupported error
		for _, part := range q.Entity {
			unsupported = errors.Join(unsupported, quota.Select(&e, part.Type, part.Name))
		}
		for _, v := range q.Values {
			if text, invalid := quota.Format(v.Key, v.Value); unsupported == nil && invalid == nil {
				values[meta.QuotaKey{User: e.User, Client: e.Client, Key: v.Key}] = text
			}
		}
	}
	return values, err
}

// CheckQuotas asks whether Kafka would accept sorted changes.
func CheckQuotas(ctx context.Context, kafka source.Writer, changes []meta.QuotaChange) error {
	return alterQuotas(ctx, kafka, changes, true)
}

// SetQuotas makes sorted changes.
func SetQuotas(ctx context.Context, kafka source.Writer, changes []meta.QuotaChange) error {
	return alterQuotas(ctx, kafka, changes, false)
}

// RevertQuotas takes sorted changes back, apart from quotas that somebody has given a third value
// since. Like RevertACLs, it also covers changes that no broker shows yet.
func RevertQuotas(ctx context.Context, kafka source.Writer, changes []meta.QuotaChange) error {
	if len(changes) == 0 {
		return nil
	}
	present, err := Quotas(ctx, kafka)
	if err != nil {
		return err
	}
	var back []meta.QuotaChange
	applied := false
	for _, c := range changes {
		if now := present[c.QuotaKey]; now == c.After || now == c.Before {
			back, applied = append(back, meta.QuotaChange{QuotaKey: c.QuotaKey, After: c.Before}), applied || now == c.After
		}
	}
	if err := SetQuotas(ctx, kafka, back); applied || !kafkaadmin.IsRefusal(err) {
		return err
	}
	return nil
}

// alterQuotas removes a quota whose new value is empty. Kafka takes each entity once per request.
func alterQuotas(ctx context.Context, kafka source.Writer, changes []meta.QuotaChange, validateOnly bool) error {
	var entries []source.QuotaAlteration
	for i, c := range changes {
		if i == 0 || changes[i-1].User != c.User || changes[i-1].Client != c.Client {
			entries = append(entries, source.QuotaAlteration{Entity: slices.Concat(entityPart(quota.User, c.User), entityPart(quota.ClientID, c.Client))})
		}
		op := source.QuotaOp{Key: c.Key, Remove: c.After == ""}
		if !op.Remove {
			value, err := strconv.ParseFloat(c.After, 64)
			if err != nil {
				return fmt.Errorf("%s: %w", c.QuotaKey, err)
			}
			op.Value = value
		}
		entry := &entries[len(entries)-1]
		entry.Ops = append(entry.Ops, op)
	}
	for chunk := range slices.Chunk(entries, kafkaadmin.TopicsPerRequest) {
		if err := kafka.AlterQuotas(ctx, chunk, validateOnly); err != nil {
			return err
		}
	}
	return nil
}

func entityPart(kind string, s meta.Selector) []source.QuotaEntityPart {
	if name, named := s.Name(); named {
		return []source.QuotaEntityPart{{Type: kind, Name: &name}}
	}
	if s == meta.DefaultEntity {
		return []source.QuotaEntityPart{{Type: kind}}
	}
	return nil
}
