//go:build kafka

package kafka_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// TestConvert turns a secured standby into Kafka after a failover, while its clients keep running.
func TestConvert(t *testing.T) {
	c := newConversion(t, 1, true, "log.retention.hours=1000", "group.consumer.heartbeat.interval.ms=500",
		"group.share.heartbeat.interval.ms=500")
	cl, topics := c.client(), []string{"mirrored", "output", "queue"}
	lossy := c.failOver(cl)
	c.configure(cl)
	c.write(cl, "compacted", 0, 100)
	c.write(cl, "queue", 0, 10)
	c.write(cl, "mirrored", 0, 20)
	readFromEarliest(c.ctx, t, cl, "workers")
	c.share(c.client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("queue")), 10, func(offset int64) kgo.AckStatus {
		if offset == 3 || offset == 7 {
			return kgo.AckRelease
		}
		return kgo.AckAccept
	})
	members := []*kgo.Client{
		c.client(kgo.ConsumerGroup("classic"), kgo.ConsumeTopics("queue"), kgo.DisableAutoCommit()),
		c.client(kgo.ConsumerGroup("new"), kgo.ConsumeTopics("queue"), kgo.DisableAutoCommit(), kgo.ServerSideBalancer()),
	}
	var memberIDs []string
	for _, m := range members {
		must.NoError(t, m.CommitRecords(c.ctx, kclient.Poll(c.ctx, t, m, 10)...))
		id, _ := m.GroupMetadata()
		memberIDs = append(memberIDs, id)
	}
	open := c.openTransaction()
	want := c.must(c.describe(topics...))

	c.convert()
	c.startWaiting()
	c.nodes[0].Run("kafka", "convert", "--undo")
	c.awaitEqual(want, func() ([]string, error) { return c.describe(topics...) })

	nodes := c.convert()
	files := c.hashes("")
	c.requireLinked(nodes[0].LogDirs[0], "mirrored-0")
	kafka := c.startKafka(nodes)
	c.awaitEqual(want, func() ([]string, error) { return c.describe(topics...) })
	c.awaitOffset(cl, "billing", "mirrored", 30)
	c.requireAccess()
	c.commitTransaction(open, cl)
	c.writeAs(c.client(), lossy) // the first client still has a connection to the node that has exited

	c.write(cl, "queue", 0, 1)
	got := c.share(c.client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("queue")), 3, acceptAll)
	if len(got) != 3 || !strings.HasPrefix(got[0], "3#") || got[0] == "3#1" || !strings.HasPrefix(got[1],
		"7#") || got[2] != "10#1" {
		t.Errorf("the share group got %v, want 3 and 7 again, and then 10", got)
	}
	for i, m := range members {
		var r []*kgo.Record
		for len(r) == 0 { // the first polls report the outage
			must.NoError(t, c.ctx.Err())
			r = m.PollFetches(c.ctx).Records()
		}
		must.NoError(t, m.CommitRecords(c.ctx, r...))
		if id, _ := m.GroupMetadata(); r[0].Offset != 10 || id != memberIDs[i] {
			t.Errorf("member %s is now %s, and got offset %d", memberIDs[i], id, r[0].Offset)
		}
	}
	if id, _, err := c.client().ProducerID(c.ctx); err != nil || id < 1<<32 {
		t.Errorf("a new producer has the id %d: %v", id, err)
	}
	eventually(t, 0, "Kafka compacts the linked segment", func() error {
		if left, err := c.records(c.bootstrap(), "", "compacted"); err != nil || len(left) != 5 {
			return fmt.Errorf("%d records: %v", len(left), err)
		}
		return nil
	})
	kafka.KillAll()
	c.requireUnchanged("", files)
	c.nodes[0].MustStart()
	await.True(t, "the old node exits", func() bool { return !c.nodes[0].Running() })
	if said := c.nodes[0].LastLine(); c.nodes[0].ExitCode() != 1 || !strings.Contains(said, "a write has reached Kafka") {
		t.Errorf("the old node ended with: %s", said)
	}
}

