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
		defer kafka.Restart(1)
		r.truncateBroker(1)
	}, "stop Kafka, truncate it and start it")
}

// truncateBroker accepts replicas that are left alone. What they cost shows in the return.
func (r *run) truncateBroker(id int) {
	const leftReplicas = 3
	var plan struct {
		Left []struct{ Topic, Obstacle string }
	}
	result := r.command(&plan, "kafka", "truncate", "standby", "--yes", "--log-dirs", r.kafka[r.sourceRole].Node(id).DataDir())
	if result.code != leftReplicas {
		r.must(result.err())
	}
	for _, replica := range plan.Left {
		r.twin.left[replica.Topic] = replica.Obstacle
		r.cover("truncation: replica left as " + replica.Obstacle)
	}
	r.twin.truncated = true
	r.cover("operator: truncated Kafka")
}
