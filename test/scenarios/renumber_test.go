//go:build kafka

package scenarios

import (
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"tidemark/test/scenarios/judge"
)

const (
	renumberedReturn  = "renumbered: return"
	renumberedResumed = "renumbered: interrupted return"
	renumberedRestore = "renumbered: restore"
	renumberedExact   = "renumbered: exactly-once application"
)

// renumberFlags selects most topics in three of ten scenarios, by the seed's last digit but one. It draws no
// random number, so the steps are those that the seed has without renumbering.
func (s *scenario) renumberFlags(operation string, topics ...string) (flags []string) {
	if !slices.Contains([]uint64{2, 3, 7}, s.seed/10%10) {
		return nil
	}
	for _, topic := range topics {
		if crc32.ChecksumIEEE([]byte(operation+topic))%5 > 0 {
			flags = append(flags, "--renumber="+topic)
		}
	}
	return flags
}

// renumber applies an operation's renumbering of a topic, if there was one. It translates every position,
// as for an application that stores its own.
func (r *run) renumber(status returnStatus, name string, t, appendedTo *judge.Topic, tombstonesForfeited bool) (renumbered bool) {
	for _, p := range status.Partitions {
		if p.Topic != name || !p.Renumber {
			continue
		}
		var stored []string
		for offset := range t.Partitions[p.Partition].CertainEnd() + 1 {
			stored = append(stored, fmt.Sprintf("%s:%d:%d", name, p.Partition, offset))
		}
		var result struct{ Offsets []struct{ KafkaOffset int64 } }
		evidence := r.node.last
		r.must(r.mirror(&result, "translate", stored...).err())
		r.node.last = evidence
		said := judge.Renumbering{From: p.RenumberedFrom, Begin: p.Begin}
		for _, o := range result.Offsets {
			said.Positions = append(said.Positions, o.KafkaOffset)
		}
		if err := t.Renumber(p.Partition, said, appendedTo, tombstonesForfeited, time.Now()); err != nil {
			r.t.Fatalf("WRONG renumbering of %s-%d: %v", name, p.Partition, err)
		}
		renumbered = true
	}
	return renumbered
}
