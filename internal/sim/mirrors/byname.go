package mirrors

import (
	"tidemark/internal/broker/partition"
	"tidemark/internal/mirror/host"
	"tidemark/internal/sim/kernel"
)

// byName has a Kafka source that replaces its topic between two fetches which cannot tell (R36).
func byName(o *Options) {
	if o.Producers == 1 {
		distant(o)
	}
	o.Kafka, o.FetchByName = true, true
	for kind, rate := range map[string]float64{"mirror": 6, "kafka-write": 60, "kafka-refill": 1, "kafka-recreate": 0.3} {
		o.Rates[kind] = max(o.Rates[kind], rate)
	}
}

func byNameMutation() *kernel.Mutation {
	return &kernel.Mutation{
		Name: "mirrors-trusts-names", Rule: "R36: a response to a fetch by name is applied without confirming the topic",
		Finds: []string{"OneWriter", "MirrorPrefix", "LogMatching"}, Profile: "mirrors-by-name",
		Change: &mutation{rules: partition.MirrorRules{Mirror: host.Rules{TrustsTopicNames: true}}},
	}
}
