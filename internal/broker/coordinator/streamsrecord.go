package coordinator

import (
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kbin"

	"tidemark/internal/core/group"
	"tidemark/internal/core/group/streams"
	"tidemark/internal/core/types"
)

// The records of streams groups have Kafka's format, so that Kafka can load them after a conversion.

const standbysConfig = "num.standby.replicas"

// streamsKeyHasMember has an entry for each key type of streams groups.
var streamsKeyHasMember = map[int16]bool{
	int16(streams.KindEpoch): false, int16(streams.KindTargetEpoch): false, int16(streams.KindTopology): false,
	int16(streams.KindProfile): true, int16(streams.KindTarget): true, int16(streams.KindPosition): true,
}

func encodeStreams(r group.StreamsRecord) (key, value []byte) {
	key = consumerKey(int16(r.Kind), r.Group)
	if streamsKeyHasMember[int16(r.Kind)] {
		key = kbin.AppendString(key, r.Name)
	}
	b := kbin.AppendInt16(nil, consumerValueVersion)
	switch v := r.Value.(type) {
	case nil:
		return key, nil
	case *streams.Epoch:
		return key, appendStreamsEpoch(b, v)
	case *streams.Profile:
		b = appendStreamsProfile(b, v)
	case int32:
		b = kbin.AppendInt32(b, v)
	case streams.Tasks:
		b = appendTasks(b, v, nil)
	case *streams.Position:
		b = kbin.AppendInt32(b, v.Epoch)
		b = kbin.AppendInt32(b, v.Previous)
		b = kbin.AppendInt8(b, int8(v.State))
		b = appendTasks(b, v.Assigned, v)
		b = appendTasks(b, v.Revoking, v)
	case *streams.Topology:
		b = appendArray(kbin.AppendInt32(b, v.Epoch), v.Subtopologies, appendSubtopology)
	}
	return key, noTags(b)
}

func appendArray[T any](b []byte, items []T, appendOne func([]byte, T) []byte) []byte {
	b = kbin.AppendCompactArrayLen(b, len(items))
	for _, item := range items {
		b = appendOne(b, item)
	}
	return b
}

func appendPair(b []byte, p streams.Pair) []byte {
	return noTags(kbin.AppendCompactString(kbin.AppendCompactString(b, p.Key), p.Value))
}

func appendStreamsEpoch(b []byte, e *streams.Epoch) []byte {
	b = kbin.AppendInt64(kbin.AppendInt32(b, e.Epoch), e.TopicHash)
	configs := []streams.Pair{{Key: standbysConfig, Value: fmt.Sprint(e.Standbys)}}
	tagged := [][]byte{kbin.AppendInt32(nil, e.Validated), appendArray(nil, configs, appendPair)}
	b = kbin.AppendUvarint(b, uint32(len(tagged)))
	for number, field := range tagged {
		b = kbin.AppendUvarint(b, uint32(number))
		b = append(kbin.AppendUvarint(b, uint32(len(field))), field...)
	}
	return b
}

func appendStreamsProfile(b []byte, p *streams.Profile) []byte {
	b = kbin.AppendCompactNullableString(b, nullable(p.InstanceID))
	b = kbin.AppendCompactNullableString(b, nullable(p.RackID))
	b = kbin.AppendCompactString(b, p.ClientID)
	b = kbin.AppendCompactString(b, p.ClientHost)
	b = kbin.AppendInt32(b, int32(p.RebalanceTimeout))
	b = kbin.AppendInt32(b, p.TopologyEpoch)
	b = kbin.AppendCompactString(b, p.ProcessID)
	if p.Endpoint == (streams.Endpoint{}) {
		b = kbin.AppendInt8(b, -1)
	} else {
		b = kbin.AppendCompactString(kbin.AppendInt8(b, 1), p.Endpoint.Host)
		b = noTags(kbin.AppendUint16(b, p.Endpoint.Port))
	}
	return appendArray(b, p.Tags, appendPair)
}

// appendTasks writes one list for each role. With a position, active tasks carry their assignment epochs.
func appendTasks(b []byte, tasks streams.Tasks, p *streams.Position) []byte {
	for role := streams.Active; role <= streams.Warmup; role++ {
		b = appendArray(b, tasks.Lists(role), func(b []byte, list streams.TaskList) []byte {
			b = appendArray(kbin.AppendCompactString(b, list.Subtopology), list.Partitions, kbin.AppendInt32)
			if p == nil || role != streams.Active {
				return noTags(b)
			}
			epochs := appendArray(nil, list.Partitions, func(b []byte, n int32) []byte {
				return kbin.AppendInt32(b, p.Since[streams.Task{Subtopology: list.Subtopology, Partition: n}])
			})
			return append(tag(b, len(epochs)), epochs...)
		})
	}
	return b
}

func appendSubtopology(b []byte, s streams.Subtopology) []byte {
	b = appendStrings(kbin.AppendCompactString(b, s.ID), s.Sources)
	b = kbin.AppendCompactArrayLen(b, 0) // source patterns
	b = appendArray(b, s.Changelogs, appendInternalTopic)
	b = appendStrings(b, s.RepartitionSinks)
	b = appendArray(b, s.RepartitionSources, appendInternalTopic)
	return noTags(appendArray(b, s.Copartitions, func(b []byte, c streams.Copartition) []byte {
		b = appendArray(b, c.Sources, kbin.AppendInt16)
		b = kbin.AppendCompactArrayLen(b, 0) // source patterns
		return noTags(appendArray(b, c.RepartitionSources, kbin.AppendInt16))
	}))
}

func appendInternalTopic(b []byte, t streams.InternalTopic) []byte {
	b = kbin.AppendInt32(kbin.AppendCompactString(b, t.Name), t.Partitions)
	return noTags(appendArray(kbin.AppendInt16(b, t.ReplicationFactor), t.Configs, appendPair))
}

