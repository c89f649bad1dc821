package clientinfo

import (
	"fmt"
	"strings"
)

// IsJava reports Apache Kafka's own client.
func (c Client) IsJava() bool { return c.Software == "apache-kafka-java" }

// IsFranzGo reports the franz-go library.
func (c Client) IsFranzGo() bool { return c.Software == "kgo" }

// IsLibrdkafka reports librdkafka and the bindings that replace its name.
func (c Client) IsLibrdkafka() bool {
	return strings.Contains(c.Software, "rdkafka") || strings.HasPrefix(c.Software, "confluent-kafka")
}

// isKnown reports a library whose behaviour in a return has been tested. An application can change that name.
func (c Client) isKnown() bool {
	return c.IsJava() || c.IsFranzGo() || c.IsLibrdkafka() || c.Software == "sarama"
}

// KeepsHigherEpoch reports the releases of librdkafka that never accept a lower leader epoch, or the lack of one.
func (c Client) KeepsHigherEpoch() bool {
	if !c.IsLibrdkafka() {
		return false
	}
	version := c.Version
	if _, own, isBinding := strings.Cut(version, "rdkafka-"); isBinding {
		version = own
	}
	var major, minor int
	_, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d", &major, &minor)
	return err != nil || major == 2 && 1 <= minor && minor < 8
}

// ForgetsEpochs reports a producer that a handover can make accept Kafka's lower leader epochs. Its requests carry no
// epoch, so unlike a consumer it cannot show that.
func (c Client) ForgetsEpochs() bool {
	return c.isKnown() && !c.KeepsHigherEpoch() && !c.Unacknowledged
}

// MayKeepTopicID reports franz-go, which never accepts another id for a topic, and any library that may be franz-go under
// another name. One that sends no name is older than topic ids.
func (c Client) MayKeepTopicID() bool { return c.IsFranzGo() || c.Software != "" && !c.isKnown() }

// IsStreamsProducer reports a client id of Kafka Streams, which names its producers after its threads.
func IsStreamsProducer(clientID string) bool {
	return strings.Contains(clientID, "-StreamThread-") && strings.HasSuffix(clientID, "-producer")
}

// IsRestoreConsumer reports the client id with which Kafka Streams reads its changelogs.
func IsRestoreConsumer(clientID string) bool { return strings.HasSuffix(clientID, "-restore-consumer") }

// franz-go accepts a lower leader epoch only from the sixth Metadata response in a row that has it. After the first
// one, it requests the others by itself.
const (
	// FranzGoRefreshMs is its least time between two such requests, by default.
	FranzGoRefreshMs = 5000
	// FranzGoRewindMs is the time in which a handover makes a producer accept a lower epoch.
	FranzGoRewindMs = 6*FranzGoRefreshMs + 1000
)

// A handover sets the time at which members leave their groups this far ahead. The least notice is the default heartbeat
// interval of the classic protocol in every library.
const (
	LeaveNoticeMs        = 3000
	LongestLeaveNoticeMs = 10_000
)
