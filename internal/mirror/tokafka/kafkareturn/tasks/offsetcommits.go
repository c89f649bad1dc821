package tasks

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/statelog"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
)

// commitsPerStep is how many offsets of Kafka's offsets topic are read before their age is checked.
const commitsPerStep = 10_000

// OffsetsPartition returns the partition of Kafka's offsets topic that holds a group.
func OffsetsPartition(group string, offsets *source.Topic) types.TopicPartition {
	return txnhistory.OffsetsPartition(int(statelog.PartitionFor(group, int32(len(offsets.Partitions)))))
}

// ReadCommits reads the transactional offset commits from the partitions of Kafka's offsets topic
// that hold the groups. It reads the newest of each partition, and back to since at least.
func ReadCommits(
	ctx context.Context, kafka source.Writer, groups []string, since types.Millis,
) (commits writeback.Commits, err error) {
	view, err := kafkastate.ReadView(ctx, kafka, []string{txnhistory.OffsetsTopic})
	offsets := view.Topics[txnhistory.OffsetsTopic]
	if err != nil || offsets == nil {
		return commits, err
	}
	var parts []types.TopicPartition
	for _, g := range groups {
		if tp := OffsetsPartition(g, offsets); !slices.Contains(parts, tp) {
			parts = append(parts, tp)
		}
	}
	bounds := view.Bounds(ctx, kafka, parts)
	found := make([]writeback.Commits, len(parts))
	err = source.Overlap(ctx, len(parts), stateReaders, func(i int) error {
		b := bounds[parts[i]]
		if b.Err != nil {
			return b.Err
		}
		v := &Visit{Ctx: ctx, lane: &lane{Client: kafka}, View: view, Part: Part{TopicPartition: parts[i]}}
		own, err := collectCommits(v.KafkaLog(b.Start, b.High), since)
		if err != nil {
			return fmt.Errorf("%s: %w", parts[i], err)
		}
		found[i] = own
		return nil
	})
	for _, own := range found {
		commits.List = append(commits.List, own.List...)
		commits.Incomplete = commits.Incomplete || own.Incomplete
	}
	return commits, err
}

// readBackward visits a log in steps from its end, each in the log's order, until it has passed a time or afterStep
// returns false. It reports whether compaction may have removed records that were written since.
func readBackward(
	l logcopy.Log, since types.Millis, visit func(*batch.Header, []byte) error, afterStep func(compacted bool) bool,
) (compacted bool, err error) {
	end, step := l.End, types.Offset(commitsPerStep)
	for oldest := types.Millis(math.MaxInt64); l.End > l.Start && oldest >= since; {
		from := max(l.Start, l.End-step)
		next, batches := from, 0
		err := logcopy.EachBatch(l, from, func(h *batch.Header, raw []byte) error {
			hasGap := h.BaseOffset > next || types.Offset(h.RecordsCount) < h.NextOffset()-h.BaseOffset
			compacted = compacted || hasGap && h.MaxTimestamp >= since
			oldest, next = min(oldest, h.MaxTimestamp), h.NextOffset()
			batches++
			return visit(h, raw)
		})
		if err != nil {
			return false, err
		}
		compacted = compacted || next < l.End && l.End < end // the gap precedes the previous step
		if !afterStep(compacted) {
			break
		}
		if batches == 0 { // compaction can leave a billion offsets without a record
			step *= 2
		}
		l.End = from
	}
	return compacted, nil
}

// commitKey identifies a writeback.OffsetCommit.
type commitKey struct {
	producer     types.ProducerID
	group, topic string
}

// pendingCommit waits for its transaction's marker.
type pendingCommit struct {
	commitKey
	epoch int16
}

// commitReader pairs the commits in one partition of the offsets topic with their markers.
type commitReader struct {
	single, shared map[commitKey][]int16
	open           map[types.ProducerID]map[pendingCommit]bool
	// first has each producer's first marker in this step, and later that of the steps before, which follow in the log.
	first, later map[types.ProducerID]batch.Marker
	// spans have the epochs from each producer's first commit under a leader to its last, and paired those of the markers
	// that have completed commits.
	spans   map[types.ProducerID]map[types.LeaderEpoch]writeback.EpochRange
	paired  map[types.ProducerID][]int16
	scratch batch.Scratch
}

