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

// outputs are by producer.
type outputs map[types.ProducerID]map[output]bool

// addOutputs sets Always and Never from the coordinators' log, which decides the transactions that their epochs
// do not. After an error, it has done so for the commits that it could.
func addOutputs(ctx context.Context, kafka source.Writer, commits []writeback.OffsetCommit, since types.Millis) error {
	wanted := map[types.ProducerID]bool{}
	for _, c := range commits {
		wanted[c.Producer] = true
	}
	if len(wanted) == 0 {
		return nil
	}
	found, err := readOutputs(ctx, kafka, wanted, since)
	for i, c := range commits {
		commits[i].Always = found.only(c.Producer, true)
		commits[i].Never = found.only(c.Producer, false)
	}
	return err
}

// only returns the topics that a producer has written in just one kind of transaction, sorted.
func (all outputs) only(producer types.ProducerID, hasOffsets bool) (topics []string) {
	for o := range all[producer] {
		if o.hasOffsets == hasOffsets && !all[producer][output{topic: o.topic, hasOffsets: !hasOffsets}] {
			topics = append(topics, o.topic)
		}
	}
	slices.Sort(topics)
	return topics
}

func readOutputs(
	ctx context.Context, kafka source.Writer, wanted map[types.ProducerID]bool, since types.Millis,
) (outputs, error) {
	view, err := kafkastate.ReadView(ctx, kafka, []string{transactions.StateTopic})
	state := view.Topics[transactions.StateTopic]
	if err != nil || state == nil {
		return nil, err
	}
	var parts []types.TopicPartition
	for n := range state.Partitions {
		parts = append(parts, types.TopicPartition{Topic: transactions.StateTopic, Partition: int32(n)})
	}
	all := outputs{}
	var mu sync.Mutex
	var readers errgroup.Group
	readers.SetLimit(stateReaders)
	for tp, b := range view.Bounds(ctx, kafka, parts) {
		readers.Go(func() error {
			if b.Err != nil {
				return b.Err
			}
			v := &visit{ctx: ctx, lane: &lane{client: kafka}, view: view, Part: Part{TopicPartition: tp}}
			found, err := collectOutputs(v.kafkaLog(b.Start, b.High), wanted, since)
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

// collectOutputs reads one partition of the coordinators' log, which has all transactions of its producers. It returns
// nothing if compaction may have removed one since the given time.
func collectOutputs(l logcopy.Log, wanted map[types.ProducerID]bool, since types.Millis) (outputs, error) {
	found := outputs{}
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
			if m := r.Value; m != nil && m.State == transaction.PrepareCommit && wanted[m.ProducerID] {
				found.add(m)
			}
		}
		return it.Err()
	}, func() {})
	if err != nil || compacted {
		return nil, err
	}
	return found, nil
}

func (all outputs) add(m *transaction.Metadata) {
	if all[m.ProducerID] == nil {
		all[m.ProducerID] = map[output]bool{}
	}
	hasOffsets := m.HasOffsets()
	for _, tp := range m.Partitions {
		all[m.ProducerID][output{topic: tp.Topic, hasOffsets: hasOffsets}] = true
	}
}
