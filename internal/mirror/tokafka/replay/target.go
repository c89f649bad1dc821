package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// target is the partition that is written to.
type target struct {
	client    *kgo.Client
	leader    kmsg.Requestor // as of the last findEnds
	topic     string
	partition int32
	start     types.Offset
	end       types.Offset
	scanned   bool
	progress  func(at, end types.Offset)
}

const (
	// scanBytes is what a scan fetches in one round trip.
	scanBytes = 8 << 20
	// scanWait limits how long the fetch that one scan leaves waiting at the broker delays the next.
	scanWait = 100 * time.Millisecond
	// responseTime lets a fetch arrive at 50 KB/s, and scanPatience is how long a scan waits for its next record.
	responseTime = 3 * time.Minute
	scanPatience = responseTime + time.Minute
	// progressInterval is the time between two calls of Request.Progress.
	progressInterval = 15 * time.Second
)

var clientCodecs = map[batch.Codec]kgo.CompressionCodec{
	batch.None: kgo.NoCompression(), batch.Gzip: kgo.GzipCompression(), batch.Snappy: kgo.SnappyCompression(),
	batch.LZ4: kgo.Lz4Compression(), batch.Zstd: kgo.ZstdCompression(),
}

func timeOf(ts types.Millis) time.Time { return time.UnixMilli(int64(ts)) }

func (r *Request) newClient(opts ...kgo.Opt) (*kgo.Client, error) {
	common := []kgo.Opt{kgo.SeedBrokers(r.Bootstrap...), kgo.ClientID("tidemark-replay"), kgo.RecordPartitioner(kgo.ManualPartitioner())}
	return kgo.NewClient(slices.Concat(r.Connect, common, opts)...)
}

// openTarget connects and finds the partition's ends.
func openTarget(ctx context.Context, r *Request) (*target, error) {
	client, err := r.newClient(kgo.KeepControlRecords(), kgo.FetchMaxPartitionBytes(scanBytes), kgo.FetchMaxWait(scanWait),
		kgo.RequestTimeoutOverhead(responseTime),
		kgo.ProducerBatchCompression(clientCodecs[r.codec]), kgo.ProducerBatchMaxBytes(int32(r.Settings.batchBytes())),
		kgo.ManualFlushing(), kgo.MaxBufferedRecords(windowBytes))
	if err != nil {
		return nil, err
	}
	t := &target{client: client, topic: r.Topic, partition: r.Partition, progress: r.Progress}
	if err := t.awaitReplicated(ctx); err != nil {
		client.Close()
		return nil, err
	}
	return t, nil
}

// awaitReplicated finds the ends once consumers can read all that the leader has now. Otherwise a scan would miss the
// records of an interrupted replay.
func (t *target) awaitReplicated(ctx context.Context) error {
	logEnd, began := t.logEnd(ctx), time.Now()
	for {
		err := t.findEnds(ctx)
		if err != nil || t.end >= logEnd {
			return err
		}
		if time.Since(began) > responseTime {
			return fmt.Errorf("%s-%d has records that are not replicated; check that it has enough in-sync replicas", t.topic, t.partition)
		}
		if err := clock.Sleep(ctx, scanWait); err != nil {
			return err
		}
		if now := t.logEnd(ctx); now != types.NoOffset {
			logEnd = min(logEnd, now) // an election may have truncated the log
		}
	}
}

// logEnd returns the leader's log end offset, or -1 if it does not tell.
func (t *target) logEnd(ctx context.Context) types.Offset {
	adm := kadm.NewClient(t.client)
	topics, err := adm.ListTopics(ctx, t.topic)
	partition, exists := topics[t.topic].Partitions[t.partition]
	if err != nil || !exists || partition.LeaderEpoch < 0 {
		return types.NoOffset
	}
	ends, _ := adm.OffsetForLeaderEpoch(ctx, kadm.OffsetForLeaderEpochRequest{t.topic: {t.partition: partition.LeaderEpoch}})
	end, found := ends[t.topic][t.partition]
	if !found || end.Err != nil {
		return types.NoOffset
	}
	return types.Offset(end.EndOffset)
}

// The timestamps with which ListOffsets asks for a log's ends.
const (
	latest   = -1
	earliest = -2
)

func (t *target) findEnds(ctx context.Context) (err error) {
	t.leader = t.newestLeader(ctx)
	t.start, err = t.listOffset(ctx, earliest)
	if err != nil {
		return err
	}
	t.end, err = t.listOffset(ctx, latest)
	return err
}

