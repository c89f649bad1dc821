package streams

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/group/consumer"
	"tidemark/internal/core/phrase"
)

// layout is a topology applied to the topics that exist.
type layout struct {
	// hash changes with the ids and partition counts of the topology's topics.
	hash int64
	// existing and derived are partition counts: those in the cluster, and those that internal topics need.
	existing, derived map[string]int32
	// tasks has the number of tasks of each subtopology.
	tasks map[string]int32
	// problem is nil once tasks can be assigned.
	problem *Status
	missing []InternalTopic
	// isUnderivable is set if a repartition topic gets its partition count from nowhere.
	isUnderivable bool
}

// layOut returns last, which may be nil, if the topology's topics have not changed.
func layOut(t *Topology, topics consumer.Topics, last *layout) *layout {
	l := &layout{existing: map[string]int32{}, derived: map[string]int32{}, tasks: map[string]int32{}}
	var found []consumer.Topic
	for _, name := range t.Topics() {
		if topic, exists := topics.ByName(name); exists {
			found = append(found, topic)
			l.existing[name] = topic.Partitions
		}
	}
	l.hash = consumer.HashOf(found)
	if last != nil && last.hash == l.hash {
		return last
	}
	parts := t.inKafkaOrder()
	steps := []func([]Subtopology) *Status{l.findSources, l.deriveRepartitions, l.copartition, l.countTasks, l.findInternal}
	for _, step := range steps {
		l.problem = step(parts)
		if l.problem != nil {
			break
		}
	}
	return l
}

func (l *layout) partitions(topic string) int32 {
	if n, exists := l.existing[topic]; exists {
		return n
	}
	return l.derived[topic]
}

func (l *layout) has(task Task) bool {
	return task.Partition >= 0 && task.Partition < l.tasks[task.Subtopology]
}

func wrongPartitions(format string, args ...any) *Status {
	return &Status{IncorrectlyPartitionedTopics, fmt.Sprintf(format, args...)}
}

func (l *layout) findSources(parts []Subtopology) *Status {
	missing := map[string]bool{}
	for _, s := range parts {
		for _, name := range s.Sources {
			if l.existing[name] == 0 {
				missing[name] = true
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return &Status{MissingSourceTopics, "Source topics " + phrase.Names(slices.Sorted(maps.Keys(missing))) + " are missing."}
}

func fixedCounts(parts []Subtopology) map[string]int32 {
	fixed := map[string]int32{}
	for _, s := range parts {
		for _, t := range s.RepartitionSources {
			if t.Partitions > 0 {
				fixed[t.Name] = t.Partitions
			}
		}
	}
	return fixed
}

// deriveRepartitions gives each repartition topic the largest count that is known among its writer's inputs.
func (l *layout) deriveRepartitions(parts []Subtopology) *Status {
	l.derived = fixedCounts(parts)
	for pending := parts; len(pending) > 0; {
		var waiting []Subtopology
		for _, s := range pending {
			if !l.deriveSinks(&s) {
				waiting = append(waiting, s)
			}
		}
		if len(waiting) == len(pending) {
			break
		}
		pending = waiting
	}
	for _, s := range parts {
		for _, t := range s.RepartitionSources {
			if l.derived[t.Name] == 0 {
				l.isUnderivable = true
				return wrongPartitions("Repartition topic %s has no partition count, because no source topic leads to it.", t.Name)
			}
		}
	}
	return nil
}

func (l *layout) deriveSinks(s *Subtopology) (isKnown bool) {
	var largest int32
	for _, name := range s.Sources {
		largest = max(largest, l.existing[name])
	}
	for _, t := range s.RepartitionSources {
		largest = max(largest, l.derived[t.Name])
	}
	if largest == 0 {
		return false
	}
	for _, name := range s.RepartitionSinks {
		if l.derived[name] == 0 {
			l.derived[name] = largest
		}
	}
	return true
}

// copartition gives the repartition topics of each copartition group the count of the group's source topics. Without
// those, it takes the count of the whole topology's fixed topics, as Kafka does, or else the group's largest.
func (l *layout) copartition(parts []Subtopology) *Status {
	fixed := fixedCounts(parts)
	fixedNames := slices.Sorted(maps.Keys(fixed))
	fixedLow, fixedHigh := l.span(fixedNames)
	for _, s := range parts {
		for _, c := range s.Copartitions {
			deciding, internal := s.topicsOf(c)
			low, high := l.span(deciding)
			if len(deciding) == 0 && len(internal) > 0 {
				deciding = fixedNames
				low, high = fixedLow, fixedHigh
			}
			if low != high {
				return wrongPartitions("These topics need the same number of partitions: %s.", phrase.Names(deciding))
			}
			if high == 0 {
				_, high = l.span(internal)
			}
			for _, name := range internal {
				if n, isFixed := fixed[name]; isFixed && n != high {
					return wrongPartitions("Repartition topic %s has %d partitions, but is joined with a topic of %d.", name, n, high)
				}
				l.derived[name] = high
			}
		}
	}
	return nil
}

func (s *Subtopology) topicsOf(c Copartition) (sources, repartitions []string) {
	for _, i := range c.Sources {
		sources = append(sources, s.Sources[i])
	}
	for _, i := range c.RepartitionSources {
		repartitions = append(repartitions, s.RepartitionSources[i].Name)
	}
	return sources, repartitions
}

// span returns the lowest and highest partition count of some topics, or zeros if there are none.
func (l *layout) span(topics []string) (low, high int32) {
	for i, name := range topics {
		n := l.partitions(name)
		if i == 0 || n < low {
			low = n
		}
		high = max(high, n)
	}
	return low, high
}

func (l *layout) countTasks(parts []Subtopology) *Status {
	var total int64
	for _, s := range parts {
		_, n := l.span(s.Inputs())
		l.tasks[s.ID] = n
		total += int64(n)
		for _, t := range s.Changelogs {
			l.derived[t.Name] = n
		}
	}
	if total > MaxTasks {
		return wrongPartitions("The topology has %d tasks, and the limit is %d.", total, MaxTasks)
	}
	return nil
}

func (l *layout) findInternal(parts []Subtopology) *Status {
	var missing []InternalTopic
	for _, s := range parts {
		for _, t := range l.withCounts(slices.Concat(s.RepartitionSources, s.Changelogs)) {
			n, exists := l.existing[t.Name]
			if !exists {
				missing = append(missing, t)
			} else if n != t.Partitions {
				return wrongPartitions("Internal topic %s has %d partitions, but needs %d.", t.Name, n, t.Partitions)
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	l.missing = missing
	return &Status{MissingInternalTopics, "Internal topics are missing: " + phrase.Names(names(missing))}
}

func (l *layout) withCounts(topics []InternalTopic) []InternalTopic {
	topics = slices.Clone(topics)
	for i, t := range topics {
		topics[i].Partitions = l.derived[t.Name]
	}
	return topics
}
