package clientinfo

import "strings"

// IsJava reports Apache Kafka's own client.
func (c Client) IsJava() bool { return c.Software == "apache-kafka-java" }

// IsFranzGo reports the franz-go library.
func (c Client) IsFranzGo() bool { return c.Software == "kgo" }

// IsLibrdkafka reports librdkafka and the bindings that replace its name.
func (c Client) IsLibrdkafka() bool {
	return strings.Contains(c.Software, "rdkafka") || strings.HasPrefix(c.Software, "confluent-kafka")
}

// IsStreamsProducer reports a client id of Kafka Streams, which names its producers after its threads.
func IsStreamsProducer(clientID string) bool {
	return strings.Contains(clientID, "-StreamThread-") && strings.HasSuffix(clientID, "-producer")
}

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
