package group

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"tidemark/internal/core/group/consumer"
)

// embeddedReader reads the subscriptions and assignments that classic consumers
// embed in their requests. After an error, it returns zero values and bad is set.
type embeddedReader struct {
	rest []byte
	bad  bool
}

func (r *embeddedReader) take(n int) []byte {
	if r.bad = r.bad || n < 0 || n > len(r.rest); r.bad {
		return make([]byte, 4)
	}
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b
}

func (r *embeddedReader) int16() int       { return int(int16(binary.BigEndian.Uint16(r.take(2)))) }
func (r *embeddedReader) int32() int       { return int(int32(binary.BigEndian.Uint32(r.take(4)))) }
func (r *embeddedReader) name() string     { return string(r.take(r.int16())) }
func (r *embeddedReader) userData() []byte { return r.take(max(r.int32(), 0)) }

// partitions omits those that do not exist.
func (r *embeddedReader) partitions(topics consumer.Topics) (all []consumer.Partition) {
	for n := r.int32(); n > 0 && !r.bad; n-- {
		topic, exists := topics.ByName(r.name())
		for m := r.int32(); m > 0 && !r.bad; m-- {
			if number := int32(r.int32()); exists && number >= 0 && number < topic.Partitions {
				all = append(all, consumer.Partition{Topic: topic.ID, Number: number})
			}
		}
	}
	return all
}

type classicSubscription struct {
	topics []string // sorted
	owned  []consumer.Partition
}

func readSubscription(data []byte, topics consumer.Topics) (s classicSubscription, ok bool) {
	r := embeddedReader{rest: data}
	version := r.int16()
	for n := r.int32(); n > 0 && !r.bad; n-- {
		s.topics = append(s.topics, r.name())
	}
	slices.Sort(s.topics)
	s.topics = slices.Compact(s.topics)
	if version >= 1 {
		r.userData()
		if len(r.rest) > 0 { // some clients send version 1 with the fields of version 0
			s.owned = r.partitions(topics)
		}
	}
	return s, version >= 0 && !r.bad
}

// readAssignment returns false if the assignment is malformed or has user data, which only its assignor can produce.
func readAssignment(data []byte, topics consumer.Topics) ([]consumer.Partition, bool) {
	if len(data) == 0 {
		return nil, true
	}
	r := embeddedReader{rest: data}
	r.int16()
	assigned := r.partitions(topics)
	return assigned, len(r.userData()) == 0 && !r.bad
}

// newestEmbeddedVersion is the highest version of Kafka's subscriptions and assignments.
const newestEmbeddedVersion = 3

// classicAssignment returns a classic member's assignment, in the version of its subscription.
func classicAssignment(m *consumer.Member, topics consumer.Topics) []byte {
	subscription := embeddedReader{rest: m.Classic.Protocols[0].Metadata}
	return writeAssignment(min(subscription.int16(), newestEmbeddedVersion), m.Assigned, topics)
}

// writeAssignment encodes an assignment. All versions have the same fields.
func writeAssignment(version int, assigned consumer.Partitions, topics consumer.Topics) []byte {
	byName := map[string][]int32{}
	for _, p := range assigned.Sorted() {
		if topic, exists := topics.ByID(p.Topic); exists {
			byName[topic.Name] = append(byName[topic.Name], p.Number)
		}
	}
	order := binary.BigEndian
	b := order.AppendUint16(nil, uint16(version))
	b = order.AppendUint32(b, uint32(len(byName)))
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		b = append(order.AppendUint16(b, uint16(len(name))), name...)
		b = order.AppendUint32(b, uint32(len(byName[name])))
		for _, number := range byName[name] {
			b = order.AppendUint32(b, uint32(number))
		}
	}
	return order.AppendUint32(b, math.MaxUint32) // null user data
}
