package config

// SourceRetention is the value of mirror.retention.ms and .bytes that keeps the source's limit.
const SourceRetention = -2

// SetsTopicDefault reports whether the operator set this node's default for a topic config.
func (b *Broker) SetsTopicDefault(name string) bool {
	k, ok := topicKeyOf(name)
	return ok && k.broker != "" && b.synonyms(keyIndex()[k.broker])[0].Source != EntryDefault
}

// IsTopicValue reports whether a topic can have this value for this config.
func IsTopicValue(name, value string) bool {
	k, ok := topicKeyOf(name)
	return ok && k.fault(value) == nil
}
