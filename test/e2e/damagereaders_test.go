package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// Positions in a batch.
const (
	inBaseOffset = 7
	inLength     = 11
	inEpoch      = 12
	inRecords    = batch.HeaderSize + 1
)

// flipBit changes one bit of the batch that contains some text, in the first segment of a partition.
func flipBit(t *testing.T, b *harness.Broker, partition, text string, position int) {
	t.Helper()
	name := filepath.Join(b.Dir, partition, log.FileName(0, ".log"))
	data, err := os.ReadFile(name)
	must.NoError(t, err)
	for it := batch.Iterate(data); it.Next(); {
		if bytes.Contains(it.Raw, []byte(text)) {
			f, err := os.OpenFile(name, os.O_WRONLY, 0)
			must.NoError(t, err)
			_, err = f.WriteAt([]byte{it.Raw[position] ^ 4}, int64(len(data)-len(it.Rest())-len(it.Raw)+position))
			must.NoError(t, err, f.Close())
			return
		}
	}
	t.Fatalf("%s does not contain %q", name, text)
}

var (
	oneOffsetsPartition = harness.WithSetting("offsets.topic.num.partitions", "1")
	threeGroups         = []string{"first", "second", "third"}
)

func commitThreeGroups(t *testing.T, b *harness.Broker) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 7, -1)
	admin := b.Admin(t)
	for _, group := range threeGroups {
		must.NoError(t, admin.CommitAllOffsets(harness.Context(t), group, offsets))
	}
}

// groupsWithOffsets waits for the coordinator, and names the groups that have what commitThreeGroups committed.
func groupsWithOffsets(t *testing.T, b *harness.Broker) string {
	t.Helper()
	var found []string
	admin := b.Admin(t)
	for _, group := range threeGroups {
		harness.Eventually(t, "the offsets of group "+group, func() bool {
			offsets, err := admin.FetchOffsets(harness.Context(t), group)
			if o, ok := offsets.Lookup("t", 0); ok && o.At == 7 {
				found = append(found, group)
			}
			return err == nil || strings.Contains(err.Error(), "GROUP_ID_NOT_FOUND")
		})
	}
	return strings.Join(found, " ")
}

func TestASingleNodeSkipsADamagedBatchOfOffsets(t *testing.T) {
	t.Parallel()
	for _, position := range []int{inBaseOffset, inLength, inRecords} {
		t.Run(fmt.Sprint(position), func(t *testing.T) {
			t.Parallel()
			// With an index entry for each batch, a start reads only the last one.
			b := harness.StartBroker(t, oneOffsetsPartition, harness.WithSetting("log.index.interval.bytes", "1"))
			b.CreateTopic(t, "t", 1, nil)
			commitThreeGroups(t, b)
			b.Stop(t)
			flipBit(t, b, "__consumer_offsets-0", "second", position)
			b = b.Restart(t)
			awaitNodeEvent(t, b, "LOG_DAMAGED")
			if got := groupsWithOffsets(t, b); got != "first third" {
				t.Errorf("groups with offsets: %s", got)
			}
			commitThreeGroups(t, b)
		})
	}
}

func TestASingleNodeSkipsADamagedBatchOfTransactionState(t *testing.T) {
	t.Parallel()
	b := harness.StartBroker(t, harness.WithSetting("transaction.state.log.num.partitions", "1"))
	initProducer := func(id string) (epoch int16) {
		client, request := b.Client(t), kmsg.NewPtrInitProducerIDRequest()
		request.TransactionalID, request.TransactionTimeoutMillis = &id, 10_000
		harness.Eventually(t, "a producer id for "+id, func() bool {
			response, err := request.RequestWith(harness.Context(t), client)
			if err != nil {
				return false
			}
			epoch = response.ProducerEpoch
			return response.ErrorCode == 0
		})
		return epoch
	}
	for _, id := range threeGroups {
		initProducer(id)
	}
	b.Stop(t)
	flipBit(t, b, "__transaction_state-0", "second", inRecords-1)
	b = b.Restart(t)
	awaitNodeEvent(t, b, "LOG_DAMAGED")
	if first, third := initProducer("first"), initProducer("third"); first == 0 || third == 0 {
		t.Errorf("the intact ids begin again: epochs %d and %d", first, third)
	}
}