func (t *target) firstAt(ctx context.Context, ts types.Millis) (types.Offset, error) {
	first, err := t.listOffset(ctx, int64(ts))
	if err == nil && first < 0 {
		return t.end, nil
	}
	return first, err
}

// listOffset leaves it to the client to follow an election.
func (t *target) listOffset(ctx context.Context, timestamp int64) (types.Offset, error) {
	offset, err := t.listOffsetAt(ctx, t.leader, timestamp)
	if err != nil && t.leader != kmsg.Requestor(t.client) {
		return t.listOffsetAt(ctx, t.client, timestamp)
	}
	return offset, err
}

// listOffsetAt asks for this partition alone, because the topic's others may be offline.
func (t *target) listOffsetAt(ctx context.Context, broker kmsg.Requestor, timestamp int64) (types.Offset, error) {
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Partition, partition.Timestamp = t.partition, timestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: t.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}
	resp, err := req.RequestWith(ctx, broker)
	if err == nil && (len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0) {
		err = errors.New("the response omits the partition")
	}
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return 0, fmt.Errorf("topic %s has no partition %d: create the topic with enough partitions, or choose one with --partition",
			t.topic, t.partition)
	case err != nil:
		return 0, fmt.Errorf("topic %s, partition %d: %w", t.topic, t.partition, err)
	}
	return types.Offset(resp.Topics[0].Partitions[0].Offset), nil
}

func (t *target) scan(ctx context.Context, from types.Offset, visit func(stored)) (first, last types.Offset, err error) {
	if t.scanned {
		if err := t.findEnds(ctx); err != nil {
			return 0, 0, err
		}
	}
	t.scanned = true
	from = max(from, t.start)
	if from >= t.end {
		return from, t.end - 1, nil
	}
	t.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{t.topic: {t.partition: kgo.NewOffset().At(int64(from))}})
	defer t.client.RemoveConsumePartitions(map[string][]int32{t.topic: {t.partition}})
	idle, reported := time.Now(), time.Now()
	for at := from; at < t.end; {
		if t.progress != nil && time.Since(reported) >= progressInterval {
			t.progress(at, t.end)
			reported = time.Now()
		}
		// The wait grows, because the search for empty batches competes with a fetch that is merely slow.
		poll, cancel := context.WithTimeout(ctx, min(time.Second+time.Since(idle), progressInterval))
		fetches := t.client.PollFetches(poll)
		cancel()
		if err := ctx.Err(); err != nil {
			return 0, 0, err
		}
		for _, e := range fetches.Errors() {
			if !errors.Is(e.Err, context.DeadlineExceeded) {
				return 0, 0, e.Err
			}
		}
		before := at
		fetches.EachRecord(func(r *kgo.Record) {
			at = types.Offset(r.Offset) + 1
			visit(stored{r, r.Attrs.IsTransactional(), r.Attrs.IsControl(), r.Attrs.TimestampType() == 1})
		})
		if at == before {
			at = t.afterEmptyBatches(ctx, at)
		}
		if at > before {
			idle = time.Now()
		} else if time.Since(idle) > scanPatience {
			// Going on without knowing what is there could write it twice.
			return 0, 0, fmt.Errorf("cannot read %s-%d from offset %d; it ends at %d", t.topic, t.partition, at, t.end)
		}
	}
	return from, t.end - 1, nil
}

// afterEmptyBatches passes the offsets that compaction has emptied, which the client skips without a sign.
// If it cannot read them, it returns the same offset.
func (t *target) afterEmptyBatches(ctx context.Context, at types.Offset) types.Offset {
	topics, err := kadm.NewClient(t.client).ListTopics(ctx, t.topic)
	if err != nil {
		return at
	}
	leader := t.client.Broker(int(topics[t.topic].Partitions[t.partition].Leader))
	tp := types.TopicPartition{Topic: t.topic, Partition: t.partition}
	raw, err := fetchBelow(ctx, leader, topics[t.topic].ID, tp, at, t.end)
	if errors.Is(err, errGap) {
		return t.end
	}
	if err != nil {
		return at
	}
	for it := batch.Iterate(raw); it.Next(); at = max(at, it.Header.NextOffset()) {
		records := batch.Records(it.Raw, nil)
		for records.Next() {
			if records.Record.Offset >= at {
				return at
			}
		}
		if records.Err() != nil {
			return at
		}
	}
	return at
}
