package inherit

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/base/clock"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

const (
	cleanupPolicy = "log.cleanup.policy"
	// brokersAtOnce lets a large and distant source be read in one round trip.
	brokersAtOnce = 128
)

// deletingKeys decide when a broker deletes something.
var deletingKeys = slices.Concat(lifetimeLimits, []string{cleanupPolicy})

// Brokers reads the settings of a source's brokers.
type Brokers interface {
	Describer
	BrokerValues(ctx context.Context, broker types.BrokerID, keys []string) (map[string]string, error)
}

// Reading is what the brokers of a source have in force.
type Reading struct {
	// Values are those of the broker with the lowest id, except that a setting which deletes has the value that keeps most.
	Values Values
	// disputed has the brokers by their value, for each setting that deletes and that they disagree about.
	disputed map[string]map[string][]types.BrokerID
	// partial is set if a broker was not read, which may be the one that keeps most.
	partial bool
}

// ReadAll is Read, and asks the other brokers for the settings that delete. While one does not respond, or the
// caller knows of one that is down, those settings keep at least as much as they did before.
// It also asks a separate controller for the defaults of new topics.
func ReadAll(ctx context.Context, client Brokers, brokers []types.BrokerID, oneIsDown bool, before Values) (Reading, error) {
	first, err := describeFirst(ctx, client, brokers)
	if err != nil {
		return Reading{Values: before, partial: true}, err
	}
	values := ValuesOf(first)
	brokers = slices.Sorted(slices.Values(brokers))
	each := make([]Values, len(brokers))
	each[0] = values
	keys := slices.Concat(deletingKeys, []string{"log.retention.minutes", "log.retention.hours"})
	_ = clock.Each(ctx, len(brokers)-1, brokersAtOnce, func(i int) { // a broker that is not asked stays nil
		if inForce, err := client.BrokerValues(ctx, brokers[i+1], keys); err == nil {
			each[i+1] = ValuesOf(inForce)
		}
	})
	r := Reading{
		Values: maps.Clone(values), disputed: map[string]map[string][]types.BrokerID{},
		partial: oneIsDown || slices.ContainsFunc(each, func(v Values) bool { return v == nil }),
	}
	for _, key := range deletingKeys {
		if !values.has(key) {
			continue
		}
		byValue := map[string][]types.BrokerID{}
		for i, v := range each {
			if v.has(key) {
				byValue[v[key]] = append(byValue[v[key]], brokers[i])
				r.Values[key] = keepsMost(key, r.Values[key], v[key])
			}
		}
		if len(byValue) > 1 {
			r.disputed[key] = byValue
		}
		if r.partial && before.has(key) {
			r.Values[key] = keepsMost(key, before[key], r.Values[key])
		}
	}
	if controller, ok := client.(Controller); ok && hasSeparateController(first) {
		r.Values.addControllerDefaults(ctx, controller, before)
	}
	return r, nil
}

// keepsMost returns a unless b keeps more. Neither of the cleanup policies delete and compact keeps more than the other.
func keepsMost(key, a, b string) string {
	if key == cleanupPolicy {
		if b == "" || strings.Contains(a, ",") && !strings.Contains(b, ",") {
			return b
		}
		return a
	}
	if Limit(b) > Limit(a) {
		return b
	}
	return a
}

// Stored returns the settings that delete and the controller's defaults, as the cluster has inherited them from a source.
// It returns nil if it has not.
func Stored(image *meta.Image, clusterID string) Values {
	inherited := image.Inherited()
	if inherited.ClusterID != clusterID {
		return nil
	}
	values := Values{}
	for _, key := range slices.Concat(deletingKeys, controllerKeys) {
		values[key] = inheritedValue(inherited, key)
	}
	return values
}

// Apply corrects a topic's description, which has the defaults of whichever broker gave it.
func (r Reading) Apply(at source.TopicConfigs) {
	for _, key := range deletingKeys {
		if !r.Values.has(key) || !r.partial && r.disputed[key] == nil {
			continue
		}
		topicKey := config.TopicKeyOf(key)
		if described, isDefault := at.Inherited[topicKey]; isDefault {
			at.Inherited[topicKey] = keepsMost(key, r.Values[key], described)
		}
	}
}

// Notes names the settings that delete and that the brokers disagree about.
func (r Reading) Notes() (notes []verdict.Note) {
	for _, key := range slices.Sorted(maps.Keys(r.disputed)) {
		var values []string
		for _, value := range slices.Sorted(maps.Keys(r.disputed[key])) {
			var ids []string
			for _, id := range r.disputed[key][value] {
				ids = append(ids, fmt.Sprint(id))
			}
			values = append(values, value+" on "+phrase.Names(ids))
		}
		notes = append(notes, verdict.Note{
			Area: verdict.Features, Level: verdict.Warn, ID: verdict.IDAbout("brokers-differ", key),
			Detail: fmt.Sprintf("the source's brokers differ in %s (%s), and %s counts as the source's value",
				key, strings.Join(values, "; "), r.Values[key]),
			Fix: "give the brokers the same value, or accept this finding",
		})
	}
	return notes
}
