package streams

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/membership"
)

// These limits keep a group's records within one batch, and its computations from delaying other groups.
const (
	MaxSubtopologies = 1000
	MaxTopologyBytes = 512 << 10
	MaxTasks         = 20_000
)

// Topology describes the topics of an application. It is immutable.
type Topology struct {
	Epoch         int32
	Subtopologies []Subtopology
}

// Subtopology is a part of a topology that has one task for each partition of its inputs.
type Subtopology struct {
	ID                 string
	Sources            []string
	Changelogs         []InternalTopic
	RepartitionSinks   []string
	RepartitionSources []InternalTopic
	Copartitions       []Copartition
}

// InternalTopic is a topic that the broker creates. A number that is 0 is left to the broker.
type InternalTopic struct {
	Name              string
	Partitions        int32
	ReplicationFactor int16
	Configs           []Pair
}

// Pair is a topic config or a client tag.
type Pair struct{ Key, Value string }

// Copartition names inputs that need equal partition counts, by their indexes in the subtopology's lists.
type Copartition struct{ Sources, RepartitionSources []int16 }

func names(topics []InternalTopic) (all []string) {
	for _, t := range topics {
		all = append(all, t.Name)
	}
	return all
}

// Inputs returns the topics that the subtopology's tasks consume.
func (s *Subtopology) Inputs() []string { return slices.Concat(s.Sources, names(s.RepartitionSources)) }

