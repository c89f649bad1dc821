// Package sizefence stops the writers of Apache Kafka's topics with two topic settings, which needs no authorizer and
// also stops super users. Kafka's leaders then reject every client's batch as too large. Transaction markers still fit,
// and neither followers nor the cleaner are bound by the limit.
package sizefence

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/protocol/source"
)

// Settings names the fence's values in messages.
const Settings = writeback.MaxBytes + "=" + writeback.FrozenBytes + " and " +
	writeback.Compression + "=" + writeback.FrozenCompression

// ApplyPause covers the moment between a broker reporting a setting and its logs obeying it.
const ApplyPause = 500 * time.Millisecond

// brokerTimeout bounds the wait for a broker that Kafka lists, but that this node may not reach.
const brokerTimeout = 5 * time.Second

var fenceValues = map[string]string{
	writeback.MaxBytes: writeback.FrozenBytes, writeback.Compression: writeback.FrozenCompression,
}

// Keys returns the names of the fence's settings.
func Keys() []string { return slices.Sorted(maps.Keys(fenceValues)) }

// HasLimit reports whether a topic has the size limit of a fence, whoever has set it.
func HasLimit(at source.TopicConfigs) bool {
	return at.Set[writeback.MaxBytes] == writeback.FrozenBytes
}

// IsIntact reports whether a topic has both settings.
func IsIntact(at source.TopicConfigs) bool {
	return HasLimit(at) && at.Set[writeback.Compression] == writeback.FrozenCompression
}

// Plan reads what the fence would replace, and checks that Kafka accepts both it and its removal. It changes nothing.
// The result includes the topics of the fence that is in place, and leaves out those that Kafka does not have. lastReturn
// may be nil.
func Plan(
	ctx context.Context, admin source.Writer, topics []string, inPlace []meta.LimitedTopic, lastReturn *meta.Return,
) ([]meta.LimitedTopic, error) {
	present, err := describe(ctx, admin, slices.Compact(slices.Sorted(slices.Values(append(namesOf(inPlace), topics...)))))
	if err != nil {
		return nil, err
	}
	stored := map[string]meta.LimitedTopic{}
	for _, t := range inPlace {
		stored[t.Name] = t
	}
	var planned []meta.LimitedTopic
	var foreign []string
	earlier := source.ConfigValues{}
	for _, name := range slices.Sorted(maps.Keys(present)) {
		t, isStored := stored[name]
		if isStored {
			revealEarlier(present, t, lastReturn)
		} else if HasLimit(present[name]) {
			foreign = append(foreign, name)
		}
		t = meta.LimitedTopic{Name: name, Own: replaced(present[name].Set), Inherited: replaced(present[name].Inherited)}
		planned, earlier[name] = append(planned, t), valuesOf(t.Own)
	}
	if len(foreign) > 0 {
		return nil, fmt.Errorf("somebody else has fenced %s, so another standby may be the primary; "+
			"remove that fence first", phrase.Names(foreign))
	}
	if err := Validate(ctx, admin, namesOf(planned)); err != nil {
		return nil, err
	}
	return planned, kafkaadmin.Validate(ctx, admin, earlier)
}

// revealEarlier is Hide for one topic, and also replaces the temporary values that an aborted return has left. Any other
// value is the topic's own, because somebody has removed the fence by hand.
func revealEarlier(present map[string]source.TopicConfigs, fenced meta.LimitedTopic, lastReturn *meta.Return) {
	at := present[fenced.Name]
	if returned := lastReturn.Topic(fenced.Name); returned != nil && lastReturn.Phase == meta.ReturnAborted {
		for _, s := range returned.Settings {
			if fenceValues[s.Key] != "" && s.During != "" && s.During != s.Before && at.Set[s.Key] == s.During {
				at.Set[s.Key] = fenceValues[s.Key]
			}
		}
	}
	Hide(present, []meta.LimitedTopic{fenced})
}

// CheckBrokers fails if a broker could not confirm that it has applied a fence.
func CheckBrokers(ctx context.Context, admin source.Writer, planned []meta.LimitedTopic) error {
	earlier := source.ConfigValues{}
	for _, t := range planned {
		earlier[t.Name] = valuesOf(t.Own)
	}
	_, silent, err := findBrokers(ctx, admin, earlier)
	return cmp.Or(err, silent)
}

// findBrokers returns the brokers that show this node the settings of one of the topics, and why others do not.
func findBrokers(
	ctx context.Context, admin source.Writer, topics source.ConfigValues,
) (responding []source.Broker, silent, err error) {
	if len(topics) == 0 {
		return nil, nil, nil
	}
	md, err := admin.Metadata(ctx, []string{})
	if err != nil {
		return nil, nil, err
	}
	name := slices.Min(slices.Collect(maps.Keys(topics)))
	asking, cancel := clock.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	failures := make([]error, len(md.Brokers))
	err = source.Overlap(ctx, len(md.Brokers), len(md.Brokers), func(i int) error {
		_, failures[i] = admin.ConfigsAt(asking, md.Brokers[i].ID, source.ConfigValues{name: topics[name]})
		return nil
	})
	for i, b := range md.Brokers {
		if failures[i] == nil {
			responding = append(responding, b)
		} else {
			silent = fmt.Errorf("broker %d could not confirm the change: %w", b.ID, failures[i])
		}
	}
	return responding, silent, err
}

