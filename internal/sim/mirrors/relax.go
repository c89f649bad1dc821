package mirrors

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/follow/refetch"
	"tidemark/internal/mirror/status"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
	"tidemark/internal/storage/log"
)

// relaxes is the profile in which Kafka turns compaction off while the mirror's replicas crash and lag.
func relaxes(o *Options) {
	o.Kafka, o.Compacted, o.SegmentBytes, o.VaultBytes = true, true, 600, -1
	o.Sites, o.Brokers, o.Replicas = 1, max(o.Brokers, 2), max(o.Replicas, 2)
	o.Rates = map[string]float64{"mirror": 12, "kafka-write": 120, "kafka-relax": 2, "kafka-elect": 2, "crash": 3, "crash-in-write": 2, "restart-cleanly": 2, "cut-link": 2, "cut-wan": 2}
}

func relaxMutation() *kernel.Mutation {
	return &kernel.Mutation{
		Name: "mirrors-ignores-relaxed", Rule: "R31: a mirror that has compacted by settings that its source has relaxed is not compared",
		Finds: []string{"Convergence"}, Profile: "mirrors-relax", Change: &mutation{log: log.Rules{IgnoreRelaxedCompaction: true}},
	}
}

// relax turns compaction off at Kafka.
func (w *world) relax(kernel.Dice) string {
	if w.kafka == nil || !w.o.Compacted || w.relaxed {
		return ""
	}
	w.relaxed = true
	return "Kafka's topic gets cleanup.policy=delete"
}

func (w *world) kafkaTopicConfigs() map[string]string {
	configs := w.o.topicConfigs()
	if w.relaxed {
		configs["cleanup.policy"] = "delete"
	}
	return configs
}

// allowRepairs is the operator who runs the command that the status prints for a log with records that Kafka lacks.
// Kafka has compacted those before it turned compaction off, which a log that was never compacted cannot know.
func (w *world) allowRepairs(c *site, name string) {
	if !w.relaxed {
		return
	}
	w.verb(w.k.Dice("operators"), c, "repair "+name, func(ctx context.Context, m *mirror.Mirrors) error {
		st, err := m.Status(ctx, name)
		asks := func(p status.PartitionStatus) bool { return strings.Contains(p.Reason, "--compacted") }
		if err == nil && slices.ContainsFunc(st.Partitions, asks) {
			_, err = m.Refetch(ctx, name, refetch.Request{Compacted: true})
		}
		return err
	})
}

// awaitsComparison names a replica that is still compacted or unchecked after Kafka turned compaction off.
func (w *world) awaitsComparison(c *site, id meta.PartitionID) string {
	for _, m := range c.Machines {
		if h := m.Held(id); w.relaxed && h != nil && (h.Part.Log().Config().Compact || h.Part.Log().Unchecked()) {
			return fmt.Sprintf("%s has not got the settings, or has not compared its log", m.Name)
		}
	}
	return ""
}

// recordsKept is Convergence after compaction was turned off: a replica has every batch that Kafka has, whole.
func (a *arbiter) recordsKept(m *cluster.Machine, h *cluster.Held, l *siteLog, mine []workload.Batch, far kafkaFar) {
	have := map[string]bool{}
	for _, b := range mine {
		have[string(b.Raw)] = true
	}
	p := far.s.Parts[h.ID.Number]
	for _, b := range p.Replicas[p.Leader].Batches {
		if b.Base >= l.start && b.Next <= l.end && !b.Compacted && !have[string(b.Raw)] {
			a.fail("Convergence", "%s %s at the end: compaction is off, but it lacks records of Kafka's batch %s", m.Name, h.Part.Name(), b)
			return
		}
	}
	if h.Part.Log().Cleaned() > 0 {
		a.w.k.Probe(probeRestored)
	}
}

const probeRestored = "end: a mirror has the records that it had compacted"
