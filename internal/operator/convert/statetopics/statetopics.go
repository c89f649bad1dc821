// Package statetopics turns the state of Tidemark's coordinators into the records of Kafka's internal topics.
//
// The old logs cannot be handed over: share groups are stored differently, and earlier releases wrote
// records that Kafka cannot load or compact.
package statetopics

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/operator/convert/kafkadir"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/logread"
)

// Kafka's internal topics.
const (
	Offsets      = coordinator.OffsetsTopic
	Transactions = transactions.StateTopic
	ShareState   = "__share_group_state"
)

// State is what one partition of an internal topic holds.
type State struct {
	// Records replace the partition's log.
	Records []kafkadir.Record
	// Offsets are the committed offsets among them.
	Offsets []group.OffsetRecord
	// Shares belong into ShareState, whose partitions other nodes may hold.
	Shares []group.SharePartition
}

// Read replays a partition of Offsets or Transactions.
func Read(topic string, c *logread.Cursor, image *meta.Image) (State, error) {
	if topic == Transactions {
		return readTransactions(c)
	}
	contents, epochs, err := coordinator.ReadContents(c, image)
	return fromGroups(contents, epochs, image), err
}

func fromGroups(contents group.Contents, epochs map[types.ProducerID]int16, image *meta.Image) State {
	s := State{Shares: contents.Shares}
	for _, r := range contents.Records {
		if offset, ok := r.(group.OffsetRecord); ok {
			s.Offsets = append(s.Offsets, offset)
		}
		s.Records = append(s.Records, encodeGroupRecord(r))
	}
	s.Records = append(s.Records, initializedTopics(contents.Shares, func(name string) types.TopicID {
		t, _ := image.TopicByName(name)
		return t.ID
	})...)
	for _, p := range contents.Pending {
		r := encodeGroupRecord(p.OffsetRecord)
		r.Producer = &batch.Producer{ID: p.ProducerID, Epoch: epochs[p.ProducerID]}
		s.Records = append(s.Records, r)
	}
	return s
}

// encodeGroupRecord leaves out Tidemark's own tagged fields.
func encodeGroupRecord(r group.Record) kafkadir.Record {
	if offset, ok := r.(group.OffsetRecord); ok {
		plain := *offset.Value
		plain.Awaited, plain.Delivery = 0, nil
		offset.Value = &plain
		r = offset
	}
	key, value := coordinator.EncodeRecord(r)
	return kafkadir.Record{Key: key, Value: value}
}

func readTransactions(c *logread.Cursor) (s State, err error) {
	ids := map[string]*transaction.Metadata{}
	var scratch batch.Scratch
	for c.Next() {
		if c.Header.IsControl() {
			continue
		}
		it := batch.Records(c.Raw, &scratch)
		for it.Next() {
			r, err := transactions.DecodeRecord(it.Record.Key, it.Record.Value)
			switch {
			case err != nil: // the coordinator skips it too
			case r.Value == nil:
				delete(ids, r.ID)
			default:
				r.Value.Origin = transaction.Origin{}
				ids[r.ID] = r.Value
			}
		}
		if it.Err() != nil {
			return s, it.Err()
		}
	}
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		key, value := transactions.EncodeRecord(transaction.Record{ID: id, Value: ids[id]})
		s.Records = append(s.Records, kafkadir.Record{Key: key, Value: value})
	}
	return s, c.Err()
}

// Digest identifies the state, so that replicas can be compared.
func (s State) Digest() string {
	sum := sha256.New()
	for _, r := range s.Records {
		fmt.Fprintf(sum, "%d %d %v %s%s", len(r.Key), len(r.Value), r.Producer, r.Key, r.Value)
	}
	fmt.Fprint(sum, s.Shares)
	return base64.RawURLEncoding.EncodeToString(sum.Sum(nil)[:16])
}
