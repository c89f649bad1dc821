package tokafka

import (
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// longest and longestToo have as many characters as Kafka allows, and differ only in the last.
var longest, longestToo = strings.Repeat("a", 248) + "1", strings.Repeat("a", 248) + "2"

func (p *pair) mirrorLongNames() {
	topics := []string{longest, longestToo, "orders"}
	for _, topic := range topics {
		p.kafka.createTopic(topic, 1, week)
		p.kafka.produce(topic, "a", "b")
		p.kafka.commit("readers", topic, 1)
	}
	p.startMirror(topics...)
}

func (p *pair) wantHealthyNodes() {
	p.t.Helper()
	for _, n := range append(p.nodes(), p.kafka) {
		check(p.t, n.Health())
	}
}

// spoilLongNames adds a record to each topic, and returns a time before that.
func (p *pair) spoilLongNames() string {
	time.Sleep(20 * time.Second) // of virtual time
	at := status.TimeText(types.Millis(time.Now().UnixMilli()))
	time.Sleep(20 * time.Second)
	p.kafka.produce(longest, "bad")
	p.kafka.produce(longestToo, "bad")
	p.awaitMirrored(longest, longestToo)
	return at
}

func TestTheLongestNameIsDeletedAndRecreated(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.mirrorLongNames()
		p.kafka.deleteTopic(longest)
		p.kafka.createTopic(longest, 1, week)
		p.kafka.produce(longest, "new")
		p.awaitMirrored(longest)
		p.wantHealthyNodes()
		p.failOver()
		p.here.wantRecords(longest, "new")

		away := p.others[0]
		away.stop()
		p.here.deleteTopic(longestToo)
		p.here.createTopic(longestToo, 1, nil)
		p.here.deleteTopic(longest)
		away.start()
		await(t, "the directories are removed", func() bool {
			names, err := away.disk.List("/data")
			check(t, err)
			all := strings.Join(names, " ")
			return !strings.Contains(all, "-delete") && !strings.Contains(all, longest)
		})
		p.wantHealthyNodes()
	})
}

func TestTheLongestNameIsRepaired(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorLongNames()
		p.disconnectKafka()
		check(t, p.here.disk.RemoveAll("/data/"+longest+"-0"))
		wantText(t, p.dataFailures(), "damaged on disk")
		p.endFaults()
		await(t, "the log is repaired", func() bool { return p.dataFailures() == nil })
		p.failOver()
		p.here.wantRecords(longest, "a", "b")
	})
}

func TestTheLongestNameReturnsWithItsTail(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorLongNames()
		p.failOver()
		p.kafka.produce(longest, "tail")
		p.here.produce(longest, "c")
		p.here.produce(longestToo, "c")
		p.startRecommended(status.ReturnRequest{Rebuild: []string{longest}})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords(longest, "a", "b", "c", "tail")
		p.kafka.wantRecords(longestToo, "a", "b", "c")
		p.awaitMirrored(longest, longestToo)
		p.wantHealthyNodes()
	})
}

func TestTheLongestNameIsRestored(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorLongNames()
		at := p.spoilLongNames()
		restored, err := p.here.Mirrors().Restores().Restore(t.Context(), mirror, status.RestoreRequest{At: at, Prefix: "old."})
		check(t, err)
		if len(restored.Topics) != 3 {
			t.Fatalf("restored: %+v", restored.Topics)
		}
		for _, copied := range restored.Topics {
			p.here.wantRecords(copied.Topic, "a", "b")
			p.here.wantOffset("old.readers", copied.Topic, 1)
		}

		p.startRestore(status.SourceRestoreRequest{At: at, Prefix: "past."})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords(control.CopyName("past.", longestToo), "a", "b")
		p.kafka.wantOffset("past.readers", control.CopyName("past.", longestToo), 1)

		p.startRestore(status.SourceRestoreRequest{At: at, Replace: []string{longest}})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords(longest, "a", "b")
		p.kafka.wantRecords(longestToo, "a", "b", "bad")
		p.wantHealthyNodes()
	})
}

func TestADrillNamesTheTopicsThatItCannotForkAndForksTheOthers(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorLongNames()
		var report status.DrillReport
		await(t, "a drill", func() bool {
			var err error
			report, err = p.here.Mirrors().Drill(t.Context(), mirror, status.DrillRequest{Drill: "one"})
			return err == nil
		})
		for _, part := range report.Partitions {
			if part.Proved != (part.Of == "orders") || part.Proved == (part.Fault != "") {
				t.Errorf("the drill's result: %+v", part)
			}
		}
		wantText(t, report.Message, longest+" is not forked")
	})
}
