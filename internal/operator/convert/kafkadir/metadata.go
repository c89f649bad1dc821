package kafkadir

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// Version is the release of Kafka for which the directory is written. Bootstrap records are not a public
// interface, so another one needs a test that starts it.
const Version = "4.4"

const (
	metadataDir   = "__cluster_metadata-0"
	bootstrapFile = "00000000000000000000-0000000000.checkpoint"
	// batchBytes is the size at which a batch of generated records ends.
	batchBytes = 256 << 10
)

// The types of Kafka's metadata records.
const (
	topicRecord           = 2
	partitionRecord       = 3
	configRecord          = 4
	removeTopicRecord     = 9
	delegationTokenRecord = 10
	scramRecord           = 11
	featureRecord         = 12
	quotaRecord           = 14
	producerIDsRecord     = 15
	aclRecord             = 18
	removeACLRecord       = 19
	removeScramRecord     = 22
	endTransactionRecord  = 24
)

// Resource is the type of what has configs.
type Resource int8

// The resources, by Kafka's numbers.
const (
	TopicResource  Resource = 2
	BrokerResource Resource = 4
	GroupResource  Resource = 32
)

// Metadata collects the records that Kafka's first controller appends to its empty log.
type Metadata struct{ values [][]byte }

// NewMetadata begins with the default feature levels of Version. Eligible leader replicas stay off: with
// them a broker's first registration counts as an unclean shutdown, which empties its ISRs.
func NewMetadata() *Metadata {
	m := &Metadata{}
	for _, f := range []struct {
		name  string
		level int16
	}{{"metadata.version", 33}, {"group.version", 1}, {"share.version", 2}, {"streams.version", 1},
		{"transaction.version", 2}} {
		m.add(featureRecord, 0, kbin.AppendInt16(kbin.AppendCompactString(nil, f.name), f.level))
	}
	return m
}

func (m *Metadata) add(kind, version byte, fields []byte) {
	const frameVersion, noTags = 1, 0
	m.values = append(m.values, slices.Concat([]byte{frameVersion, kind, version}, fields, []byte{noTags}))
}

// Topic must precede the topic's partitions and configs.
func (m *Metadata) Topic(name string, id types.TopicID) {
	m.add(topicRecord, 0, kbin.AppendUuid(kbin.AppendCompactString(nil, name), id))
}

// Partition adds a partition without a leader. Only its first replica is in sync: each first registration
// removes its broker from larger ISRs, so that the last broker to start would lead everything.
func (m *Metadata) Partition(topic types.TopicID, n int32, replicas []types.BrokerID, dirs []types.TopicID,
	epoch types.LeaderEpoch) {
	b := kbin.AppendUuid(kbin.AppendInt32(nil, n), topic)
	for _, list := range [][]types.BrokerID{replicas, replicas[:1], nil, nil} { // then those being removed and added
		b = kbin.AppendCompactArrayLen(b, len(list))
		for _, id := range list {
			b = kbin.AppendInt32(b, int32(id))
		}
	}
	b = kbin.AppendInt32(b, int32(types.NoBroker))
	b = kbin.AppendInt32(b, int32(epoch))
	b = kbin.AppendInt32(b, 0) // the partition epoch
	b = kbin.AppendCompactArrayLen(b, len(dirs))
	for _, dir := range dirs {
		b = kbin.AppendUuid(b, dir)
	}
	m.add(partitionRecord, 1, b)
}

// Configs adds those of one resource. The name of the brokers' default is empty.
func (m *Metadata) Configs(resource Resource, name string, configs map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		b := kbin.AppendCompactString([]byte{byte(resource)}, name)
		m.add(configRecord, 0, kbin.AppendCompactString(kbin.AppendCompactString(b, key), configs[key]))
	}
}

// Scram adds a user's credential.
func (m *Metadata) Scram(r *meta.ScramRecord) {
	mechanism := map[string]int8{meta.ScramSHA256: 1, meta.ScramSHA512: 2}[r.Mechanism]
	b := kbin.AppendInt8(kbin.AppendCompactString(nil, r.User), mechanism)
	for _, field := range [][]byte{r.Salt, r.StoredKey, r.ServerKey} {
		b = kbin.AppendCompactBytes(b, field)
	}
	m.add(scramRecord, 0, kbin.AppendInt32(b, r.Iterations))
}

// Quota adds one client quota.
func (m *Metadata) Quota(e meta.Entity, key string, value float64) {
	var parts []byte
	count := 0
	for _, part := range []struct {
		kind     string
		selector meta.Selector
	}{{"user", e.User}, {"client-id", e.Client}} {
		if part.selector == "" {
			continue
		}
		var name *string // null selects the default
		if text, named := part.selector.Name(); named {
			name = &text
		}
		parts = append(kbin.AppendCompactNullableString(kbin.AppendCompactString(parts, part.kind), name), 0)
		count++
	}
	b := append(kbin.AppendCompactArrayLen(nil, count), parts...)
	m.add(quotaRecord, 0, kbin.AppendBool(kbin.AppendFloat64(kbin.AppendCompactString(b, key), value), false))
}

// ACL adds an entry, whose id is the same on every node.
func (m *Metadata) ACL(a acl.Binding) {
	b := kbin.AppendInt8(kbin.AppendUuid(nil, DeriveID(a.ID())), int8(a.Resource))
	b = kbin.AppendInt8(kbin.AppendCompactString(b, a.Name), int8(a.Pattern))
	b = kbin.AppendCompactString(kbin.AppendCompactString(b, a.Principal), a.Host)
	m.add(aclRecord, 0, append(b, byte(a.Operation), byte(a.Permission)))
}

// ProducerIDs sets the next producer id. Without it Kafka would begin at 0 again, and drop a new
// producer's records as the retries of an old one.
func (m *Metadata) ProducerIDs(next types.ProducerID) {
	b := kbin.AppendInt64(kbin.AppendInt32(nil, int32(types.NoBroker)), int64(types.NoBrokerEpoch))
	m.add(producerIDsRecord, 0, kbin.AppendInt64(b, int64(next)))
}

// Digest identifies the records.
func (m *Metadata) Digest() []byte {
	sum := sha256.New()
	for _, value := range m.values {
		sum.Write(value)
	}
	return sum.Sum(nil)
}

// DeriveID returns a UUID that depends only on a text, and whose text form does not look like a flag.
func DeriveID(text string) (id types.TopicID) {
	sum := sha256.Sum256([]byte(text))
	copy(id[:], sum[:])
	id[0] &= 0x7f
	return id
}

// snapshot returns the records between a Raft snapshot's header and footer.
func (m *Metadata) snapshot(at types.Millis) (file []byte, err error) {
	const header, footer = 3, 4
	next := types.Offset(0)
	finish := func(b *batch.Builder) {
		raw, buildErr := b.Build()
		err = errors.Join(err, buildErr)
		file = append(file, raw...)
		next += types.Offset(b.Count())
	}
	control := func(kind uint16, value []byte) {
		b := batch.NewBuilder(batch.BuilderOptions{BaseOffset: next, Control: true})
		b.Append(at, binary.BigEndian.AppendUint16([]byte{0, 0}, kind), value)
		finish(b)
	}
	control(header, make([]byte, 2+8+1)) // version, last timestamp, tags
	for rest := m.values; len(rest) > 0; {
		b := batch.NewBuilder(batch.BuilderOptions{BaseOffset: next})
		for ; len(rest) > 0 && b.Size() < batchBytes; rest = rest[1:] {
			b.Append(at, nil, rest[0])
		}
		finish(b)
	}
	control(footer, make([]byte, 2+1))
	return file, err
}
