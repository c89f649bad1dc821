package planning

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/protocol/source"
)

// fitter asks Kafka about one topic's settings and brokers, and changes those that its policy forbids.
type fitter struct {
	r   *reader
	t   *meta.ReturnTopic
	fit returnplan.Fit
}

func newFitter(r *reader, t *meta.ReturnTopic) *fitter {
	return &fitter{r: r, t: t, fit: returnplan.Fit{Lacking: map[string]string{}, Forbidden: map[string]string{}}}
}

// fitReturned answers for a topic of a return.
func (r *reader) fitReturned(ctx context.Context, q returnplan.FitQuestion) (fit returnplan.Fit, err error) {
	t := &meta.ReturnTopic{Name: q.Topic, Mode: q.Mode, Replicas: q.Replicas, Partitions: make([]meta.ReturnPartition, q.Partitions)}
	f, configs := newFitter(r, t), q.Configs
	if q.IsNew {
		configs, err = f.dropForbidden(ctx, configs)
	}
	t.Settings, _ = writeback.Settings(configs, q.Needs)
	if err == nil && len(t.Settings) > 0 && !r.facts.Kafka.Access[t.Name].Denied.Has(acl.AlterConfigs) {
		leastMs := leastRetention(t, configs)
		f.keepIrreversible(ctx, leastMs)
		f.dropForbiddenSegmentSettings(ctx)
		err = f.validate(ctx, leastMs, configs.Inherited, q.IsUnrehearsed)
	}
	if err == nil && t.Recreates() {
		err = f.place(ctx, t.Name)
	}
	if planned, _ := writeback.Settings(q.Configs, q.Needs); !slices.Equal(t.Settings, planned) {
		f.fit.Settings = append([]meta.ReturnSetting{}, t.Settings...)
	}
	f.fit.Rejection, err = rejectionOf(err)
	return f.fit, err
}

// validateCreation asks whether Kafka would create a topic, also if one that is to be deleted has its name now,
// or a name that collides with it.
func (r *reader) validateCreation(ctx context.Context, t source.NewTopic) (source.TopicDefaults, error) {
	if _, collides := r.namesakes.Of(t.Name); collides || r.view.Topics[t.Name] != nil {
		return r.rehearsal().Validate(ctx, r.view.Controller, t)
	}
	return r.kafka.ValidateTopic(ctx, r.view.Controller, t)
}

// validateNew asks whether Kafka would create the topic with some settings.
func (f *fitter) validateNew(ctx context.Context, values map[string]*string) error {
	fresh := kafkaadmin.NewTopic(*f.t, writeback.During)
	fresh.Configs = values
	_, err := f.r.validateCreation(ctx, fresh)
	return err
}

// validateValues asks whether Kafka would give some settings to its topic, or to a new one if it has none.
func (f *fitter) validateValues(ctx context.Context, values map[string]*string) error {
	if f.r.view.Topics[f.t.Name] == nil {
		return f.validateNew(ctx, values)
	}
	return kafkaadmin.Validate(ctx, f.r.kafka, source.ConfigValues{f.t.Name: values})
}

// validate has Kafka check the settings, and replaces the unlimited values that its policy forbids.
// leastMs is the shortest retention.ms that the copy can do with, or negative if nothing may expire.
func (f *fitter) validate(ctx context.Context, leastMs types.Millis, defaults map[string]string, unrehearsed bool) error {
	if f.r.view.Topics[f.t.Name] != nil && f.t.Recreates() && !unrehearsed {
		_, err := rejectionOf(f.fitToPolicy(ctx, leastMs, defaults, f.validateNew)) // the rehearsal reports a rejection
		if err != nil {
			return err
		}
	}
	if err := f.fitToPolicy(ctx, leastMs, defaults, f.validateValues); err != nil {
		return err
	}
	return f.validateValues(ctx, writeback.Values(f.t.Settings, writeback.After))
}

