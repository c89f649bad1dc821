//go:build kafka

package scenarios

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"tidemark/internal/operator/convert"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/cluster"
)

// chooseConversion lets the operator of every fifth scenario convert Tidemark in place of the return at one step.
// The steps from mirrorAt on need a standby. An older twin keeps the return.
func (g *generator) chooseConversion(returnAt, mirrorAt int) {
	if !g.converts() {
		return
	}
	goBack := g.steps[returnAt]
	g.steps[returnAt] = step{"convert to Kafka, or beside an older twin " + goBack.text, func(r *run) {
		if r.version == cluster.Latest {
			r.convertToKafka(g.changesDefaults)
		} else {
			goBack.run(r)
		}
	}}
	for i, s := range g.steps[mirrorAt:] {
		g.steps[mirrorAt+i].run = func(r *run) {
			if r.twin.converted == nil {
				s.run(r)
			}
		}
	}
	g.add(func(r *run) {
		if kafka := r.twin.converted; kafka != nil {
			r.compareWithTwin("at the end")
			r.target.closeProducers()
			kafka.KillAll()
			kafka.RestartAll()
			r.compareWithTwin("after a crash of the converted Kafka")
			kafka.KillAll()
		}
	}, "a converted Kafka equals the twin, also after a crash")
}

func (g *generator) converts() bool {
	return rand.New(rand.NewPCG(g.seed, 56)).IntN(5) == 0
}

// convertToKafka leaves the target as it is, because Kafka takes over its addresses. Every write has had its response, so
// no producer is retrying.
func (r *run) convertToKafka(changesDefaults bool) {
	var free []string
	for range len(r.peers) + 2 {
		free = append(free, fmt.Sprint(ports.Free(r.t)))
	}
	var result convert.Result
	r.must(r.command(&result, "kafka", "convert", "--kafka-version", string(cluster.Latest), "--ports",
		strings.Join(free, ","), "--yes", "--accept", convert.DoubledRetries).err())
	// Retention starts as early as the twin's. The crash must not undo a DeleteRecords, as it can for a minute at any Kafka.
	settings := []string{"log.initial.task.delay.ms=100", "log.flush.start.offset.checkpoint.interval.ms=200"}
	if changesDefaults { // at a restart, any Kafka 4.4 takes back a broker's last dynamic config if its newest snapshot has it
		settings = append(settings, "metadata.log.max.snapshot.interval.ms=300")
	}
	r.twin.converted = cluster.StartConverted(r.t, result.Nodes, settings...)
	r.target.name = "the converted Kafka"
	r.cover("operator: converted")
}
