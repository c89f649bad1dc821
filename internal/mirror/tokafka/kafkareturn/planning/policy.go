package planning

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/protocol/source"
)

// validateSettings has Kafka check a topic's settings, and replaces the unlimited values that its policy forbids.
// leastMs is the shortest retention.ms that the copy can do with, or negative if nothing may expire.
func (p *planner) validateSettings(
	ctx context.Context, t *meta.ReturnTopic, leastMs types.Millis, defaults map[string]string,
) error {
	exists := p.view.Topics[t.Name] != nil
	create := func(values map[string]*string) error {
		fresh := kafkaadmin.NewTopic(*t, writeback.During)
		fresh.Configs = values
		_, err := p.validateCreation(ctx, fresh)
		return err
	}
	validate := create
	if exists {
		validate = func(values map[string]*string) error {
			return kafkaadmin.Validate(ctx, p.kafka, source.ConfigValues{t.Name: values})
		}
	}
	if exists && t.Recreates() && !outcome.Accepted(p.ret.Accepted).Has(outcome.Unrehearsed, t.Name) {
		if err := p.fitToPolicy(t, leastMs, defaults, create); source.CodeOf(err) == source.CodeNone && err != nil {
			return err // planRehearsal reports a rejection
		}
	}
	if err := p.fitToPolicy(t, leastMs, defaults, validate); err != nil {
		return err
	}
	return validate(writeback.Values(t.Settings, writeback.After))
}

// fitToPolicy validates the settings of the copy. If Kafka forbids them, it lifts one limit after the other as far as it may.
func (p *planner) fitToPolicy(
	t *meta.ReturnTopic, leastMs types.Millis, defaults map[string]string, validate func(map[string]*string) error,
) error {
	values, own := writeback.Values(t.Settings, writeback.During), writeback.OwnValues(t)
	rejection := validate(values)
	if !kafkaadmin.IsForbidden(rejection) {
		return rejection
	}
	lifted := slices.DeleteFunc(slices.Clone(t.Settings), func(s meta.ReturnSetting) bool {
		return len(writeback.Substitutes(s, leastMs)) == 0 || writeback.IsApplied(own[s.Key], &s.During)
	})
	for _, s := range lifted {
		values[s.Key] = own[s.Key]
	}
	if validate(values) != nil {
		return rejection
	}
	for _, s := range lifted { // by key, which puts the maximum compaction lag before the minimum
		var err error
		for _, value := range append([]string{s.During}, writeback.Substitutes(s, leastMs)...) {
			values[s.Key] = &value
			err = validate(values)
			if !kafkaadmin.IsForbidden(err) {
				break
			}
		}
		if kafkaadmin.IsForbidden(err) && writeback.MayStayInherited(s, defaults) {
			values[s.Key] = nil
			writeback.Substitute(t, s.Key, "")
			continue
		}
		if err != nil {
			return err
		}
		if value := *values[s.Key]; value != s.During {
			writeback.Substitute(t, s.Key, value)
			p.notes.AddFor(detail("substitute", "Kafka forbids %s=%s, so the temporary value is %s for", s.Key,
				s.During, value), t.Name)
		}
	}
	return nil
}

// leastRetention returns the shortest retention.ms under which a return loses nothing that it would otherwise keep, or -1.
func leastRetention(t *meta.ReturnTopic, c writeback.Configs) types.Millis {
	final, present := c.Retention().Ms, writeback.Configs{Set: c.Set, Inherited: c.Inherited}.Retention().Ms
	if t.Recreates() {
		present = final
	}
	if final < 0 || present < 0 {
		return -1
	}
	return max(final, present)
}

// keepIrreversible leaves a retention.ms or a segment.ms alone if it predates a policy that would not allow it again.
// Kafka shows its policy only the values that change, so the two neighbouring values stand in for it.
func (p *planner) keepIrreversible(ctx context.Context, t *meta.ReturnTopic, leastMs types.Millis) {
	forbids := func(key string, ms int64) bool {
		values := source.ConfigValues{t.Name: {key: new(strconv.FormatInt(ms, 10))}}
		return kafkaadmin.IsForbidden(p.kafka.AlterConfigs(ctx, values, true))
	}
	t.Settings = slices.DeleteFunc(t.Settings, func(s meta.ReturnSetting) bool {
		if t.Recreates() || s.Before == "" || s.Before != s.After {
			return false
		}
		var ms int64
		var code string
		switch s.Key {
		case writeback.RetentionMs:
			ms, code = int64(leastMs), "retention-stays"
		case writeback.SegmentMs:
			ms, _ = strconv.ParseInt(s.Before, 10, 64)
			code = "segment-age-stays"
		}
		irreversible := ms > 0 && forbids(s.Key, ms-1) && forbids(s.Key, ms+1)
		if irreversible {
			p.notes.AddFor(warning(code, "Kafka's policy would not allow their %s again, "+
				"so it stays in force during the copy of", s.Key), t.Name)
		}
		return irreversible
	})
}

// dropForbiddenSegmentSettings lets a rebuild do without the segment settings that Kafka's topic has, but that its
// policy would not allow again. Kafka Streams sets one on each repartition topic.
func (p *planner) dropForbiddenSegmentSettings(ctx context.Context, t *meta.ReturnTopic) {
	if t.Mode != meta.ModeRebuild {
		return
	}
	validate := func(values map[string]*string) error {
		fresh := kafkaadmin.NewTopic(*t, writeback.After)
		fresh.Configs = values
		_, err := p.validateCreation(ctx, fresh)
		return err
	}
	var kept []meta.ReturnSetting
	for _, s := range t.Settings {
		optional := strings.HasPrefix(s.Key, "segment.") && s.After != "" && s.Before == s.After &&
			(s.Key == writeback.SegmentMs || s.During == s.After)
		if optional && kafkaadmin.IsForbidden(validate(map[string]*string{s.Key: &s.After})) && validate(nil) == nil {
			p.notes.AddFor(warning("setting-lost", "%s", lacksSetting(s.Key, s.After)), t.Name)
			if s.During != s.After {
				kept = append(kept, meta.ReturnSetting{Key: s.Key, Before: s.Before, During: s.During})
			}
			continue
		}
		kept = append(kept, s)
	}
	t.Settings = kept
}
