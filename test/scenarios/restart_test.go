//go:build kafka

package scenarios

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"

	"tidemark/test/scenarios/judge"
)

// restartKafka restarts the clusters of a batch, and lets its scenarios read them once more.
func (b *batch) restartKafka() {
	defer close(b.restarted)
	var restarting sync.WaitGroup
	for _, k := range b.kafka {
		if b.crashing != nil { // its restarts were the scenarios' own
			break
		}
		restarting.Go(func() {
			k.Stop(1)
			k.Restart(1)
		})
	}
	restarting.Wait()
}

// checkAfterRestart frees the scenario's lane, waits for the restart that its batch shares, and requires that
// Kafka is still as the scenario left it.
func (r *run) checkAfterRestart(release func()) {
	const when = "after its restart"
	for _, n := range append(r.peers, r.node.Node) {
		n.Kill()
		_ = os.RemoveAll(n.Dir) // only to save space, because each node's etcd allocates 128 MiB
	}
	r.tidemark.close()              // its clients would keep dialing the dead nodes
	for id := range r.source.open { // they could time out meanwhile
		r.end(r.source, id, false)
	}
	r.source.closeProducers()
	if r.twin != nil {
		r.twin.closeProducers()
	}
	before := r.allSettings()
	release()
	<-r.restarted
	if !r.sourceUnknown {
		r.check(r.source, r.source.ledger, when)
	}
	if r.twin != nil && !r.blocked && r.target == r.source && r.crashing == nil {
		r.compareWithTwin(when)
	}
	if r.application != nil {
		r.application.check(when)
	}
	after := r.allSettings()
	for _, topic := range slices.Sorted(maps.Keys(before)) {
		if err := (&judge.Topic{Settings: before[topic]}).CheckSettings(after[topic]); err != nil {
			r.t.Fatalf("WRONG at Kafka %s: %s: %v", when, topic, err)
		}
	}
	r.cover("event: Kafka restarted")
}

// allSettings returns every setting in force for the topics in the source's ledger that it has.
func (r *run) allSettings() map[string]map[string]string {
	all := map[string]map[string]string{}
	r.await("the settings at Kafka", func() error {
		described, err := r.source.client.Admin().DescribeTopicConfigs(r.ctx, r.source.ledger.Names()...)
		for _, topic := range described {
			if topic.Err != nil && !r.sourceUnknown {
				err = cmp.Or(err, fmt.Errorf("%s: %w", topic.Name, topic.Err))
			}
			all[topic.Name] = map[string]string{}
			for _, c := range topic.Configs {
				all[topic.Name][c.Key] = c.MaybeValue()
			}
		}
		return err
	})
	return all
}
