package meta

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/types"
)

// The source's offsets change with every fetch. A broker saves those of all
// its busy partitions in a few shared records, instead of rewriting each partition's record.

// SourceOffsetsVersion is the version of a SourceOffsetsRecord.
const SourceOffsetsVersion = 1

// sourceOffsetsBuckets is how many records a broker has at most.
const sourceOffsetsBuckets = 16

// SourceOffsets are a source partition's log start and end, and when that end was seen.
type SourceOffsets struct {
	Start, End types.Offset
	SeenAt     types.Millis
}

// SavedOffsets are the source offsets that the leader of a mirrored partition has seen.
type SavedOffsets struct {
	ID PartitionID
	// LeaderEpoch is the local one in which they were seen. The highest wins.
	LeaderEpoch types.LeaderEpoch
	// After is the SourceSeenAt of the partition's record. The offsets count only while it has
	// that value, so anything that writes the source's offsets to the record supersedes them.
	After types.Millis
	SourceOffsets
}

// SourceOffsetsID names one of a broker's records.
type SourceOffsetsID struct {
	Bucket int32
	Broker types.BrokerID
}

// SourceOffsetsRecord holds what one broker has saved for the partitions of one bucket.
type SourceOffsetsRecord struct {
	V int `json:"v"`
	// Packed is the stored form of the list.
	Packed []byte `json:"packed"`
}

// sourceOffsetsList is a decoded record, sorted by partition.
type sourceOffsetsList struct{ saved []SavedOffsets }

type sourceOffsetsEntry = Entry[SourceOffsetsID, sourceOffsetsList]

// SourceOffsetsOf names the record in which a broker saves a partition's offsets.
func SourceOffsetsOf(broker types.BrokerID, id PartitionID) SourceOffsetsID {
	return SourceOffsetsID{Bucket: (int32(id.Topic[0]) + id.Number/256) % sourceOffsetsBuckets, Broker: broker}
}

// Compare orders by bucket, then broker.
func (a SourceOffsetsID) Compare(b SourceOffsetsID) int {
	return slices.Compare([]int32{a.Bucket, int32(a.Broker)}, []int32{b.Bucket, int32(b.Broker)})
}

// SourceOffsets is the key of a SourceOffsetsRecord.
func (k Keys) SourceOffsets(id SourceOffsetsID) string {
	return fmt.Sprintf("%ssource-offsets/%d/%d", k.root, id.Broker, id.Bucket)
}

func parseSourceOffsetsKey(key, arg string) (Key, error) {
	broker, bucket, _ := strings.Cut(arg, "/")
	id, err := parseNumber(key, broker)
	if err != nil {
		return Key{}, err
	}
	n, err := parseNumber(key, bucket)
	return Key{Kind: KeySourceOffsets, Broker: types.BrokerID(id), Bucket: n}, err
}

// EncodeSourceOffsets returns the value of a record. It sorts the list, in which no partition may occur twice.
func EncodeSourceOffsets(list []SavedOffsets) []byte {
	slices.SortFunc(list, func(a, b SavedOffsets) int { return comparePartitionID(a.ID, b.ID) })
	var b []byte
	var last SavedOffsets
	for i, s := range list {
		if i == 0 || s.ID.Topic != last.ID.Topic {
			b = append(binary.AppendVarint(b, -1), s.ID.Topic[:]...)
		}
		for _, n := range [...]int64{int64(s.ID.Number), int64(s.LeaderEpoch), int64(s.After - last.After), int64(s.SeenAt - last.SeenAt), int64(s.Start), int64(s.End - s.Start)} {
			b = binary.AppendVarint(b, n)
		}
		last = s
	}
	return encode(SourceOffsetsRecord{V: SourceOffsetsVersion, Packed: b})
}

func (r *SourceOffsetsRecord) check() error { return nil }

