package inherit

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"

	"tidemark/internal/config"
	"tidemark/internal/core/types"
)

// Describer reads the settings of one broker.
type Describer interface {
	DescribeBroker(ctx context.Context, broker types.BrokerID) (set, inForce map[string]string, err error)
}

// Values are the values in force at a source of the inherited settings, under this node's keys and in its units.
// They lack what the source does not have or show, and what would be invalid here. Only the cleanup policy can be
// empty, which deletes nothing.
type Values map[string]string

func (v Values) has(key string) bool {
	_, known := v[key]
	return known
}

// Read asks the broker with the lowest id, so that all nodes get the same values from brokers that disagree.
func Read(ctx context.Context, source Describer, brokers []types.BrokerID) (Values, error) {
	inForce, err := describeFirst(ctx, source, brokers)
	if err != nil {
		return nil, err
	}
	return ValuesOf(inForce), nil
}

func describeFirst(ctx context.Context, source Describer, brokers []types.BrokerID) (map[string]string, error) {
	if len(brokers) == 0 {
		return nil, errors.New("the source lists no broker")
	}
	_, inForce, err := source.DescribeBroker(ctx, slices.Min(brokers))
	return inForce, err
}

const (
	minuteMs = 60_000
	hourMs   = 60 * minuteMs
)

// fallbacks are the keys that Kafka uses, in this order, for a key without a value.
var fallbacks = []struct {
	key, from string
	unit      int64
}{
	{"log.retention.ms", "log.retention.minutes", minuteMs},
	{"log.retention.ms", "log.retention.hours", hourMs},
	{"log.roll.ms", "log.roll.hours", hourMs},
	{"log.roll.jitter.ms", "log.roll.jitter.hours", hourMs},
	{"log.flush.interval.ms", "log.flush.scheduler.interval.ms", 1},
}

// ValuesOf picks the inherited settings out of a broker's description.
func ValuesOf(inForce map[string]string) Values {
	values := Values{}
	maps.Copy(values, inForce)
	for _, f := range fallbacks {
		if n, err := strconv.ParseInt(inForce[f.from], 10, 64); err == nil && values[f.key] == "" {
			values[f.key] = strconv.FormatInt(n*f.unit, 10)
		}
	}
	// KIP-937 split this key in two. Kafka 3.6 to 3.9 use it where its successor is unlimited.
	for _, key := range []string{"log.message.timestamp.before.max.ms", "log.message.timestamp.after.max.ms"} {
		if values[key] == "" || Limit(values[key]) == math.MaxInt64 {
			values[key] = cmp.Or(inForce["log.message.timestamp.difference.max.ms"], values[key])
		}
	}
	for key, value := range values {
		values[key] = config.Usable(key, value)
	}
	maps.DeleteFunc(values, func(key, value string) bool {
		return value == "" && key != cleanupPolicy || !config.IsValue(key, value) || ClassOf(key) != Inherited
	})
	return values
}

// TopicDefaults returns the values that are defaults of topic configs, by topic key.
func (v Values) TopicDefaults() map[string]string {
	defaults := map[string]string{}
	for key, value := range v {
		if topicKey := config.TopicKeyOf(key); topicKey != "" {
			defaults[topicKey] = value
		}
	}
	return defaults
}

// Limit parses a limit; no limit is the largest.
func Limit(value string) int64 {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n < 0 {
		return math.MaxInt64
	}
	return n
}