func decodeStreams(kind int16, key, value []byte, at types.Millis) (group.Record, error) {
	k := kbin.Reader{Src: key[2:]}
	r := group.StreamsRecord{Group: k.String()}
	r.Kind = int8(kind)
	if streamsKeyHasMember[kind] {
		r.Name = k.String()
	}
	if err := k.Complete(); err != nil {
		return nil, fmt.Errorf("key of kind %d: %w", kind, err)
	}
	if value == nil {
		return r, nil
	}
	if err := valueVersion(value, consumerValueVersion); err != nil {
		return nil, fmt.Errorf("group %q, kind %d: %w", r.Group, kind, err)
	}
	v := valueReader{kbin.Reader{Src: value[2:]}}
	r.Value = v.streamsValue(r.Kind, at)
	if err := v.Complete(); err != nil {
		return nil, fmt.Errorf("group %q, kind %d: %w", r.Group, kind, err)
	}
	if t, isTopology := r.Value.(*streams.Topology); isTopology && t.Validate() != nil {
		return nil, fmt.Errorf("group %q has an invalid topology", r.Group)
	}
	return r, nil
}

func (v *valueReader) streamsValue(kind int8, at types.Millis) (value any) {
	switch kind {
	case streams.KindEpoch:
		return v.streamsEpoch(at)
	case streams.KindProfile:
		value = v.streamsProfile()
	case streams.KindTargetEpoch:
		value = v.Int32()
	case streams.KindTarget:
		value = v.tasks(map[streams.Task]int32{})
	case streams.KindPosition:
		p := &streams.Position{Epoch: v.Int32(), Previous: v.Int32(), State: streams.MemberState(v.Int8())}
		p.Since = map[streams.Task]int32{}
		p.Assigned = v.tasks(p.Since)
		p.Revoking = v.tasks(p.Since)
		value = p
	case streams.KindTopology:
		value = &streams.Topology{Epoch: v.Int32(), Subtopologies: readArray(v, v.subtopology)}
	}
	v.tags(nil)
	return value
}

func readArray[T any](v *valueReader, readOne func() T) (items []T) {
	for n := v.CompactArrayLen(); n > 0 && v.Ok(); n-- {
		items = append(items, readOne())
	}
	return items
}

func (v *valueReader) pair() streams.Pair {
	p := streams.Pair{Key: v.CompactString(), Value: v.CompactString()}
	v.tags(nil)
	return p
}

func (v *valueReader) streamsEpoch(at types.Millis) *streams.Epoch {
	e := &streams.Epoch{Epoch: v.Int32(), TopicHash: v.Int64(), Validated: -1, Time: at}
	for n := v.Uvarint(); n > 0 && v.Ok(); n-- {
		number := v.Uvarint()
		field := &valueReader{kbin.Reader{Src: v.Span(int(v.Uvarint()))}}
		switch number {
		case 0:
			e.Validated = field.Int32()
		case 1:
			for _, c := range readArray(field, field.pair) {
				if standbys, err := strconv.ParseInt(c.Value, 10, 32); err == nil && c.Key == standbysConfig {
					e.Standbys = int32(standbys)
				}
			}
		}
	}
	return e
}

func (v *valueReader) streamsProfile() *streams.Profile {
	p := &streams.Profile{
		InstanceID: text(v.CompactNullableString()), RackID: text(v.CompactNullableString()),
		ClientID: v.CompactString(), ClientHost: v.CompactString(),
		RebalanceTimeout: types.Millis(v.Int32()), TopologyEpoch: v.Int32(), ProcessID: v.CompactString(),
	}
	hasEndpoint := v.Int8() >= 0
	if hasEndpoint {
		p.Endpoint = streams.Endpoint{Host: v.CompactString(), Port: v.Uint16()}
		v.tags(nil)
	}
	p.Tags = readArray(v, v.pair)
	return p
}

// tasks reads the lists of all roles, and adds the assignment epochs to since.
func (v *valueReader) tasks(since map[streams.Task]int32) streams.Tasks {
	tasks := streams.Tasks{}
	for role := streams.Active; role <= streams.Warmup; role++ {
		for n := v.CompactArrayLen(); n > 0 && v.Ok(); n-- {
			subtopology := v.CompactString()
			partitions := readArray(v, v.Int32)
			var epochs []int32
			v.tags(func(field *valueReader) { epochs = readArray(field, field.Int32) })
			for i, partition := range partitions {
				task := streams.Task{Subtopology: subtopology, Partition: partition}
				tasks[task] = role
				if i < len(epochs) {
					since[task] = epochs[i]
				}
			}
		}
	}
	return tasks
}

func (v *valueReader) subtopology() streams.Subtopology {
	s := streams.Subtopology{ID: v.CompactString(), Sources: readArray(v, v.CompactString)}
	readArray(v, v.CompactString) // source patterns
	s.Changelogs = readArray(v, v.internalTopic)
	s.RepartitionSinks = readArray(v, v.CompactString)
	s.RepartitionSources = readArray(v, v.internalTopic)
	s.Copartitions = readArray(v, func() (c streams.Copartition) {
		c.Sources = readArray(v, v.Int16)
		readArray(v, v.Int16) // source patterns
		c.RepartitionSources = readArray(v, v.Int16)
		v.tags(nil)
		return c
	})
	v.tags(nil)
	return s
}

func (v *valueReader) internalTopic() streams.InternalTopic {
	t := streams.InternalTopic{Name: v.CompactString(), Partitions: v.Int32(), ReplicationFactor: v.Int16(), Configs: readArray(v, v.pair)}
	v.tags(nil)
	return t
}
