package e2e

import (
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// sendOnly sends a request on a new connection, and reads no response.
func sendOnly(t *testing.T, addr string, req kmsg.Request) net.Conn {
	conn, err := net.Dial("tcp", addr)
	must.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	_, err = conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	must.NoError(t, err)
	return conn
}

func TestWritesThatWaitForReplicasHoldNoMemory(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 2, harness.WithSetting("replica.lag.time.max.ms", "3600000"),
		harness.WithSetting("socket.request.max.bytes", "1048576"),
		harness.WithSetting("queued.max.request.bytes", "1048576"))
	c.CreateTopic(t, "t", []types.BrokerID{1, 2}, nil)
	c.AwaitISR(t, "t", 1, 2)
	leader := c.Nodes[1]
	leader.AwaitServed(t, "t")
	c.Gates.Hold(2, 1)
	for i, value := range []string{"a", "b", "c"} {
		raw := builtBatch(t, batch.BuilderOptions{}, strings.Repeat(value, 600_000))
		sendOnly(t, leader.Addr, &kmsg.ProduceRequest{
			Version: 7, Acks: -1, TimeoutMillis: 3_600_000,
			Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{
				{Records: raw}, {Partition: 1}, // the second is rejected
			}}},
		})
		leader.AwaitEnd(t, "t", types.Offset(i+1))
	}
	c.Gates.Release(2, 1)
	c.AwaitEqual(t, "t", 1, 2)
}

func TestACommitOutlivesItsConnection(t *testing.T) {
	t.Parallel()
	b := harness.StartBroker(t)
	b.CreateTopic(t, "t", 1, nil)
	admin, ctx := b.Admin(t), harness.Context(t)
	must.NoError(t, admin.CommitAllOffsets(ctx, "g", kadm.Offsets{"t": {0: {Topic: "t", LeaderEpoch: -1}}}))
	for offset := range int64(30) {
		sendOnly(t, b.Addr, &kmsg.OffsetCommitRequest{
			Version: 5, Group: "g", Generation: -1,
			Topics: []kmsg.OffsetCommitRequestTopic{
				{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset + 1}}},
			},
		}).Close()
		harness.Eventually(t, "the commit is stored", func() bool {
			stored, err := admin.FetchOffsets(ctx, "g")
			return err == nil && stored["t"][0].At == offset+1
		})
	}
}
