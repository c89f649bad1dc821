package tokafka

import (
	"bytes"
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

// replayOne replays a record to the first partition of orders at Kafka.
func (p *pair) replayOne() (replay.Result, error) {
	b := batch.NewBuilder(batch.BuilderOptions{})
	b.Append(1, nil, []byte("tail"))
	raw, err := b.Build()
	check(p.t, err)
	dial := func(ctx context.Context, _, to string) (net.Conn, error) { return p.network.dial(ctx, to, 0) }
	return replay.Run(p.t.Context(), replay.Request{
		Entry: vault.Entry{ID: "e", Topic: "orders", To: 1}, Bootstrap: []string{kafkaAddress}, Connect: []kgo.Opt{kgo.Dialer(dial)},
		Open: func(context.Context) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(raw)), nil },
	})
}

// replayLeft replays the one tail that the return has left to Kafka, in order, as the printed command does.
func (p *pair) replayLeft(topic string) replay.Outcome {
	p.t.Helper()
	p.wantLeft(topic)
	return p.replayFirst(topic, p.returnStatus().Unrecovered)
}

// replayFirst replays the first of a return's tails to Kafka.
func (p *pair) replayFirst(topic string, tails []status.SavedTail) replay.Outcome {
	p.t.Helper()
	if tails[0].Topic != topic {
		p.t.Fatalf("the first tail is %+v", tails[0])
	}
	return p.runReplay(p.replayJob(tails, 0))
}

// replayJob returns the replay in order of one of a return's tails to Kafka.
func (p *pair) replayJob(tails []status.SavedTail, i int) *replay.Job {
	p.t.Helper()
	entries, err := p.here.Vault().List()
	check(p.t, err)
	entry := entries[slices.IndexFunc(entries, func(e vault.Entry) bool { return e.ID == tails[i].Entry })]
	dial := func(ctx context.Context, _, to string) (net.Conn, error) { return p.network.dial(ctx, to, 0) }
	atKafka, _ := p.kafka.Image().TopicByName(entry.Topic)
	return &replay.Job{Purpose: replay.ForReturn, Tails: tails, Request: replay.Request{
		Entry: entry, Open: tasks.Opener(p.here.Vault(), entry.ID), Topic: entry.Topic, TopicID: atKafka.ID, InOrder: true,
		Partition: entry.Partition, Bootstrap: []string{kafkaAddress}, Connect: []kgo.Opt{kgo.Dialer(dial)},
	}}
}

func (p *pair) runReplay(job *replay.Job) replay.Outcome {
	p.t.Helper()
	out, err := job.Run(p.t.Context())
	check(p.t, err)
	return out
}

func TestAReplayGivesUpOnAPartitionWithTooFewReplicas(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		respondTo(p, kmsg.Produce, func(r *kmsg.ProduceRequest) kmsg.Response {
			resp := r.ResponseKind().(*kmsg.ProduceResponse)
			resp.Topics = []kmsg.ProduceResponseTopic{{
				Topic: r.Topics[0].Topic, TopicID: r.Topics[0].TopicID,
				Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: kerr.NotEnoughReplicas.Code}},
			}}
			return resp
		})
		if _, err := p.replayOne(); err == nil || !strings.Contains(err.Error(), "orders-0") {
			t.Errorf("the replay ends with %v", err)
		}
	})
}

func TestAReplayNeedsOnlyItsOwnPartition(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 2, week)
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: new("orders")}}
		md, err := req.RequestWith(t.Context(), p.kafka.client)
		check(t, err)
		other := &md.Topics[0].Partitions[1]
		other.Leader, other.ErrorCode = -1, kerr.LeaderNotAvailable.Code
		respondTo(p, kmsg.Metadata, func(r *kmsg.MetadataRequest) kmsg.Response {
			resp := *md
			resp.Version = r.Version
			return &resp
		})
		if out, err := p.replayOne(); err != nil || out.Replayed != 1 {
			t.Errorf("%d records were replayed: %v", out.Replayed, err)
		}
	})
}

func TestATailWaitsIfTheRecordsOfAnInterruptedReplayMayBeGone(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.failOverOrders("CreateTime")
		p.kafka.send("orders", batchOf(t, nil, "tail"))
		p.returnAsRecommended(status.ReturnRequest{NoDeliver: true})
		p.replayLeft("orders") // the vault is not told of it
		p.kafka.deleteRecords("orders", 1)
		if out := p.replayLeft("orders"); out.Replayed != 0 || out.Unchecked != 1 {
			t.Errorf("the repetition has the result %+v", out.Result)
		}
	})
}
