package config

// SourceRetention is the value of mirror.retention.ms and .bytes that keeps the source's limit.
const SourceRetention = -2

// SetsTopicDefault reports whether the operator set this node's default for a topic config.
func (b *Broker) SetsTopicDefault(name string) bool {
	k, ok := topicKeyOf(name)
	return ok && k.broker != "" && b.Sets(k.broker)
}

// OwnTopicDefaults returns the defaults of topic configs that the operator has set for this node.
func (b *Broker) OwnTopicDefaults() map[string]string { return b.topicDefaults(b.Sets) }

// DynamicTopicDefaults returns those of OwnTopicDefaults that were set at run time.
func (b *Broker) DynamicTopicDefaults() map[string]string {
	return b.topicDefaults(func(name string) bool { return len(b.overrides(name)) > 0 })
}

// topicDefaults returns the defaults in force of the topic configs whose broker keys are selected.
func (b *Broker) topicDefaults(selected func(brokerKey string) bool) map[string]string {
	defaults := map[string]string{}
	for _, k := range topicKeys() {
		if k.broker != "" && selected(k.broker) {
			defaults[k.name] = b.effective(keyIndex()[k.broker])
		}
	}
	return defaults
}

// TopicKeyOf returns the topic config whose default a broker key holds, or "".
func TopicKeyOf(brokerKey string) string {
	for _, k := range topicKeys() {
		if k.broker == brokerKey {
			return k.name
		}
	}
	return ""
}

// IsTopicValue reports whether a topic can have this value for this config.
func IsTopicValue(name, value string) bool {
	k, ok := topicKeyOf(name)
	return ok && k.fault(value) == nil
}
