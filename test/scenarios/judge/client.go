package judge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ComparedSettings are the topic settings that must be equal on both clusters.
var ComparedSettings = []string{
	"cleanup.policy", "compression.type", "delete.retention.ms", "max.message.bytes", "message.timestamp.before.max.ms", "message.timestamp.type",
	"min.cleanable.dirty.ratio", "min.compaction.lag.ms", "max.compaction.lag.ms", "retention.bytes", "retention.ms", "segment.ms",
}

// Client reads a cluster.
type Client struct {
	*kgo.Client
	// Replicated is set if the cluster has other brokers than the client's first seed.
	Replicated bool
	// LostPages is set while a log may end in offsets that compaction has emptied, because a crash took what followed.
	LostPages bool
}

// Admin returns the client's admin interface.
func (c Client) Admin() *kadm.Client { return kadm.NewClient(c.Client) }

func (c Client) broker() *kgo.Broker { return c.SeedBrokers()[0] }

// describe bypasses the client's metadata cache, because topics are recreated.
func (c Client) describe(ctx context.Context, topic string) (kmsg.MetadataResponseTopic, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.IncludeTopicAuthorizedOperations = []kmsg.MetadataRequestTopic{{Topic: &topic}}, true
	resp, err := req.RequestWith(ctx, c.broker())
	if err != nil {
		return kmsg.MetadataResponseTopic{}, err
	}
	return resp.Topics[0], kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func (c Client) leader(ctx context.Context, topic string, partition int32) (*kgo.Broker, error) {
	if !c.Replicated {
		return c.broker(), nil
	}
	described, err := c.describe(ctx, topic)
	for _, p := range described.Partitions {
		if p.Partition == partition && p.Leader >= 0 {
			return c.Broker(int(p.Leader)), err
		}
	}
	return nil, cmp.Or(err, error(kerr.LeaderNotAvailable))
}

// ProduceBatch sends a batch as it is, and returns its base offset.
func (c Client) ProduceBatch(ctx context.Context, topic string, partition int32, raw []byte) (int64, error) {
	id, err := c.TopicID(ctx, topic)
	if err != nil {
		return 0, err
	}
	leader, err := c.leader(ctx, topic, partition)
	if err != nil {
		return 0, err
	}
	req := kmsg.NewPtrProduceRequest()
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: topic, TopicID: id, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: raw}},
	}}
	resp, err := req.RequestWith(ctx, leader)
	if err != nil {
		return 0, err
	}
	written := resp.Topics[0].Partitions[0]
	return written.BaseOffset, kerr.ErrorForCode(written.ErrorCode)
}

// Brokers returns the addresses that the client's first seed advertises.
func (c Client) Brokers(ctx context.Context) (addresses []string, err error) {
	req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
	resp, err := req.RequestWith(ctx, c.broker())
	if err != nil {
		return nil, err
	}
	for _, b := range resp.Brokers {
		addresses = append(addresses, fmt.Sprintf("%s:%d", b.Host, b.Port))
	}
	return addresses, nil
}

// Topics returns all topics that the client's first seed knows.
func (c Client) Topics(ctx context.Context) ([]kmsg.MetadataResponseTopic, error) {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.broker())
	if err != nil {
		return nil, err
	}
	return resp.Topics, nil
}

// Partitions returns the number of a topic's partitions.
func (c Client) Partitions(ctx context.Context, topic string) (int, error) {
	described, err := c.describe(ctx, topic)
	return len(described.Partitions), err
}

// TopicID returns a topic's id.
func (c Client) TopicID(ctx context.Context, topic string) ([16]byte, error) {
	described, err := c.describe(ctx, topic)
	return described.TopicID, err
}

// Replicas returns the brokers that hold a partition.
func (c Client) Replicas(ctx context.Context, topic string, partition int32) ([]int32, error) {
	described, err := c.describe(ctx, topic)
	for _, p := range described.Partitions {
		if p.Partition == partition {
			return p.Replicas, err
		}
	}
	return nil, errors.Join(err, kerr.UnknownTopicOrPartition)
}

// Start returns a partition's log start offset.
func (c Client) Start(ctx context.Context, topic string, partition int32) (int64, error) {
	return c.listOffset(ctx, topic, partition, -2, 0)
}

// Ends returns a partition's last stable offset and its end offset.
func (c Client) Ends(ctx context.Context, topic string, partition int32) (stable, end int64, err error) {
	stable, err = c.listOffset(ctx, topic, partition, -1, 1)
	end, failed := c.listOffset(ctx, topic, partition, -1, 0)
	return stable, end, cmp.Or(err, failed)
}

func (c Client) listOffset(ctx context.Context, topic string, partition int32, timestamp int64, isolation int8) (int64, error) {
	leader, err := c.leader(ctx, topic, partition)
	if err != nil {
		return 0, err
	}
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = partition, timestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel, req.Topics = isolation, []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, leader)
	if err != nil {
		return 0, err
	}
	listed := resp.Topics[0].Partitions[0]
	return listed.Offset, kerr.ErrorForCode(listed.ErrorCode)
}

