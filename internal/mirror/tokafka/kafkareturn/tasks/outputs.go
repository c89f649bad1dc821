package tasks

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
)

// stateReaders is how many partitions of the coordinators' log are read at once.
const stateReaders = 8

// output is a topic to which a producer has committed a transaction, with or without offsets.
type output struct {
	topic      string
	hasOffsets bool
}

// producerOutputs describes one producer's committed transactions.
type producerOutputs struct {
	// topics is empty if compaction may have removed some of them.
	topics map[output]bool
	// withoutOffsets has the epochs of those that have their own, and have committed no offsets.
	withoutOffsets []int16
}

// Outputs is what the coordinators' log says of each producer.
type Outputs map[types.ProducerID]producerOutputs

// AddTo sets Always and Never, and narrows Shared, which decides more transactions.
func (all Outputs) AddTo(commits []writeback.OffsetCommit) {
	for i, c := range commits {
		commits[i].Always = all.only(c.Producer, true)
		commits[i].Never = all.only(c.Producer, false)
		commits[i].Shared = c.Shared.Without(writeback.EpochsOf(all[c.Producer].withoutOffsets...))
	}
}

// only returns the topics that a producer has written in just one kind of transaction, sorted.
func (all Outputs) only(producer types.ProducerID, hasOffsets bool) (topics []string) {
	for o := range all[producer].topics {
		if o.hasOffsets == hasOffsets && !all[producer].topics[output{topic: o.topic, hasOffsets: !hasOffsets}] {
			topics = append(topics, o.topic)
		}
	}
	slices.Sort(topics)
	return topics
}

// ReadOutputs reads the coordinators' log back to a time. With an error, it returns what it could read.
func ReadOutputs(ctx context.Context, kafka source.Writer, since types.Millis) (Outputs, error) {
	view, err := kafkastate.ReadView(ctx, kafka, []string{transactions.StateTopic})
	state := view.Topics[transactions.StateTopic]
	if err != nil || state == nil {
		return nil, err
	}
	var parts []types.TopicPartition
	for n := range state.Partitions {
		parts = append(parts, types.TopicPartition{Topic: transactions.StateTopic, Partition: int32(n)})
	}
	all := Outputs{}
	var mu sync.Mutex
	var readers errgroup.Group
	readers.SetLimit(stateReaders)
	for tp, b := range view.Bounds(ctx, kafka, parts) {
		readers.Go(func() error {
			if b.Err != nil {
				return b.Err
			}
			v := &Visit{Ctx: ctx, lane: &lane{Client: kafka}, View: view, Part: Part{TopicPartition: tp}}
			found, err := collectOutputs(v.KafkaLog(b.Start, b.High), since)
			if err != nil {
				return fmt.Errorf("%s: %w", tp, err)
			}
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(all, found)
			return nil
		})
	}
	err = readers.Wait()
	return all, err
}

// collectOutputs reads one partition of the coordinators' log, which has all transactions of its producers.
func collectOutputs(l logcopy.Log, since types.Millis) (Outputs, error) {
	found := Outputs{}
	var scratch batch.Scratch
	compacted, err := readBackward(l, since, func(h *batch.Header, raw []byte) error {
		if h.IsControl() {
			return nil
		}
		it := batch.Records(raw, &scratch)
		for it.Next() {
			r, err := transactions.DecodeRecord(it.Record.Key, it.Record.Value)
			if err != nil {
				return err
			}
			if m := r.Value; m != nil && m.State == transaction.PrepareCommit {
				found.add(m)
			}
		}
		return it.Err()
	}, func(compacted bool) bool { return !compacted })
	if compacted {
		for _, p := range found {
			clear(p.topics)
		}
	}
	return found, err
}

func (all Outputs) add(m *transaction.Metadata) {
	p, hasOffsets := all[m.ProducerID], m.HasOffsets()
	if p.topics == nil {
		p.topics = map[output]bool{}
	}
	for _, tp := range m.Partitions {
		p.topics[output{topic: tp.Topic, hasOffsets: hasOffsets}] = true
	}
	if m.Bumps && !hasOffsets {
		p.withoutOffsets = append(p.withoutOffsets, m.Epoch)
	}
	all[m.ProducerID] = p
}