// fitToPolicy validates the settings of the copy. If Kafka forbids them, it lifts one limit after the other as far as it may.
func (f *fitter) fitToPolicy(
	ctx context.Context, leastMs types.Millis, defaults map[string]string,
	validate func(context.Context, map[string]*string) error,
) error {
	t := f.t
	values, own := writeback.Values(t.Settings, writeback.During), writeback.OwnValues(t)
	rejection := validate(ctx, values)
	if !kafkaadmin.IsForbidden(rejection) {
		return rejection
	}
	lifted := slices.DeleteFunc(slices.Clone(t.Settings), func(s meta.ReturnSetting) bool {
		return len(writeback.Substitutes(s, leastMs)) == 0 || writeback.IsApplied(own[s.Key], &s.During)
	})
	for _, s := range lifted {
		values[s.Key] = own[s.Key]
	}
	switch err := validate(ctx, values); {
	case kafkaadmin.IsRefusal(err):
		return rejection
	case err != nil:
		return err
	}
	for _, s := range lifted { // by key, which puts the maximum compaction lag before the minimum
		var err error
		for _, value := range append([]string{s.During}, writeback.Substitutes(s, leastMs)...) {
			values[s.Key] = &value
			err = validate(ctx, values)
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
			f.fit.Forbidden[s.Key] = cmp.Or(f.fit.Forbidden[s.Key], s.During)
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
func (f *fitter) keepIrreversible(ctx context.Context, leastMs types.Millis) {
	forbids := func(key string, ms int64) bool {
		values := source.ConfigValues{f.t.Name: {key: new(strconv.FormatInt(ms, 10))}}
		return kafkaadmin.IsForbidden(f.r.kafka.AlterConfigs(ctx, values, true))
	}
	f.t.Settings = slices.DeleteFunc(f.t.Settings, func(s meta.ReturnSetting) bool {
		if f.t.Recreates() || s.Before == "" || s.Before != s.After {
			return false
		}
		var ms int64
		switch s.Key {
		case writeback.RetentionMs:
			ms = int64(leastMs)
		case writeback.SegmentMs:
			ms, _ = strconv.ParseInt(s.Before, 10, 64)
		}
		irreversible := ms > 0 && forbids(s.Key, ms-1) && forbids(s.Key, ms+1)
		if irreversible {
			f.fit.Irreversible = append(f.fit.Irreversible, s.Key)
		}
		return irreversible
	})
}

// dropForbiddenSegmentSettings lets a rebuild do without the segment settings that Kafka's topic has, but that its
// policy would not allow again. Kafka Streams sets one on each repartition topic.
func (f *fitter) dropForbiddenSegmentSettings(ctx context.Context) {
	if f.t.Mode != meta.ModeRebuild {
		return
	}
	var kept []meta.ReturnSetting
	for _, s := range f.t.Settings {
		optional := strings.HasPrefix(s.Key, "segment.") && s.After != "" && s.Before == s.After &&
			(s.Key == writeback.SegmentMs || s.During == s.After)
		if optional && kafkaadmin.IsForbidden(f.validateNew(ctx, map[string]*string{s.Key: &s.After})) && f.validateNew(ctx, nil) == nil {
			f.fit.Lacking[s.Key] = s.After
			if s.During != s.After {
				kept = append(kept, meta.ReturnSetting{Key: s.Key, Before: s.Before, During: s.During})
			}
			continue
		}
		kept = append(kept, s)
	}
	f.t.Settings = kept
}

// unlessRefusal drops an error that the validation of the whole plan will get again.
func unlessRefusal(err error) error {
	if kafkaadmin.IsRefusal(err) {
		return nil
	}
	return err
}

// dropForbidden leaves out the settings that Kafka does not allow, unless they decide which records a topic takes or keeps.
func (f *fitter) dropForbidden(ctx context.Context, c writeback.Configs) (writeback.Configs, error) {
	settings, _ := writeback.Settings(c, writeback.Needs{})
	all, allowed := map[string]*string{}, map[string]*string{}
	var optional []string
	for _, s := range settings {
		if s.After == s.Before || s.After == "" {
			continue
		}
		all[s.Key] = &s.After
		if slices.Contains(lifetimeKeys, s.Key) || s.Key == writeback.TimestampType || s.Key == writeback.MaxBytes {
			allowed[s.Key] = &s.After
		} else {
			optional = append(optional, s.Key)
		}
	}
	if len(optional) == 0 {
		return c, nil
	}
	if err := f.validateValues(ctx, all); !kafkaadmin.IsForbidden(err) {
		return c, unlessRefusal(err)
	}
	if err := f.validateValues(ctx, allowed); err != nil {
		return c, unlessRefusal(err)
	}
	c.Wanted, c.Pinned = maps.Clone(c.Wanted), slices.Clone(c.Pinned)
	for _, key := range optional {
		allowed[key] = all[key]
		switch err := f.validateValues(ctx, allowed); {
		case kafkaadmin.IsForbidden(err):
			delete(allowed, key)
			delete(c.Wanted, key)
			c.Pinned = slices.DeleteFunc(c.Pinned, func(pinned string) bool { return pinned == key })
			f.fit.Lacking[key] = *all[key]
		case err != nil:
			return c, err
		}
	}
	return c, nil
}

// placement returns the brokers that a topic's partitions have now, for the topic that replaces it. Added partitions
// repeat them. It returns nil if Kafka is to choose.
func (r *reader) placement(name string, partitions int, replicas int16) (brokers [][]types.BrokerID) {
	present := r.facts.Kafka.Access[name].Placement
	if len(present) == 0 || len(r.view.Brokers) == 1 {
		return nil
	}
	for n := range partitions {
		brokers = append(brokers, present[int32(n%len(present))])
		if len(brokers[n]) != int(replicas) {
			return nil
		}
	}
	return brokers
}

// place puts a created topic on the brokers of the topic like, if Kafka has that and allows it.
func (f *fitter) place(ctx context.Context, like string) (err error) {
	fresh := kafkaadmin.NewTopic(*f.t, writeback.During)
	fresh.Placement = f.r.placement(like, len(f.t.Partitions), f.t.Replicas)
	if fresh.Placement != nil {
		_, err = f.r.validateCreation(ctx, fresh)
	}
	rejection, err := rejectionOf(err)
	if rejection == nil || rejection.Is(errcode.TopicAuthorizationFailed) { // that concerns the rehearsal's name
		f.fit.Placement = fresh.Placement
	}
	f.fit.IsUnplaced = f.fit.Placement == nil
	return err
}
