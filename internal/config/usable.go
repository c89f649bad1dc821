package config

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// Kafka puts no bound on these keys, or a wider one. A value beyond the bound here counts as that bound.
var (
	openBelow = strings.Fields(`log.retention.ms log.retention.minutes log.retention.hours log.retention.bytes
		log.flush.interval.ms log.flush.scheduler.interval.ms default.replication.factor broker.session.timeout.ms
		replica.lag.time.max.ms replica.fetch.max.bytes replica.fetch.min.bytes replica.fetch.wait.max.ms
		replica.fetch.response.max.bytes replica.socket.timeout.ms offset.metadata.max.bytes group.min.session.timeout.ms
		group.max.session.timeout.ms group.initial.rebalance.delay.ms queued.max.request.bytes connections.max.idle.ms
		connections.max.reauth.ms sasl.oauthbearer.jwks.endpoint.refresh.ms sasl.oauthbearer.clock.skew.seconds`)
	openAbove = strings.Fields(`default.replication.factor num.recovery.threads.per.data.dir offsets.topic.num.partitions
		transaction.state.log.num.partitions`)
)

// assignorNames replaces the classes of Kafka's own assignors.
var assignorNames = strings.NewReplacer(
	"org.apache.kafka.coordinator.group.assignor.UniformAssignor", "uniform",
	"org.apache.kafka.coordinator.group.assignor.RangeAssignor", "range",
)

// Usable translates a value that Kafka accepts for a broker key into the nearest one that the key allows here, and
// returns any other unchanged. Values must pass through it before they are stored, because a node ignores a stored
// value that is out of range.
func Usable(name, value string) string {
	r := keyIndex()[name].rule
	n, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	switch {
	case err != nil:
		return usableText(name, value)
	case name == "queued.max.request.bytes" && n == 0:
		return "-1"
	case n > 0 && n < segmentBytesMin && (name == "offsets.topic.segment.bytes" || name == "transaction.state.log.segment.bytes"):
		return "1048576" // the least for a topic at Kafka; no batch would fit into the least here
	case float64(n) < r.min && slices.Contains(openBelow, name):
		return strconv.Itoa(int(r.min))
	case float64(n) > r.max && n <= math.MaxInt32 && slices.Contains(openAbove, name):
		return strconv.Itoa(int(r.max))
	}
	return value
}

func usableText(name, value string) string {
	switch name {
	case "group.consumer.assignors":
		return assignorNames.Replace(value)
	case "group.consumer.migration.policy":
		if lower := strings.ToLower(value); !IsValue(name, value) && IsValue(name, lower) {
			return lower
		}
	case "log.dirs", "log.dir", "listeners", "advertised.listeners":
		if members := distinctMembers(value); len(members) < len(splitList(value)) {
			return strings.Join(members, ",")
		}
	}
	return value
}

// usableSetting applies Usable, with a warning if that changes the value.
func usableSetting(s Setting) (Setting, []Warning) {
	_, _, base := splitListenerKey(s.Key)
	value := Usable(base, s.Value)
	if value == s.Value {
		return s, nil
	}
	s.Value = value
	return s, []Warning{{Setting: s, Message: "applied as " + s.assignment()}}
}
