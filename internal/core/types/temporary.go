package types

// The ids of the temporary brokers that a return registers at Kafka. See package takeover.
const (
	GuestBroker BrokerID = 1_999_999_999
	SpareBroker BrokerID = 1_999_999_998
)