// failOver gives the cluster the topic "mirrored" and the group "billing" of a source that then dies. It returns a
// producer whose last batch is lost.
func (c *conversion) failOver(cl *kgo.Client) *batch.Producer {
	source := c.mirrorSource(cl)
	c.requireFailure("read-only mirrors", c.arguments()...)
	lossy := c.loseTail(source)
	source.Kill()
	c.nodes[0].failover()
	c.acceptRetries()
	return lossy
}

// loseTail returns a producer of which the standby has only the first of two batches.
func (c *conversion) loseTail(source *node) *batch.Producer {
	there := client(c.t, source.Addr)
	id, epoch, err := there.ProducerID(c.ctx)
	must.NoError(c.t, err)
	producer := &batch.Producer{ID: types.ProducerID(id), Epoch: epoch}
	c.writeAs(there, producer)
	c.nodes[0].waitCaughtUp(0, ends(c.ctx, c.t, there, "mirrored"))
	c.nodes[0].Run("mirror", "pause", "standby")
	c.writeAs(there, producer)
	return producer
}

// writeAs writes a producer's next batch to the second partition of "mirrored". Unlike franz-go, it keeps the epoch and the
// sequence numbers after an error, as librdkafka must.
func (c *conversion) writeAs(cl *kgo.Client, producer *batch.Producer) {
	c.t.Helper()
	b := batch.NewBuilder(batch.BuilderOptions{Producer: producer, LeaderEpoch: types.NoLeaderEpoch})
	b.AppendRecord(&batch.Record{Timestamp: types.Millis(time.Now().UnixMilli()), Value: []byte("numbered")})
	raw, err := b.Build()
	must.NoError(c.t, err)
	topics, err := kadm.NewClient(cl).ListTopics(c.ctx, "mirrored")
	must.NoError(c.t, err)
	request := kmsg.NewPtrProduceRequest()
	request.Acks, request.TimeoutMillis = -1, 30_000
	request.Topics = []kmsg.ProduceRequestTopic{{Topic: "mirrored", TopicID: topics["mirrored"].ID,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: 1, Records: raw}}}}
	response, err := request.RequestWith(c.ctx, cl.Broker(int(topics["mirrored"].Partitions[1].Leader)))
	must.NoError(c.t, err)
	must.NoError(c.t, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
	producer.BaseSequence++
}

// acceptRetries is for a conversion after a failover, when no producer is retrying.
func (c *conversion) acceptRetries() {
	c.requireFailure("--accept doubled-retries: mirrored", c.arguments()...)
	c.accepted = []string{"--accept", "doubled-retries"}
}

func (c *conversion) mirrorSource(cl *kgo.Client) *node {
	source := startNode(c.t, "serve", "--set", "offsets.topic.num.partitions=1")
	there := client(c.t, source.Addr, kclient.Partitioned())
	createTopic(c.ctx, c.t, there, "mirrored", 2, 1, "max.message.bytes", "2000000")
	c.write(there, "mirrored", 0, 50)
	c.commit(there, "billing", "mirrored", 30)
	c.nodes[0].Run("mirror", "create", "standby", "--source", source.Addr)
	c.nodes[0].waitCaughtUp(0, ends(c.ctx, c.t, there, "mirrored"))
	c.awaitOffset(cl, "billing", "mirrored", 30)
	return source
}