func decodeSourceOffsets(key string, data []byte) (*sourceOffsetsList, error) {
	rec, err := decode[SourceOffsetsRecord](key, data, SourceOffsetsVersion)
	if err != nil {
		return nil, err
	}
	saved, err := unpackSourceOffsets(rec.Packed)
	if err != nil {
		return nil, &ValueError{Key: key, Err: fmt.Errorf("%w: %w", ErrValue, err)}
	}
	return &sourceOffsetsList{saved}, nil
}

func unpackSourceOffsets(b []byte) (list []SavedOffsets, err error) {
	next := func() int64 {
		n, size := binary.Varint(b)
		if size <= 0 {
			err, size = errors.New("a number is incomplete"), len(b)
		}
		b = b[size:]
		return n
	}
	var s SavedOffsets
	for len(b) > 0 {
		number := next()
		if number == -1 && len(b) > len(s.ID.Topic) {
			b = b[copy(s.ID.Topic[:], b):]
			number = next()
		}
		s.ID.Number, s.LeaderEpoch = int32(number), types.LeaderEpoch(next())
		s.After += types.Millis(next())
		s.SeenAt += types.Millis(next())
		s.Start = types.Offset(next())
		s.End = s.Start + types.Offset(next())
		if err != nil {
			return nil, err
		}
		if s.ID.Number < 0 || len(list) > 0 && comparePartitionID(list[len(list)-1].ID, s.ID) >= 0 {
			return nil, fmt.Errorf("partition %d of topic id %s is out of order", number, s.ID.Topic)
		}
		list = append(list, s)
	}
	return slices.Clip(list), nil
}

// SavedSourceOffsets returns a record's list, which must not be changed, and the revision that a write of it compares.
func (i *Image) SavedSourceOffsets(id SourceOffsetsID) ([]SavedOffsets, Revision) {
	e, ok := i.sourceOffsets.get(id)
	switch {
	case !ok:
		return nil, 0
	case e.Record == nil:
		return nil, e.ModRevision
	}
	return e.Record.saved, e.ModRevision
}

// NewerSourceOffsets returns what has been saved of a mirrored partition's source since its
// record, of which m is a part, was last given the source's offsets. It is nil if nothing has.
func (i *Image) NewerSourceOffsets(id PartitionID, m *MirrorState) (newest *SavedOffsets) {
	first := SourceOffsetsOf(0, id)
	for key, e := range i.sourceOffsets.from(first) {
		if key.Bucket != first.Bucket || m == nil {
			break
		}
		if e.Record == nil {
			continue
		}
		n, found := slices.BinarySearchFunc(e.Record.saved, id, func(s SavedOffsets, id PartitionID) int { return comparePartitionID(s.ID, id) })
		if found && e.Record.saved[n].After == m.SourceSeenAt && (newest == nil || e.Record.saved[n].LeaderEpoch > newest.LeaderEpoch) {
			newest = &e.Record.saved[n]
		}
	}
	return newest
}

// SourceOffsets returns the newest offsets that the metadata has of a mirrored partition's source.
func (i *Image) SourceOffsets(id PartitionID, m *MirrorState) SourceOffsets {
	return m.SourceOffsets(i.NewerSourceOffsets(id, m))
}

// SourceOffsets returns the saved offsets if they still count, and otherwise the record's. saved may be nil.
func (m *MirrorState) SourceOffsets(saved *SavedOffsets) SourceOffsets {
	if saved != nil && saved.After == m.SourceSeenAt {
		return saved.SourceOffsets
	}
	return SourceOffsets{Start: m.SourceStart, End: m.SourceEnd, SeenAt: m.SourceSeenAt}
}

// MarshalJSON shows the list to people.
func (l *sourceOffsetsList) MarshalJSON() ([]byte, error) {
	rows := []map[string]any{}
	for _, s := range l.saved {
		rows = append(rows, map[string]any{"topicId": s.ID.Topic, "partition": s.ID.Number, "epoch": s.LeaderEpoch, "after": s.After,
			"sourceStart": s.Start, "sourceEnd": s.End, "sourceSeenAt": s.SeenAt})
	}
	return encode(map[string]any{"v": SourceOffsetsVersion, "partitions": rows}), nil
}
