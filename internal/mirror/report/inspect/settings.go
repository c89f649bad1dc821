package inspect

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/follow/inherit"
)

// brokerSettings reports the settings under which this node would give applications less than the source does.
// A limit that rejects a client fails, because somebody has widened it at the source for an application.
func brokerSettings(inForce map[string]string, node *config.Broker) (notes []verdict.Note) {
	report := func(level verdict.Level, key string, there, here any, effect string) {
		fix := fmt.Sprintf("set %s=%v on every node", key, there)
		if node.SetsAtRunTime(key) {
			fix = fmt.Sprintf("delete the dynamic %s of this cluster and of its nodes with kafka-configs.sh", key)
		}
		notes = append(notes, verdict.Note{
			Area: verdict.Features, Level: level, ID: key, Fix: fix,
			Detail: fmt.Sprintf("%s is %v at the source and %v here, so %s after a failover", key, there, here, effect),
		})
	}
	atLeast := func(level verdict.Level, key string, here int64, effect string) {
		if there, err := strconv.ParseInt(inForce[key], 10, 64); err == nil && there > here {
			report(level, key, there, here, effect)
		}
	}
	enabled := func(key string, here bool, effect string) {
		if there, _ := strconv.ParseBool(inForce[key]); there && !here {
			report(verdict.Warn, key, there, here, effect)
		}
	}
	const minSession = "group.min.session.timeout.ms"
	if there, err := strconv.ParseInt(inForce[minSession], 10, 64); err == nil &&
		max(there, 1) < int64(node.Group.MinSessionTimeoutMs) {
		report(verdict.Fail, minSession, max(there, 1), node.Group.MinSessionTimeoutMs,
			"consumers with a shorter session cannot join")
	}
	atLeast(verdict.Fail, "group.max.session.timeout.ms", int64(node.Group.MaxSessionTimeoutMs),
		"consumers with a longer session cannot join")
	atLeast(verdict.Fail, "transaction.max.timeout.ms", int64(node.Transactions.MaxTimeoutMs),
		"producers with a longer timeout cannot start")
	atLeast(verdict.Fail, "offset.metadata.max.bytes", int64(node.Offsets.MetadataMaxBytes),
		"commits with more metadata are rejected")
	atLeast(verdict.Warn, "group.max.size", int64(node.Group.MaxSize), "larger groups reject members")
	atLeast(verdict.Warn, "socket.request.max.bytes", int64(node.SocketRequestMaxBytes), "larger requests are rejected")
	if node.ConnectionsMaxIdleMs >= 0 {
		atLeast(verdict.Warn, "connections.max.idle.ms", int64(node.ConnectionsMaxIdleMs), "idle connections are closed sooner")
	}
	atLeast(verdict.Warn, "offsets.retention.minutes", int64(node.Offsets.RetentionMinutes),
		"idle groups lose their offsets sooner")
	atLeast(verdict.Warn, "transactional.id.expiration.ms", int64(node.Transactions.IDExpirationMs),
		"idle transactional ids expire sooner")
	atLeast(verdict.Warn, "producer.id.expiration.ms", int64(node.ProducerIDExpirationMs), "idle producers are forgotten sooner")
	atLeast(verdict.Warn, "message.max.bytes", int64(node.MessageMaxBytes), "new topics reject larger records")
	atLeast(verdict.Warn, "num.partitions", int64(node.NumPartitions), "new topics get fewer partitions")
	enabled("auto.create.topics.enable", node.AutoCreateTopicsEnable, "a write to a new topic fails")
	enabled("delete.topic.enable", node.DeleteTopicEnable, "applications cannot delete topics")
	return notes
}

// retentionDefaults reports the retention and compaction defaults that keep less than the source's, because they could
// not be inherited. The operator's own are reported with the topics that they affect.
func retentionDefaults(inForce map[string]string, node *config.Broker) (notes []verdict.Note) {
	values := inherit.ValuesOf(inForce)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		topicKey := config.TopicKeyOf(key)
		there, here := values[key], node.TopicText(nil, topicKey)
		if topicKey == "" || node.Sets(key) || !inherit.DeletesSooner(key, there, here) {
			continue
		}
		notes = append(notes, verdict.Note{
			Area: verdict.Features, Level: verdict.Warn, ID: key, Fix: fmt.Sprintf("set %s=%s on every node", key, there),
			Detail: fmt.Sprintf("%s is %s at the source and %s here, so after a failover a topic can lose records "+
				"if it is new or its %s is removed", key, there, here, topicKey),
		})
	}
	return notes
}

// identityRules reports the rules of the source that decide who a client is, and that no listener here has.
func identityRules(set map[string]string, node *config.Broker) (notes []verdict.Note) {
	for _, key := range inherit.IdentityKeys {
		if there := set[key]; there != "" && !hasListenerValue(node, key, there) {
			notes = append(notes, verdict.Note{
				Area: verdict.Features, Level: verdict.Warn, ID: key, Fix: "give " + key + " the source's value on every node",
				Detail: fmt.Sprintf("%s is %s at the source and differs here, so clients may get other access after a failover",
					key, phrase.Brief(there)),
			})
		}
	}
	const builder = "principal.builder.class"
	if class := set[builder]; class != "" && !config.IsBuiltInClass(builder, class) {
		notes = append(notes, verdict.Note{
			Area: verdict.Features, Level: verdict.Warn, ID: builder, Fix: "check that the ACLs name the principals that clients have here",
			Detail: fmt.Sprintf("the source names its clients with %s, which cannot run here", phrase.Brief(class)),
		})
	}
	return notes
}

func hasListenerValue(node *config.Broker, key, value string) bool {
	for _, l := range node.Listeners {
		for _, mechanism := range append([]string{""}, node.Mechanisms(l.Name)...) {
			here, _ := node.ListenerSetting(l.Name, mechanism, key)
			if strings.ReplaceAll(here.Value, " ", "") == strings.ReplaceAll(value, " ", "") {
				return true
			}
		}
	}
	return false
}
