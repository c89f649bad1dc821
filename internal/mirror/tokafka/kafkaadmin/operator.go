package kafkaadmin

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

const (
	// StrimziInterval is a little more than the default time between two full reconciliations of its Topic Operator.
	StrimziInterval = 130 * time.Second
	// strimziListener is the name that Strimzi gives the listener between brokers.
	strimziListener = "REPLICATION-9091"
	probePoll       = time.Second
)

// IsStrimzi reports whether a broker shows that Strimzi runs it.
func IsStrimzi(ctx context.Context, kafka source.Writer, broker types.BrokerID) (bool, error) {
	settings, err := kafka.BrokerSettings(ctx, broker)
	if source.CodeOf(err) != source.CodeNone {
		return false, nil
	}
	return HasStrimzisListener(settings), err
}

// HasStrimzisListener takes a broker's settings.
func HasStrimzisListener(settings map[string]string) bool {
	return strings.EqualFold(settings["inter.broker.listener.name"], strimziListener)
}

// Probe finds out whether somebody reverts the settings that a copy needs. An operator does not manage a rehearsal's
// topics, so the probe changes the real ones before they are deleted. It only makes them keep more records.
type Probe struct {
	kafka           source.Writer
	brokers         []source.Broker
	earlier, lifted source.ConfigValues
}

// NewProbe returns the probe of planned topics that exist at Kafka.
func NewProbe(kafka source.Writer, brokers []source.Broker, topics []meta.ReturnTopic) Probe {
	p := Probe{kafka: kafka, brokers: brokers, earlier: source.ConfigValues{}, lifted: source.ConfigValues{}}
	for _, t := range topics {
		if settings := lifting(t.Settings); len(settings) > 0 {
			p.earlier[t.Name] = writeback.Values(settings, writeback.Before)
			p.lifted[t.Name] = writeback.Values(settings, writeback.During)
		}
	}
	return p
}

// lifting returns the settings whose temporary values suspend retention or compaction.
func lifting(all []meta.ReturnSetting) (settings []meta.ReturnSetting) {
	suspendsCompaction := slices.ContainsFunc(all, writeback.SuspendsCompaction)
	for _, s := range all {
		lifts := false
		switch s.Key {
		case writeback.RetentionMs, writeback.RetentionBytes:
			lifts = s.During == "-1"
		case writeback.CompactionLag, writeback.MaxCompactionLag:
			lifts = suspendsCompaction
		}
		if lifts && s.During != s.Before {
			settings = append(settings, s)
		}
	}
	return settings
}

// Eligible returns the topics that have limits to lift, and that are still as the plan saw them.
func (p Probe) Eligible(ctx context.Context) ([]string, error) {
	outdated, err := Changed(ctx, p.kafka, p.earlier)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.lifted)), func(name string) bool { return outdated[name] != nil }), err
}

// Run lifts the limits, and returns the topics on which somebody else changes them within a time. End must follow.
// It proves nothing if Kafka rejects the values.
func (p Probe) Run(ctx context.Context, duration time.Duration) (reverted []string, err error) {
	err = alter(ctx, p.kafka, p.lifted, false)
	if IsRefusal(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return p.watch(ctx, p.lifted, duration)
}

// watch returns the topics that lack their values, once those have had the time to reach every broker.
func (p Probe) watch(ctx context.Context, values source.ConfigValues, duration time.Duration) ([]string, error) {
	for began := clock.Now(ctx); ; {
		if err := clock.Sleep(ctx, probePoll); err != nil {
			return nil, err
		}
		changed, err := Changed(ctx, p.kafka, values)
		waited := clock.Since(ctx, began)
		if err != nil || waited >= duration || len(changed) > 0 && waited >= propagationTimeout {
			return slices.Sorted(maps.Keys(changed)), err
		}
	}
}

// End puts the earlier values back where the probe's are in force, also after an interruption.
// It returns those that Kafka's policy does not allow again.
func (p Probe) End(ctx context.Context) (left []string, err error) {
	others, err := Changed(ctx, p.kafka, p.lifted)
	if err != nil {
		return nil, err
	}
	values := source.ConfigValues{}
	for name, earlier := range p.earlier {
		values[name] = maps.Clone(earlier)
		for _, key := range others[name] {
			delete(values[name], key)
		}
	}
	return ApplyAllowed(ctx, p.kafka, p.brokers, values)
}
