package tokafka

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/server"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
	"tidemark/test/fixture/harness"
)

// ordersRecord returns the metadata of the first partition of orders.
func (b *node) ordersRecord() *meta.PartitionRecord {
	topic, _ := b.Image().TopicByName("orders")
	rec, _ := b.Image().Partition(topic.ID, 0)
	return rec
}

// setBaseOffset overwrites the base offset of the nth batch of orders on the disk.
func (b *node) setBaseOffset(n int, to uint64) {
	file := path.Join(ordersDir, log.FileName(0, ".log"))
	data, err := vfs.ReadFile(b.disk, file, 1<<20)
	check(b.t, err)
	it, pos := batch.Iterate(data), 0
	for ; n > 0 && it.Next(); n-- {
		pos += len(it.Raw)
	}
	f, err := b.disk.OpenReadWrite(file)
	check(b.t, err)
	_, err = f.WriteAt(binary.BigEndian.AppendUint64(nil, to), int64(pos))
	check(b.t, errors.Join(err, f.Close()))
}

// fetchedOffsets returns the base offsets that one fetch of orders gets.
func (b *node) fetchedOffsets(from int64) (offsets []types.Offset) {
	topic, _ := b.Image().TopicByName("orders")
	req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	part.FetchOffset, part.PartitionMaxBytes = from, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "orders", TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	resp, err := req.RequestWith(b.t.Context(), b.client.Broker(int(b.NodeID())))
	check(b.t, err)
	for it := batch.Iterate(resp.Topics[0].Partitions[0].RecordBatches); it.Next(); {
		offsets = append(offsets, it.Header.BaseOffset)
	}
	return offsets
}

func TestAConsumerGetsNoBatchWithADamagedBaseOffset(t *testing.T) {
	for name, c := range map[string]struct {
		batch int
		to    uint64
		from  int64
	}{
		"raised": {2, 3, 0}, "raised beyond the log": {2, 1 << 20, 0}, "lowered": {2, 0, 0},
		"lowered below the position": {2, 0, 2}, "the last, lowered below the position": {4, 0, 4},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("orders", 1, nil)
				p.kafka.produce("orders", "a", "b", "c", "d", "e")
				p.startMirror("orders")
				time.Sleep(time.Minute) // of virtual time, in which the log is synced and the scrub ends its pass
				p.here.setBaseOffset(c.batch, c.to)
				var read []types.Offset
				await(t, "the consumer has read everything", func() bool {
					next := c.from + int64(len(read))
					for i, offset := range p.here.fetchedOffsets(next) {
						if read = append(read, offset); int64(offset) != next+int64(i) {
							t.Fatalf("from offset %d, the consumer has got %v", c.from, read)
						}
					}
					return c.from+int64(len(read)) == 5
				})
			})
		})
	}
}

func TestANodeFindsDeletedFilesByItself(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorThreeSegments()
		time.Sleep(time.Minute) // of virtual time, in which the scrub ends its pass
		p.here.deleteFiles("*01.*")
		await(t, "the node reports the damage", func() bool {
			return slices.ContainsFunc(p.here.Mirrors().Events(), func(e status.Event) bool { return e.Kind == "LOG_DAMAGED" })
		})
		p.wantRepaired("a", "b", "c")
	})
}

// replicateOrders creates orders on three nodes, and returns its leader and its followers.
func (p *pair) replicateOrders(minISR string) (leader *node, followers []*node) {
	p.here.replicas = 3
	p.here.createTopic("orders", 1, map[string]string{"min.insync.replicas": minISR})
	await(p.t, "all replicas are in sync", func() bool { return len(p.here.ordersRecord().ISR) == 3 })
	p.here.produce("orders", "a", "b")
	for _, n := range append([]*node{p.here}, p.others...) {
		if n.NodeID() == p.here.ordersRecord().Leader {
			leader = n
		} else {
			followers = append(followers, n)
		}
	}
	return leader, followers
}

func TestADeletionOfRecordsWaitsForTheEligibleReplicas(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		leader, followers := p.replicateOrders("3")
		followers[0].stop()
		await(t, "the follower is eligible", func() bool { return len(leader.ordersRecord().ELR) == 1 })
		deleteFirst := func() error {
			results, err := leader.admin.DeleteRecords(t.Context(), kadm.Offsets{"orders": {0: {Topic: "orders", At: 1}}})
			return errors.Join(err, results.Error())
		}
		if err := deleteFirst(); !errors.Is(err, kerr.RequestTimedOut) {
			t.Fatalf("a replica that can be elected still has the record, and the deletion returns %v", err)
		}
		followers[0].start()
		check(t, deleteFirst())
		if start, _ := followers[0].bounds("orders"); start != 1 {
			t.Errorf("its log starts at %d", start)
		}
	})
}

func TestAnEmptyReplacementDoesNotStartBeforeTheSurvivors(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		lost, survivor := p.others[0], p.others[1]
		create := kmsg.NewCreateTopicsRequestTopic()
		create.Topic, create.NumPartitions, create.ReplicationFactor = "orders", -1, -1
		create.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{2, 3}}}
		_, err := (&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{create}}).RequestWith(t.Context(), p.here.client)
		check(t, err)
		p.here.produce("orders", "a", "b")
		survivor.stop()
		await(t, "one replica is in sync", func() bool { return len(p.here.ordersRecord().ISR) == 1 })
		lost.stop()
		await(t, "its id is released", func() bool {
			_, err := p.here.ReplaceNode(t.Context(), 2, false)
			return err == nil
		})

		lost.disk = vfs.NewMem()
		lost.options.FS = lost.disk
		started, err := server.Open(t.Context(), harness.Config(t, "/data", lost.settings...), lost.options)
		if err == nil {
			check(t, started.Close(context.Background()))
		}
		if !errors.Is(err, control.ErrSurvivorsDown) || !strings.Contains(fmt.Sprint(err), "nodes [3]") {
			t.Fatalf("the replacement starts with %v", err)
		}
		survivor.start()
		lost.start()
		await(t, "the replacement has the records", func() bool {
			_, end := lost.bounds("orders")
			return end == 2
		})
		survivor.wantRecords("orders", "a", "b")
	})
}
