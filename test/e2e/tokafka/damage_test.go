package tokafka

import (
	"bytes"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

func TestAReturnReportsDamageAndEndsOnceTheLossIsAccepted(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("t", 1, nil)
		p.kafka.produce("t", "mirrored")
		p.startMirror("t")
		p.failOver()
		p.here.produce("t", "before", "destroyed", "after")
		time.Sleep(time.Minute) // of virtual time, in which the scrub ends its pass
		openLog := func() *log.Log {
			partition, _ := p.here.PartitionByName("t", 0)
			return partition.Log()
		}
		dir, disk := openLog().Dir(), p.here.disk
		p.here.destroy(path.Join(dir, log.FileName(0, ".log")), "destroyed")

		plan, err := p.here.Mirrors().Returns().Preview(t.Context(), mirror, status.ReturnRequest{})
		if outcome := fmt.Sprint(plan.Blockers, err); !strings.Contains(outcome, meta.HaltUnreadable) {
			t.Fatalf("the preview: %s", outcome)
		}
		await(t, "the damage is recorded", func() bool { return openLog().Damage() != nil })

		p.restartStandby()
		check(t, disk.Remove(path.Join(dir, log.FileName(2, "."+log.FileName(3, ".damaged")))))
		p.restartStandby()
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("t", "mirrored", "before", "after")
	})
}

// breakReplica restarts a node of the standby with a topic's first replica in a state in which it cannot be opened.
func (p *pair) breakReplica(n *node, topic string) {
	inSync := func(count int) func() bool {
		return func() bool {
			local, _ := p.here.Image().TopicByName(topic)
			rec, _ := p.here.Image().Partition(local.ID, 0)
			return len(rec.ISR) == count && rec.Leader >= 0
		}
	}
	await(p.t, "all replicas are in sync", inSync(3))
	n.stop()
	check(p.t, vfs.WriteAtomic(n.disk, "/data/"+topic+"-0/partition.metadata", []byte("version: none\n")))
	n.start()
	await(p.t, "the others are in sync", inSync(2))
	if _, end := n.bounds(topic); end >= 0 {
		p.t.Fatal("the damaged log was opened")
	}
}

func TestAReplicaThatCannotBeOpenedDoesNotHoldUpAReturn(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(_ *testing.T, p *pair) {
		p.stayWithAllModes()
		p.breakReplica(p.others[0], "rebuilt")
		p.startReturn(allModes)
		p.wantReturned()
	})
}

func TestAReplicaThatCannotBeOpenedDoesNotHoldUpARestore(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		request := p.mistake(0)
		p.breakReplica(p.others[0], "orders")
		p.startRestore(request)
		p.wantRestored()
		await(t, "the node has a replica of the restored topic", func() bool {
			_, end := p.others[0].bounds("orders")
			return end == 3
		})
	})
}

func TestADamagedSetAsideReplicaDoesNotHoldUpARestore(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		for _, topic := range []string{"kept", "also-kept"} { // or the deletion would be held
			p.kafka.createTopic(topic, 1, week)
		}
		request := p.mistake(0)
		p.kafka.deleteTopic("orders")
		p.kafka.createTopic("orders", 2, week)
		p.awaitMirrored("orders")
		time.Sleep(time.Minute) // of virtual time, in which every node sets its replica aside
		dir := "/data/history/set-aside/mirror-" + mirror
		copies, err := p.here.disk.List(dir)
		check(t, err)
		p.here.destroy(path.Join(dir, copies[0], "0-4", log.FileName(0, ".log")), "bad")
		p.startRestore(request)
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "a", "b", "c")
		p.wantRemoved(1, 0)
	})
}

// destroy changes a byte of the first occurrence of a text in a file.
func (b *node) destroy(file, text string) {
	data, err := vfs.ReadFile(b.disk, file, 1<<20)
	check(b.t, err)
	f, err := b.disk.OpenReadWrite(file)
	check(b.t, err)
	_, err = f.WriteAt([]byte("?"), int64(bytes.Index(data, []byte(text))))
	check(b.t, err)
	check(b.t, f.Close())
}

func TestAPurgeFailsWhileAReplicaCannotBeOpened(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.mistake(0)
		p.kafka.deleteRecords("orders", 2)
		await(t, "the replica has followed the deletion", func() bool {
			start, _ := p.others[0].bounds("orders")
			return start == 2
		})
		p.breakReplica(p.others[0], "orders")
		purge := func() error {
			_, err := p.here.Mirrors().Restores().Purge(t.Context(), mirror, status.PurgeRequest{Topic: "orders"})
			return err
		}
		if err := purge(); err == nil || !strings.Contains(err.Error(), "orders-0") {
			t.Fatalf("the purge does not name the replica that keeps the deleted records: %v", err)
		}
		p.others[0].stop()
		check(t, p.others[0].disk.RemoveAll("/data/orders-0"))
		p.others[0].start()
		await(t, "the purge succeeds", func() bool { return purge() == nil })
	})
}
