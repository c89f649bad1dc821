//go:build kafka

package scenarios

import "math/rand/v2"

// chooseTruncation has the operator remove the tails from Kafka's files in half of the scenarios. The stop is clean,
// because a killed broker could not register again before its long session has ended.
func (g *generator) chooseTruncation() {
	if rand.New(rand.NewPCG(g.seed, 20)).IntN(2) == 0 || !g.mayStopKafka {
		return
	}
	g.stopsKafka = true
	g.add(func(r *run) {
		kafka := r.kafka[r.sourceRole]
		kafka.Stop(1)
		result := r.runPrinted("tidemark kafka truncate standby --yes --log-dirs", kafka.Node(1).DataDir())
		kafka.Restart(1)
		const leftReplicas = 3 // the return handles those
		if result.code != leftReplicas {
			r.must(result.err())
		}
		r.coverIf(result.code == leftReplicas, "truncation: replicas left")
		r.cover("operator: truncated Kafka")
	}, "stop Kafka, truncate it and start it")
}