// Topics returns every topic that the topology names, sorted.
func (t *Topology) Topics() (all []string) {
	for _, s := range t.Subtopologies {
		all = append(all, slices.Concat(s.Inputs(), s.RepartitionSinks, names(s.Changelogs))...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (t *Topology) sortedByID() []Subtopology {
	return slices.SortedFunc(slices.Values(t.Subtopologies), func(a, b Subtopology) int { return cmp.Compare(a.ID, b.ID) })
}

// inKafkaOrder returns the subtopologies in the order of a Java HashMap of their ids. The partition counts that Kafka
// derives can depend on that order, and an application stops if its internal topics have other counts after a move.
func (t *Topology) inKafkaOrder() []Subtopology {
	buckets := uint32(16)
	for len(t.Subtopologies) > int(buckets/4*3) {
		buckets *= 2
	}
	bucket := map[string]uint32{}
	for _, s := range t.Subtopologies {
		var hash uint32
		for _, unit := range s.ID {
			hash = 31*hash + uint32(unit)
		}
		bucket[s.ID] = (hash ^ hash>>16) % buckets
	}
	return slices.SortedStableFunc(slices.Values(t.Subtopologies), func(a, b Subtopology) int {
		return cmp.Compare(bucket[a.ID], bucket[b.ID])
	})
}

// Fingerprint covers the parts of a topology that StreamsGroupDescribe returns unchanged. It is empty for nil.
func (t *Topology) Fingerprint() string {
	if t == nil {
		return ""
	}
	var facts []string
	for _, s := range t.Subtopologies {
		for _, name := range slices.Concat(s.Sources, s.RepartitionSinks) {
			facts = append(facts, fmt.Sprintln(s.ID, name))
		}
		for _, topic := range slices.Concat(s.Changelogs, s.RepartitionSources) {
			facts = append(facts, fmt.Sprintln(s.ID, topic.Name, topic.ReplicationFactor))
			for _, config := range topic.Configs {
				facts = append(facts, fmt.Sprintln(s.ID, topic.Name, config))
			}
		}
	}
	slices.Sort(facts)
	hash := fnv.New64a()
	_, _ = hash.Write(fmt.Append(nil, slices.Compact(facts))) // a hash does not fail
	return fmt.Sprintf("%x", hash.Sum64())
}

// repeatsKey finds what Kafka could not load after a conversion.
func repeatsKey(pairs []Pair) bool {
	seen := map[string]bool{}
	for _, p := range pairs {
		seen[p.Key] = true
	}
	return len(seen) < len(pairs)
}

func (t *Topology) equal(u *Topology) bool {
	return t.Epoch == u.Epoch && slices.EqualFunc(t.sortedByID(), u.sortedByID(), Subtopology.equal)
}

func (s Subtopology) equal(u Subtopology) bool {
	return s.ID == u.ID && slices.Equal(s.Sources, u.Sources) && slices.Equal(s.RepartitionSinks, u.RepartitionSinks) &&
		slices.EqualFunc(s.Changelogs, u.Changelogs, InternalTopic.equal) &&
		slices.EqualFunc(s.RepartitionSources, u.RepartitionSources, InternalTopic.equal) &&
		slices.EqualFunc(s.Copartitions, u.Copartitions, Copartition.equal)
}

func (t InternalTopic) equal(u InternalTopic) bool {
	return t.Name == u.Name && t.Partitions == u.Partitions && t.ReplicationFactor == u.ReplicationFactor &&
		slices.Equal(t.Configs, u.Configs)
}

func (c Copartition) equal(d Copartition) bool {
	return slices.Equal(c.Sources, d.Sources) && slices.Equal(c.RepartitionSources, d.RepartitionSources)
}

func invalidTopology(format string, args ...any) *Refusal {
	return membership.Refuse(errcode.StreamsInvalidTopology, format, args...)
}

// Validate rejects a topology that is too large, or that no set of topics could satisfy.
func (t *Topology) Validate() *Refusal {
	if len(t.Subtopologies) > MaxSubtopologies || t.size() > MaxTopologyBytes {
		return invalidTopology("A topology may have at most %d subtopologies and %d bytes.", MaxSubtopologies, MaxTopologyBytes)
	}
	seen := map[string]bool{}
	for _, s := range t.Subtopologies {
		if seen[s.ID] {
			return invalidTopology("Subtopology %.100q occurs twice.", s.ID)
		}
		seen[s.ID] = true
		if refused := s.validate(); refused != nil {
			return refused
		}
	}
	return nil
}

func (s *Subtopology) validate() *Refusal {
	if len(s.Sources)+len(s.RepartitionSources) == 0 {
		return invalidTopology("Subtopology %.100q has no source topic.", s.ID)
	}
	for _, t := range s.Changelogs {
		if t.Partitions != 0 {
			return invalidTopology("Changelog topic %s must not have a partition count, but has %d.", t.Name, t.Partitions)
		}
	}
	for _, t := range s.RepartitionSources {
		if t.Partitions < 0 {
			return invalidTopology("Repartition topic %s has a negative partition count.", t.Name)
		}
	}
	for _, topics := range [][]InternalTopic{s.Changelogs, s.RepartitionSources} {
		seen := map[string]bool{}
		for _, t := range topics {
			if seen[t.Name] || repeatsKey(t.Configs) {
				return invalidTopology("Internal topic %s, or one of its configs, occurs twice.", t.Name)
			}
			seen[t.Name] = true
		}
	}
	isOutside := func(indexes []int16, length int) bool {
		return slices.ContainsFunc(indexes, func(i int16) bool { return i < 0 || int(i) >= length })
	}
	for _, c := range s.Copartitions {
		if isOutside(c.Sources, len(s.Sources)) || isOutside(c.RepartitionSources, len(s.RepartitionSources)) {
			return invalidTopology("A copartition group of subtopology %.100q refers to no topic.", s.ID)
		}
	}
	return nil
}

// size is an upper bound for the bytes of the topology's record.
func (t *Topology) size() (n int) {
	const overhead = 16
	for _, s := range t.Subtopologies {
		for _, name := range slices.Concat([]string{s.ID}, s.Inputs(), s.RepartitionSinks, names(s.Changelogs)) {
			n += len(name) + overhead
		}
		for _, topic := range slices.Concat(s.Changelogs, s.RepartitionSources) {
			for _, c := range topic.Configs {
				n += len(c.Key) + len(c.Value) + overhead
			}
		}
		for _, c := range s.Copartitions {
			n += 2*(len(c.Sources)+len(c.RepartitionSources)) + overhead
		}
	}
	return n
}