func (c *conversion) configure(cl *kgo.Client) {
	adm := kadm.NewClient(cl)
	createTopic(c.ctx, c.t, cl, "compacted", 1, 1, "cleanup.policy", "compact", "segment.bytes", "100000")
	c.requireFailure("Kafka needs segment.bytes", c.arguments()...)
	_, err := adm.AlterTopicConfigs(c.ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "segment.bytes"}}, "compacted")
	must.NoError(c.t, err)
	createTopic(c.ctx, c.t, cl, "output", 1, 1)
	createTopic(c.ctx, c.t, cl, "queue", 1, 1)
	var start kadm.Offsets
	start.AddOffset("mirrored", 0, 7, -1)
	_, deleteErr := adm.DeleteRecords(c.ctx, start)
	_, userErr := adm.AlterUserSCRAMs(c.ctx, nil,
		[]kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "pw"}})
	_, aclErr := adm.CreateACLs(c.ctx, kadm.NewACLs().Topics("mirr").ResourcePatternType(kadm.ACLPatternPrefixed).
		Allow("User:alice").Operations(kadm.OpRead))
	_, quotaErr := adm.AlterClientQuotas(c.ctx, []kadm.AlterClientQuotaEntry{
		{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("alice")}},
			Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 5e6}}},
		{Entity: kadm.ClientQuotaEntity{{Type: "client-id"}},
			Ops: []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 9e9}}},
	})
	must.NoError(c.t, deleteErr, userErr, aclErr, quotaErr)
}

// requireAccess checks what configure has granted.
func (c *conversion) requireAccess() {
	topics, err := kclient.Admin(c.t, c.bootstrap(), c.as("alice", "pw")...).ListTopics(c.ctx)
	if err != nil || !slices.Equal(topics.Names(), []string{"mirrored"}) {
		c.t.Errorf("alice sees %v: %v", topics.Names(), err)
	}
	if err := client(c.t, c.bootstrap(), c.as("alice", "wrong")...).Ping(c.ctx); !errors.Is(err,
		kerr.SaslAuthenticationFailed) {
		c.t.Errorf("a wrong password gives %v", err)
	}
}

// openTransaction commits one transaction in "output", aborts one, and leaves a third open, with an
// offset of the group "copier".
func (c *conversion) openTransaction() *kgo.Client {
	cl := c.client(kgo.TransactionalID("copier"), kgo.TransactionTimeout(10*time.Minute))
	for i, commit := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		c.transact(cl, int64(i+1))
		must.NoError(c.t, cl.EndTransaction(c.ctx, commit))
	}
	c.transact(cl, 3)
	return cl
}

func (c *conversion) transact(cl *kgo.Client, offset int64) {
	must.NoError(c.t, cl.BeginTransaction())
	c.write(cl, "output", 0, 4)
	id, epoch, err := cl.ProducerID(c.ctx)
	must.NoError(c.t, err)
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = "copier", "copier", id, epoch
	topics, err := kadm.NewClient(cl).ListTopics(c.ctx, "queue")
	must.NoError(c.t, err)
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{
		Topic: "queue", TopicID: topics["queue"].ID,
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
	}}
	eventually(c.t, 0, "the transaction has its offset", func() error {
		resp, err := req.RequestWith(c.ctx, cl)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
}

// commitTransaction ends what openTransaction has left.
func (c *conversion) commitTransaction(open, cl *kgo.Client) {
	c.awaitOffset(cl, "copier", "queue", 1)
	c.write(open, "output", 0, 1)
	must.NoError(c.t, open.EndTransaction(c.ctx, kgo.TryCommit))
	c.awaitOffset(cl, "copier", "queue", 3)
	eventually(c.t, 0, "two transactions are visible", func() error {
		if got, err := c.records(c.bootstrap(), "", "output"); err != nil || len(got) != 4+5 {
			return fmt.Errorf("%v: %v", got, err)
		}
		return nil
	})
}

func (c *conversion) requireLinked(kafkaDir, partition string) {
	segment := filepath.Join(partition, "00000000000000000000.log")
	ours, err := os.Stat(filepath.Join(c.nodes[0].Dir, segment))
	theirs, theirErr := os.Stat(filepath.Join(kafkaDir, segment))
	must.NoError(c.t, err, theirErr)
	if !os.SameFile(ours, theirs) {
		c.t.Errorf("%s was copied", segment)
	}
}