// mayBeCut returns the epochs of the transactions whose commits a crash may have cut from the log, while leaving their
// output. A marker proves nothing about earlier epochs, because the coordinator writes one after the crash.
func (r *commitReader) mayBeCut(producer types.ProducerID) writeback.Epochs {
	spans := writeback.Epochs{}.Union(slices.Collect(maps.Values(r.spans[producer])))
	var intact writeback.Epochs
	for _, span := range r.spans[producer] {
		if span.First < span.Last { // a marker with the first epoch ends the transaction before the span
			intact = intact.Union(writeback.Epochs{{First: span.First + 1, Last: span.Last}})
		}
	}
	return writeback.EpochsAfter(spans[0].First).Without(intact).Without(writeback.EpochsOf(r.paired[producer]...))
}

func (r *commitReader) extendSpan(h *batch.Header) {
	if r.spans[h.ProducerID] == nil {
		r.spans[h.ProducerID] = map[types.LeaderEpoch]writeback.EpochRange{}
	}
	span, found := r.spans[h.ProducerID][h.PartitionLeaderEpoch]
	if !found {
		span.First = h.ProducerEpoch
	}
	span.First, span.Last = min(span.First, h.ProducerEpoch), max(span.Last, h.ProducerEpoch)
	r.spans[h.ProducerID][h.PartitionLeaderEpoch] = span
}

// collectCommits returns the commits of one partition.
func collectCommits(l logcopy.Log, since types.Millis) (commits writeback.Commits, err error) {
	r := &commitReader{
		single: map[commitKey][]int16{}, shared: map[commitKey][]int16{}, open: map[types.ProducerID]map[pendingCommit]bool{},
		first: map[types.ProducerID]batch.Marker{}, later: map[types.ProducerID]batch.Marker{},
		spans: map[types.ProducerID]map[types.LeaderEpoch]writeback.EpochRange{}, paired: map[types.ProducerID][]int16{},
	}
	commits.Incomplete, err = readBackward(l, since, r.add, func(bool) bool {
		r.endStep()
		return true
	})
	for key, single := range r.single {
		shared := writeback.EpochsOf(r.shared[key]...).Union(r.mayBeCut(key.producer))
		commits.List = append(commits.List, writeback.OffsetCommit{
			Producer: key.producer, Group: key.group, Topic: key.topic, Single: writeback.EpochsOf(single...), Shared: shared,
		})
	}
	return commits, err
}

func (r *commitReader) add(h *batch.Header, raw []byte) error {
	if !h.IsTransactional() || h.RecordsCount == 0 {
		return nil
	}
	if h.IsControl() {
		marker, err := batch.ParseMarker(raw)
		if _, seen := r.first[h.ProducerID]; !seen {
			r.first[h.ProducerID] = marker
		}
		r.end(marker)
		return err
	}
	r.extendSpan(h)
	if r.open[h.ProducerID] == nil {
		r.open[h.ProducerID] = map[pendingCommit]bool{}
	}
	it := batch.Records(raw, &r.scratch)
	for it.Next() {
		offset, err := coordinator.DecodeOffset(it.Record.Key, it.Record.Value)
		if err != nil {
			return err
		}
		if offset == nil {
			continue
		}
		key := commitKey{producer: h.ProducerID, group: offset.Group, topic: offset.Topic}
		r.open[h.ProducerID][pendingCommit{commitKey: key, epoch: h.ProducerEpoch}] = true
		if _, listed := r.single[key]; !listed { // even an aborted commit shows that an application reads the topic
			r.single[key] = nil
		}
	}
	return it.Err()
}

func (r *commitReader) end(marker batch.Marker) {
	for c := range r.open[marker.ProducerID] {
		switch {
		case marker.Kind != batch.Commit:
		case marker.ProducerEpoch > c.epoch:
			r.single[c.commitKey] = appendEpoch(r.single[c.commitKey], marker.ProducerEpoch)
			r.paired[c.producer] = appendEpoch(r.paired[c.producer], marker.ProducerEpoch)
		default:
			r.shared[c.commitKey] = appendEpoch(r.shared[c.commitKey], marker.ProducerEpoch)
		}
	}
	delete(r.open, marker.ProducerID)
}

func (r *commitReader) endStep() {
	for producer, pending := range r.open {
		if marker, ended := r.later[producer]; ended {
			r.end(marker)
			continue
		}
		for c := range pending { // other partitions may have its marker
			r.shared[c.commitKey] = appendEpoch(r.shared[c.commitKey], c.epoch)
		}
	}
	maps.Copy(r.later, r.first)
	clear(r.first)
	clear(r.open)
}