func TestACoordinatorWithDamagedOffsetsHandsOver(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 2, oneOffsetsPartition, harness.WithSetting("offsets.topic.replication.factor", "2"))
	c.CreateTopic(t, "t", []types.BrokerID{1, 2}, nil)
	commitThreeGroups(t, c.Nodes[1])
	const topic = "__consumer_offsets"
	follower := 3 - c.AwaitISR(t, topic, 1, 2).Leader
	c.AwaitEqual(t, topic, 1, 2)
	awaitScrub(t, c.Nodes[follower])
	flipBit(t, c.Nodes[follower], topic+"-0", "second", inRecords)
	c.Elect(t, topic, follower, nil)
	awaitNodeEvent(t, c.Nodes[follower], "LOG_INTACT")
	if got := groupsWithOffsets(t, c.Nodes[1]); got != "first second third" {
		t.Errorf("groups with offsets: %s", got)
	}
	c.AwaitEqual(t, topic, 1, 2)
}

func TestAFollowerThatGetsABadBatchHasTheLeaderRepaired(t *testing.T) {
	t.Parallel()
	for _, position := range []int{inBaseOffset, inLength, inEpoch, inRecords} {
		t.Run(fmt.Sprint(position), func(t *testing.T) {
			t.Parallel()
			c := harness.StartCluster(t, 3)
			c.CreateTopic(t, "t", []types.BrokerID{1, 2, 3}, nil)
			c.AwaitISR(t, "t", 1, 2, 3)
			c.Nodes[3].Stop(t)
			c.AwaitISR(t, "t", 1, 2)
			for _, value := range []string{"first", "second", "third"} {
				c.ProduceAll(t, "t", kgo.AllISRAcks(), value)
			}
			awaitScrub(t, c.Nodes[1])
			flipBit(t, c.Nodes[1], "t-0", "second", position)
			c.Restart(t, 3)
			awaitNodeEvent(t, c.Nodes[1], "LOG_INTACT")
			c.AwaitISR(t, "t", 1, 2, 3)
			c.AwaitEqual(t, "t", 1, 2, 3)
		})
	}
}

func TestVerifyChecksWhatWasWrittenAfterAFailover(t *testing.T) {
	t.Parallel()
	_, standby := mirrorThreeBatches(t)
	_, err := standby.Mirrors().FailoverOf(harness.Context(t), "m", mirrorstatus.FailoverOrder{})
	must.NoError(t, err)
	standby.Produce(t, "t", 0, "newer")
	checkVerify(t, standby)
	awaitScrub(t, standby)
	damageValue(t, standby, "newer")
	v, err := standby.Mirrors().Verify(harness.Context(t), "m", nil)
	if err != nil || v.Equal || !strings.Contains(v.Partitions[0].Difference, "damaged") {
		t.Fatalf("%+v: %v", v, err)
	}
	awaitNodeEvent(t, standby, "LOG_DAMAGED")
}

func TestTheScrubRepairsAFollowerThatNobodyReads(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 2)
	c.CreateTopic(t, "t", []types.BrokerID{1, 2}, nil)
	c.AwaitISR(t, "t", 1, 2)
	for _, value := range []string{"first", "second", "third"} {
		c.ProduceAll(t, "t", kgo.AllISRAcks(), value)
	}
	c.Nodes[2].Stop(t)
	flipBit(t, c.Nodes[2], "t-0", "second", inRecords)
	awaitNodeEvent(t, c.Restart(t, 2), "LOG_INTACT")
	c.AwaitEqual(t, "t", 1, 2)
}

// The steps are those of the manual.
func TestALossThatTheScrubFoundCanBeAccepted(t *testing.T) {
	t.Parallel()
	b := harness.StartBroker(t)
	b.CreateTopic(t, "t", 1, nil)
	for _, value := range []string{"first", "second", "third"} {
		b.Produce(t, "t", 0, value)
	}
	b.Stop(t)
	damageValue(t, b, "second")
	b = b.Restart(t)
	awaitNodeEvent(t, b, "LOG_DAMAGED")

	b.Stop(t)
	b = b.Restart(t)
	b.Stop(t)
	files, err := filepath.Glob(filepath.Join(b.Dir, "t-0", "*.damaged"))
	must.NoError(t, err, os.Remove(files[0]))
	b = b.Restart(t)
	awaitScrub(t, b)
	p, _ := b.PartitionByName("t", 0)
	if got := b.Consume(t, "t", 0, 0, 2); got[1] != "third" || p.Log().Damage() != nil {
		t.Errorf("records %v, damage %v", got, p.Log().Damage())
	}
}
