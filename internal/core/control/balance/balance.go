// Package balance plans replica assignments that spread partitions over brokers and racks.
// It balances counts, not bytes, and leaves an assignment that it produced unchanged.
package balance

import (
	"cmp"
	"maps"
	"slices"
)

// Partition is one partition's assignment. The first replica is its preferred leader.
type Partition struct {
	Topic    string
	Replicas []int32
	// Fixed partitions count as load but are not changed.
	Fixed bool
}

// Plan returns the new replicas of each partition. racks maps every broker to its rack. Partitions
// with fewer than factor replicas gain some, as far as there are brokers; none loses any.
func Plan(racks map[int32]string, partitions []Partition, factor int) [][]int32 {
	p := planner{racks: racks, brokers: slices.Sorted(maps.Keys(racks)), replicas: newLoad(), leaders: newLoad()}
	out := make([][]int32, len(partitions))
	for i, part := range partitions {
		out[i] = slices.Clone(part.Replicas)
		for _, b := range part.Replicas {
			p.replicas.add(part.Topic, b, 1)
		}
	}
	repeat := func(step func(topic string, replicas *[]int32) bool) {
		for changed := true; changed; {
			changed = false
			for i, part := range partitions {
				changed = !part.Fixed && step(part.Topic, &out[i]) || changed
			}
		}
	}
	repeat(func(topic string, replicas *[]int32) bool {
		if len(*replicas) >= min(factor, len(racks)) {
			return false
		}
		b := p.best(topic, *replicas)
		p.replicas.add(topic, b, 1)
		*replicas = append(*replicas, b)
		return true
	})
	repeat(func(topic string, replicas *[]int32) bool { return p.moveReplica(topic, *replicas) })
	for i, part := range partitions {
		p.leaders.add(part.Topic, out[i][0], 1)
	}
	repeat(func(topic string, replicas *[]int32) bool { return p.moveLeader(topic, *replicas) })
	return out
}

// Every move strictly improves the spread over racks, or else a topic's spread over brokers, or
// else the total spread, so planning ends.
type planner struct {
	racks             map[int32]string
	brokers           []int32
	replicas, leaders load
}

// compare orders two brokers as the home of one more replica besides others.
func (p *planner) compare(topic string, others []int32, a, b int32) int {
	inRack := func(broker int32) (n int) {
		for _, other := range others {
			if p.racks[other] == p.racks[broker] {
				n++
			}
		}
		return n
	}
	return cmp.Or(inRack(a)-inRack(b), p.replicas.compare(topic, a, b))
}

func (p *planner) best(topic string, others []int32) int32 {
	free := slices.DeleteFunc(slices.Clone(p.brokers), func(b int32) bool { return slices.Contains(others, b) })
	return slices.MinFunc(free, func(a, b int32) int { return p.compare(topic, others, a, b) })
}

func (p *planner) moveReplica(topic string, replicas []int32) (moved bool) {
	// The most loaded broker gives up its replica first.
	for _, from := range slices.SortedFunc(slices.Values(replicas), func(a, b int32) int { return p.replicas.compare(topic, b, a) }) {
		i := slices.Index(replicas, from)
		others := slices.Delete(slices.Clone(replicas), i, i+1)
		p.replicas.add(topic, from, -1)
		if to := p.best(topic, others); p.compare(topic, others, to, from) < 0 {
			replicas[i], moved = to, true
		}
		p.replicas.add(topic, replicas[i], 1)
		if moved {
			break
		}
	}
	return moved
}

func (p *planner) moveLeader(topic string, replicas []int32) bool {
	p.leaders.add(topic, replicas[0], -1)
	to := slices.MinFunc(replicas, func(a, b int32) int { return p.leaders.compare(topic, a, b) }) // the first wins a tie
	p.leaders.add(topic, to, 1)
	i := slices.Index(replicas, to)
	replicas[0], replicas[i] = to, replicas[0]
	return i > 0
}

// load counts replicas or leaders on each broker, by topic and in total.
type load struct {
	topic map[topicOn]int
	total map[int32]int
}

type topicOn struct {
	topic  string
	broker int32
}

func newLoad() load { return load{map[topicOn]int{}, map[int32]int{}} }

func (l load) add(topic string, broker int32, n int) {
	l.topic[topicOn{topic, broker}] += n
	l.total[broker] += n
}

func (l load) compare(topic string, a, b int32) int {
	return cmp.Or(l.topic[topicOn{topic, a}]-l.topic[topicOn{topic, b}], l.total[a]-l.total[b])
}