// Read returns a partition's committed records from an offset on. It sends its own fetch requests,
// because a polling consumer cannot tell the end of a log from a pause if the last batches are empty.
func (c Client) Read(ctx context.Context, topic string, partition int32, from int64) (log Log, err error) {
	described, err := c.describe(ctx, topic)
	if err != nil {
		return log, err
	}
	leader, err := c.leader(ctx, topic, partition)
	if err != nil {
		return log, err
	}
	if log.Start, err = c.Start(ctx, topic, partition); err != nil {
		return log, err
	}
	if log.StableEnd, log.End, err = c.Ends(ctx, topic, partition); err != nil {
		return log, err
	}
	for at := max(from, log.Start); at < log.StableEnd; {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, at, 8<<20
		req := kmsg.NewPtrFetchRequest()
		req.IsolationLevel, req.Topics = 1, []kmsg.FetchRequestTopic{{Topic: topic, TopicID: described.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		resp, err := req.RequestWith(ctx, leader)
		if err != nil {
			return log, err
		}
		if len(resp.Topics) == 0 {
			return log, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errThrottled)
		}
		options := kgo.ProcessFetchPartitionOpts{Offset: at, IsolationLevel: kgo.ReadCommitted(), Topic: topic, Partition: partition}
		fetched, next := kgo.ProcessFetchPartition(options, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		if fetched.Err == nil && next <= at && (log.StableEnd < log.End || c.LostPages) {
			break // compaction has emptied the offsets before an open transaction, or before the end
		}
		if fetched.Err != nil || next <= at {
			return log, fmt.Errorf("a consumer cannot get past offset %d of %d: %w", at, log.StableEnd, cmp.Or(fetched.Err, errors.New("no records")))
		}
		for _, r := range fetched.Records {
			record := Record{Offset: r.Offset, Key: r.Key, Value: r.Value, Timestamp: r.Timestamp.UnixMilli()}
			for _, h := range r.Headers {
				record.Header += string(h.Value)
			}
			log.Records = append(log.Records, record)
		}
		at = next
	}
	log.Start, err = c.Start(ctx, topic, partition) // retention may have run meanwhile
	return log, err
}

// Settings returns the ComparedSettings that are in force for a topic.
func (c Client) Settings(ctx context.Context, topic string) (map[string]string, error) {
	described, err := c.Admin().DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return nil, err
	}
	settings := map[string]string{}
	for _, config := range described[0].Configs {
		if slices.Contains(ComparedSettings, config.Key) {
			settings[config.Key] = config.MaybeValue()
		}
	}
	return settings, described[0].Err
}

// Quotas returns a user's quotas.
func (c Client) Quotas(ctx context.Context, user string) (map[string]float64, error) {
	described, err := c.Admin().DescribeClientQuotas(ctx, true, []kadm.DescribeClientQuotaComponent{{Type: "user", MatchName: &user}})
	quotas := map[string]float64{}
	for _, entity := range described {
		for _, v := range entity.Values {
			quotas[v.Key] = v.Value
		}
	}
	return quotas, err
}

// Decisions returns what the client's user may do with each topic and group.
func (c Client) Decisions(ctx context.Context, topics, groups []string) (map[string]string, error) {
	decisions := map[string]string{}
	for _, topic := range topics {
		described, err := c.describe(ctx, topic)
		if errors.Is(err, kerr.TopicAuthorizationFailed) {
			decisions[topic] = "hidden"
			continue
		} else if err != nil {
			return nil, err
		}
		decisions[topic] = fmt.Sprint(kadm.DecodeACLOperations(described.AuthorizedOperations))
	}
	for _, group := range groups {
		req := kmsg.NewPtrHeartbeatRequest()
		req.Group, req.MemberID = group, "nobody"
		resp, err := req.RequestWith(ctx, c.broker())
		if err != nil {
			return nil, err
		}
		decisions[group] = fmt.Sprint("may join: ", resp.ErrorCode != kerr.GroupAuthorizationFailed.Code)
	}
	return decisions, nil
}

// Check compares the cluster's records, topic settings and group offsets with a ledger.
func (c Client) Check(ctx context.Context, l Ledger) error {
	for _, name := range l.Names() {
		t := l[name]
		for n := range t.Partitions {
			log, err := c.Read(ctx, name, int32(n), 0)
			if err == nil {
				err = t.CheckLog(int32(n), log, time.Now())
			}
			if err == nil {
				err = c.checkOffsets(ctx, name, int32(n), t.Partitions[n])
			}
			if err != nil {
				return fmt.Errorf("%s-%d: %w", name, n, err)
			}
		}
		settings, err := c.Settings(ctx, name)
		if err = cmp.Or(err, t.CheckSettings(settings)); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func (c Client) checkOffsets(ctx context.Context, topic string, partition int32, p *Partition) error {
	for _, group := range slices.Sorted(maps.Keys(p.commits)) {
		read := c.committedOffset
		if strings.HasSuffix(group, ShareGroup) {
			read = c.StartOffset
		}
		got, err := read(ctx, group, topic, partition)
		if errors.Is(err, syscall.ECONNREFUSED) {
			// For these requests, franz-go keeps a stopped coordinator until its own metadata no longer lists that broker.
			c.ForceMetadataRefresh()
		}
		if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return fmt.Errorf("group %s: %w", group, err)
		}
		if err := p.CheckOffset(group, got); err != nil {
			return err
		}
	}
	return nil
}

func (c Client) committedOffset(ctx context.Context, group, topic string, partition int32) (int64, error) {
	offsets, err := c.Admin().FetchOffsets(ctx, group)
	if o, found := offsets.Lookup(topic, partition); found {
		return o.At, err
	}
	return NoOffset, err
}

// Retriable reports whether an error says nothing about the cluster's contents, so that a client would try again.
func Retriable(err error) bool {
	return kerr.IsRetriable(err) || kgo.IsRetryableBrokerErr(err) || errors.Is(err, kerr.OffsetOutOfRange) || errors.Is(err, errThrottled) || errors.Is(err, syscall.ECONNREFUSED)
}

var errThrottled = errors.New("the fetch response has no partitions")
