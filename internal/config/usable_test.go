package config

import "testing"

func TestKafkasWiderValuesCountAsTheNearest(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{"log.retention.ms", "-5", "-1"},
		{"log.retention.hours", "-2", "-1"},
		{"broker.session.timeout.ms", "500", "1000"},
		{"replica.fetch.max.bytes", "0", "1024"},
		{"queued.max.request.bytes", "0", "-1"},
		{"offsets.topic.segment.bytes", "1", "1048576"},
		{"num.recovery.threads.per.data.dir", "5000", "1024"},
		{"listener.name.plaintext.connections.max.reauth.ms", "-1", "0"},
		{"log.dirs", "/a,/b,/a", "/a,/b"},
		{"group.consumer.migration.policy", "Upgrade", "upgrade"},
		{"group.consumer.assignors", "org.apache.kafka.coordinator.group.assignor.RangeAssignor,uniform", "range,uniform"},
	} {
		b, warnings, err := Resolve([]Setting{Flag("--set", c.key, c.value)})
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := b.Setting(c.key); got.Value != c.want || len(warnings) != 1 {
			t.Errorf("%s=%s counts as %s with the warnings %v, want %s and one warning", c.key, c.value, got.Value, warnings, c.want)
		}
	}
}

func TestTheDefaultRequestMemoryHoldsTheLargestRequest(t *testing.T) {
	b, _, err := Resolve([]Setting{Flag("--set", "socket.request.max.bytes", "1000000000")})
	if err != nil || b.QueuedMaxRequestBytes != 1_000_000_000 {
		t.Errorf("%+v, %v", b, err)
	}
}

func TestTopicValuesAreDescribedInKafkasForm(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{"min.cleanable.dirty.ratio", "1", "1.0"},
		{"min.cleanable.dirty.ratio", ".5f", "0.5"},
		{"min.cleanable.dirty.ratio", "0.0001", "1.0E-4"},
		{"cleanup.policy", "delete, compact,delete", "delete,compact"},
		{"segment.bytes", "1000", "1000"}, // Kafka rejects these two, but released versions accept them
		{"compression.gzip.level", "0", "0"},
	} {
		configs, described := map[string]string{c.key: c.value}, map[string]string{}
		for _, e := range Default().DescribeTopic(configs) {
			described[e.Name] = e.Value
		}
		if err := ValidateTopic(configs); err != nil || described[c.key] != c.want {
			t.Errorf("%s=%s is described as %s, want %s: %v", c.key, c.value, described[c.key], c.want, err)
		}
	}
}
