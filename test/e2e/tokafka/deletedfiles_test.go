package tokafka

import (
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/partition"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/log"
	"tidemark/test/fixture/relay"
)

const ordersDir = "/data/orders-0"

// mirrorThreeSegments mirrors the records a, b and c, each in a segment of its own.
func (p *pair) mirrorThreeSegments() {
	p.kafka.createTopic("orders", 1, map[string]string{"segment.ms": "1000"})
	p.startMirror("orders")
	for _, value := range []string{"a", "b", "c"} {
		time.Sleep(2 * time.Second) // of virtual time, in which the segment gets old
		p.kafka.produce("orders", value)
		p.awaitMirrored("orders")
	}
	if segments := p.here.ordersLog().View().Segments; segments != 3 {
		p.t.Fatalf("the log has %d segments", segments)
	}
}

func (b *node) ordersLog() *log.Log {
	replica, _ := b.PartitionByName("orders", 0)
	return replica.Log()
}

// deleteFiles removes the partition's files whose names match a pattern, or its directory if that is empty.
func (b *node) deleteFiles(pattern string) {
	if pattern == "" {
		check(b.t, b.disk.RemoveAll(ordersDir))
		return
	}
	names, err := b.disk.List(ordersDir)
	check(b.t, err)
	for _, name := range names {
		if matches, _ := path.Match(pattern, name); matches {
			check(b.t, b.disk.Remove(path.Join(ordersDir, name)))
		}
	}
}

func (p *pair) disconnectKafka() {
	p.front.Intercept(func(kmsg.Key, func() (kmsg.Request, error)) relay.Treatment {
		return relay.Treatment{Drop: true}
	})
	time.Sleep(5 * time.Second) // of virtual time, in which the last fetch ends
}

// dataFailures runs the check, and returns what its item data fails for.
func (p *pair) dataFailures() (failures []string) {
	result, err := p.here.Mirrors().Check(p.t.Context(), mirror)
	check(p.t, err)
	for _, item := range result.Items {
		if item.Area == verdict.Data && item.Level == verdict.Fail {
			failures = append(failures, item.Detail)
		}
	}
	return failures
}

func (p *pair) verify() status.Verify {
	result, err := p.here.Mirrors().Verify(p.t.Context(), mirror, nil)
	check(p.t, err)
	return result
}

// wantRepaired waits for the repair, and requires all records after a restart without Kafka.
func (p *pair) wantRepaired(records ...string) {
	p.t.Helper()
	await(p.t, "the log is intact", func() bool { return p.here.ordersLog().Damage() == nil })
	p.kafka.produce("orders", "later")
	p.awaitMirrored("orders")
	if result := p.verify(); !result.Equal {
		p.t.Errorf("the verification: %+v", result.Partitions)
	}
	if failures := p.dataFailures(); failures != nil {
		p.t.Errorf("the check: %q", failures)
	}
	p.disconnectKafka()
	p.here.stop()
	p.here.start()
	p.failOver()
	p.here.wantRecords("orders", append(records, "later")...)
}

func TestACheckFailsUntilDeletedFilesAreRepaired(t *testing.T) {
	for name, pattern := range map[string]string{"a segment": "*01.*", "all segments": "*.log", "the directory": ""} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.mirrorThreeSegments()
				p.disconnectKafka()
				p.here.deleteFiles(pattern)
				wantText(t, p.dataFailures(), "damaged on disk")
				p.endFaults()
				p.wantRepaired("a", "b", "c")
			})
		})
	}
}

func TestVerifyReportsDeletedFiles(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorThreeSegments()
		p.here.deleteFiles("*.log")
		if result := p.verify(); result.Equal || !strings.Contains(fmt.Sprint(result.Partitions), "damaged") {
			t.Errorf("the verification: %+v", result.Partitions)
		}
		p.wantRepaired("a", "b", "c")
	})
}

func TestTheScrubRepairsADeletedFileThatWasNotOpen(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorThreeSegments()
		p.restartStandby()
		await(t, "the log is open", func() bool { return p.here.ordersLog() != nil })
		p.here.deleteFiles("*01.*")
		await(t, "the file is back", func() bool {
			_, err := p.here.disk.Stat(path.Join(ordersDir, log.FileName(1, ".log")))
			return err == nil
		})
		p.wantRepaired("a", "b", "c")
	})
}

func TestARestartBeforeTheRepairCopiesDeletedFilesAgain(t *testing.T) {
	for name, pattern := range map[string]string{"all segments": "*.log", "the directory": ""} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.mirrorThreeSegments()
				p.disconnectKafka()
				p.here.deleteFiles(pattern)
				wantText(t, p.dataFailures(), "damaged on disk")
				p.here.stop()
				p.here.start()
				wantText(t, p.dataFailures(), "damaged on disk")
				p.endFaults()
				p.wantRepaired("a", "b", "c")
			})
		})
	}
}

func TestDeletedFilesThatAreTheLastCopySurviveAFailoverAndAReturn(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorThreeSegments()
		p.disconnectKafka()
		p.here.deleteFiles("")
		wantText(t, p.dataFailures(), "damaged on disk")
		p.failOver()
		p.here.produce("orders", "d")
		p.here.deleteFiles("*.log")
		wantText(t, p.dataFailures(), "up to 4 records damaged on disk")
		p.here.wantRecords("orders", "a", "b", "c", "d")
		p.endFaults()
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "a", "b", "c", "d")
		p.awaitMirrored("orders")
		p.wantRepaired("a", "b", "c", "d")
	})
}

func TestThreeNodesRepairDeletedFilesWithoutKafka(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.mirrorThreeSegments()
		p.disconnectKafka()
		p.failOver()
		nodes := append(p.others, p.here)
		for _, n := range nodes {
			n.deleteFiles("")
		}
		wantText(t, p.dataFailures(), "damaged on disk")
		for _, n := range nodes {
			await(t, "the log is intact", func() bool { return n.ordersLog().Damage() == nil })
		}
		for _, n := range nodes {
			n.stop()
		}
		for _, n := range nodes {
			n.start()
		}
		for _, n := range nodes {
			await(t, "the replica has all records", func() bool {
				start, end := n.bounds("orders")
				return start == 0 && end == 3 && n.ordersLog().Damage() == nil
			})
		}
		p.here.wantRecords("orders", "a", "b", "c")
	})
}

func TestTheFilesOfAnOfflineFollowerDoNotFailTheData(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.mirrorThreeSegments()
		topic, _ := p.here.Image().TopicByName("orders")
		rec, _ := p.here.Image().Partition(topic.ID, 0)
		follower := p.others[0]
		if follower.NodeID() == rec.Leader {
			follower = p.others[1]
		}
		replica, _ := follower.PartitionByName("orders", 0)
		_ = replica.Do(t.Context(), func(*partition.Owned) error { panic("it is broken") }) // takes it offline
		follower.deleteFiles("")
		if failures := p.dataFailures(); failures != nil {
			t.Errorf("the check: %q", failures)
		}
	})
}