// EarlierValues says how to remove a fence by hand. It names every topic, because nothing else shows their values.
func EarlierValues(fenced []meta.LimitedTopic) string {
	byValues := map[string][]string{}
	for _, t := range fenced {
		var values []string
		for _, key := range slices.Sorted(maps.Keys(t.Own)) {
			values = append(values, key+"="+t.Own[key])
		}
		if text := strings.Join(values, ","); text != "" {
			byValues[text] = append(byValues[text], t.Name)
		}
	}
	text := "To remove the fence by hand, delete " + strings.Join(Keys(), " and ") + " from the topics with kafka-configs.sh."
	for _, values := range slices.Sorted(maps.Keys(byValues)) {
		text += " Then set " + values + " on " + strings.Join(byValues[values], ", ") + "."
	}
	return text
}

// Validate asks whether Kafka would accept the fence on topics.
func Validate(ctx context.Context, admin source.Writer, topics []string) error {
	values := source.ConfigValues{}
	for _, name := range topics {
		values[name] = valuesOf(fenceValues)
	}
	return kafkaadmin.Validate(ctx, admin, values)
}

// replaced returns those of a topic's values that the fence replaces, or nil.
func replaced(all map[string]string) map[string]string {
	values := maps.Clone(all)
	maps.DeleteFunc(values, func(key, _ string) bool { return fenceValues[key] == "" })
	if len(values) == 0 {
		return nil
	}
	return values
}

// valuesOf returns a change of both settings, which removes the one that own lacks.
func valuesOf(own map[string]string) map[string]*string {
	values := map[string]*string{}
	for key := range fenceValues {
		values[key] = nil
		if value, isSet := own[key]; isSet {
			values[key] = &value
		}
	}
	return values
}

func namesOf(topics []meta.LimitedTopic) []string {
	return (&meta.SourceFence{Limited: topics}).LimitedNames()
}

// describe leaves out the topics that Kafka does not have.
func describe(ctx context.Context, admin source.Writer, names []string) (map[string]source.TopicConfigs, error) {
	present, err := kafkaadmin.Describe(ctx, admin, names)
	maps.DeleteFunc(present, func(_ string, at source.TopicConfigs) bool {
		return at.Code == source.CodeUnknownTopicOrPartition
	})
	for _, name := range names {
		err = cmp.Or(err, source.Rejection("describe configs of "+name, present[name].Code, nil))
	}
	return present, err
}

// Hide replaces the fence's values in Kafka's settings with the earlier ones.
func Hide(present map[string]source.TopicConfigs, fenced []meta.LimitedTopic) {
	for _, t := range fenced {
		at := present[t.Name]
		for key, value := range fenceValues {
			if at.Set[key] != value {
				continue
			}
			delete(at.Set, key)
			if earlier, wasOwn := t.Own[key]; wasOwn {
				at.Set[key] = earlier
			} else if earlier, isKnown := t.Inherited[key]; isKnown && at.Inherited != nil {
				at.Inherited[key] = earlier
			}
		}
	}
}

// Apply sets a recorded fence, and waits until every running broker reports it.
func Apply(ctx context.Context, admin source.Writer, fenced []meta.LimitedTopic) error {
	present, err := describe(ctx, admin, namesOf(fenced))
	if err != nil {
		return err
	}
	values := source.ConfigValues{}
	for name := range present {
		values[name] = valuesOf(fenceValues)
	}
	if len(values) == 0 {
		return nil
	}
	md, err := admin.Metadata(ctx, []string{})
	if err != nil {
		return err
	}
	return configure(ctx, admin, md.Brokers, values)
}

// Remove restores the earlier values, and waits until the brokers that respond report them. It leaves alone the
// settings that somebody has changed since, and those in others.
func Remove(ctx context.Context, admin source.Writer, fenced []meta.LimitedTopic, others source.ConfigValues) error {
	present, err := describe(ctx, admin, namesOf(fenced))
	if err != nil {
		return err
	}
	values := source.ConfigValues{}
	for _, t := range fenced {
		at, exists := present[t.Name]
		if !exists {
			continue
		}
		values[t.Name] = valuesOf(t.Own)
		maps.DeleteFunc(values[t.Name], func(key string, earlier *string) bool {
			_, isTaken := others[t.Name][key]
			value, isSet := at.Set[key]
			// The earlier value is written again, because the broker that has responded may not know the fence yet.
			isEarlier := isSet == (earlier != nil) && (!isSet || value == *earlier)
			return isTaken || value != fenceValues[key] && !isEarlier
		})
	}
	brokers, _, err := findBrokers(ctx, admin, values) // the others get the change from Kafka's controller
	if err != nil {
		return err
	}
	return configure(ctx, admin, brokers, values)
}

func configure(ctx context.Context, admin source.Writer, brokers []source.Broker, values source.ConfigValues) error {
	if err := kafkaadmin.Configure(ctx, admin, brokers, values); err != nil {
		return fmt.Errorf("cannot change the topics' settings: %w", err)
	}
	return nil
}

// AwaitEffect waits until the logs obey a change that all brokers have reported.
func AwaitEffect(ctx context.Context) error { return clock.Sleep(ctx, ApplyPause) }
