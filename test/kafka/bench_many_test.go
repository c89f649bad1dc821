//go:build bench && kafka

package kafka_test

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/fixture/process"
)

// topicPartitions is how many partitions a topic of the figures of many has.
const topicPartitions = 1000

// many makes n partitions in topics of 1,000, each with a replica on every node, and writes a record to each.
func (s *system) many(n int) []string {
	s.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), process.Timeout)
	defer cancel()
	if n > topicPartitions && n%topicPartitions != 0 {
		s.tb.Fatalf("%d partitions are not a multiple of %d", n, topicPartitions)
	}
	var topics []string
	for at := 0; at < n; at += topicPartitions {
		name := fmt.Sprint("many-", at/topicPartitions)
		topics = append(topics, name)
		req := kmsg.NewPtrCreateTopicsRequest()
		req.TimeoutMillis = int32(process.Timeout / time.Millisecond)
		rt := kmsg.NewCreateTopicsRequestTopic()
		rt.Topic, rt.NumPartitions, rt.ReplicationFactor = name, -1, -1
		rc := kmsg.NewCreateTopicsRequestTopicConfig()
		rc.Name, rc.Value = "min.insync.replicas", kmsg.StringPtr(fmt.Sprint(min(2, len(s.nodes))))
		rt.Configs = append(rt.Configs, rc)
		for p := range min(topicPartitions, n-at) {
			ra := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
			ra.Partition, ra.Replicas = int32(p), s.replicas(p)
			rt.ReplicaAssignment = append(rt.ReplicaAssignment, ra)
		}
		req.Topics = append(req.Topics, rt)
		resp, err := req.RequestWith(ctx, loadClient(s.tb, s.bootstrap))
		if err == nil {
			err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
		}
		if err != nil {
			s.tb.Fatalf("%s: %v", name, err)
		}
	}
	for _, name := range topics {
		s.waitWhole(name, min(topicPartitions, n), len(s.nodes))
	}
	s.writeEach(topics, n)
	return topics
}

func (s *system) replicas(p int) []int32 {
	var out []int32
	for i := range s.nodes {
		out = append(out, int32((p+i)%len(s.nodes)+1))
	}
	return out
}

// writeEach writes one record to every partition, as often as it takes.
func (s *system) writeEach(topics []string, n int) {
	s.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), process.Timeout)
	defer cancel()
	cl := loadClient(s.tb, s.bootstrap, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerLinger(0),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }), kgo.MaxBufferedRecords(n+1), kgo.RecordRetries(1<<30),
		kgo.ProduceRequestTimeout(5*time.Second), kgo.UnknownTopicRetries(-1))
	defer cl.Close()
	for i := range n {
		cl.Produce(ctx, &kgo.Record{Topic: topics[i/topicPartitions], Partition: int32(i % topicPartitions), Value: []byte("v")}, func(_ *kgo.Record, err error) {
			if err != nil {
				s.tb.Errorf("%s: %v", s.name, err)
			}
		})
	}
	if err := cl.Flush(ctx); err != nil {
		s.tb.Fatal(err)
	}
}
