package txnlog

import (
	"github.com/twmb/franz-go/pkg/kbin"

	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/types"
)

// entry is one version of a transactional id, encoded alike in memory and in the checkpoint.
type entry struct {
	id []byte
	// value is an encoded instance. It is empty if the id was removed.
	value []byte
	// size counts the entry's bytes. It is 0 if the entry is malformed.
	size int
}

func appendEntry(to []byte, id string, value []byte) []byte {
	return kbin.AppendCompactBytes(kbin.AppendCompactString(to, id), value)
}

func parseEntry(data []byte) entry {
	r := kbin.Reader{Src: data}
	e := entry{id: r.CompactBytes(), value: r.CompactBytes()}
	if r.Ok() {
		e.size = len(data) - len(r.Src)
	}
	return e
}

func (e entry) producer() types.ProducerID {
	id, _ := kbin.Varlong(e.value)
	return types.ProducerID(id)
}

func encodeInstance(in *adoption.Instance) []byte {
	b := appendNumbers(make([]byte, 0, 96), int64(in.ProducerID), int64(in.Previous), int64(in.Next), int64(in.Offset),
		int64(in.Epoch), int64(in.MinEpoch), int64(in.Timeout), int64(in.StartedBy))
	var flags byte
	for bit, set := range []bool{in.CommitsOffsets, in.Ended, in.Reused, in.Aborted, in.Adopted != nil, in.Commit != nil} {
		if set {
			flags |= 1 << bit
		}
	}
	b = appendPartitions(append(b, flags), in.Ongoing)
	if a := in.Adopted; a != nil {
		b = appendNumbers(b, int64(a.ProducerID), int64(a.Epoch))
	}
	if c := in.Commit; c != nil {
		b = appendPartitions(appendNumbers(b, int64(c.ProducerID), int64(c.Epoch)), c.Partitions)
	}
	return b
}

func (e entry) instance() *adoption.Instance {
	r := kbin.Reader{Src: e.value}
	producer := func() types.ProducerID { return types.ProducerID(r.Varlong()) }
	in := &adoption.Instance{
		ProducerID: producer(), Previous: producer(), Next: producer(), Offset: types.Offset(r.Varlong()),
		Epoch: int16(r.Varlong()), MinEpoch: int16(r.Varlong()),
		Timeout: types.Millis(r.Varlong()), StartedBy: types.Millis(r.Varlong()),
	}
	var adopted, committed bool
	flags := r.Int8()
	for bit, flag := range []*bool{&in.CommitsOffsets, &in.Ended, &in.Reused, &in.Aborted, &adopted, &committed} {
		*flag = flags&(1<<bit) != 0
	}
	in.Ongoing = readPartitions(&r)
	if adopted {
		in.Adopted = &adoption.Producer{ProducerID: producer(), Epoch: int16(r.Varlong())}
	}
	if committed {
		in.Commit = &adoption.Commit{ProducerID: producer(), Epoch: int16(r.Varlong()), Partitions: readPartitions(&r)}
	}
	return in
}

func appendNumbers(to []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		to = kbin.AppendVarlong(to, n)
	}
	return to
}

// appendPartitions writes a null topic where it equals the previous partition's.
func appendPartitions(to []byte, list []types.TopicPartition) []byte {
	to = kbin.AppendCompactArrayLen(to, len(list))
	for i, tp := range list {
		topic := &tp.Topic
		if i > 0 && list[i-1].Topic == tp.Topic {
			topic = nil
		}
		to = kbin.AppendVarint(kbin.AppendCompactNullableString(to, topic), tp.Partition)
	}
	return to
}

func readPartitions(r *kbin.Reader) (list []types.TopicPartition) {
	var topic string
	for range r.CompactArrayLen() {
		if next := r.CompactNullableString(); next != nil {
			topic = *next
		}
		list = append(list, types.TopicPartition{Topic: topic, Partition: r.Varint()})
	}
	return list
}
