package tokafka

import (
	"errors"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// keepFirstBatch restarts a node without the rest of a partition's first segment, as a power loss can leave it at Kafka.
func (b *node) keepFirstBatch(topic string) {
	held, _ := b.PartitionByName(topic, 0)
	dir := held.Log().Dir()
	b.stop()
	name := path.Join(dir, log.FileName(0, ".log"))
	content, err := vfs.ReadFile(b.disk, name, 1<<20)
	check(b.t, err)
	first, err := batch.ParseHeader(content)
	check(b.t, err)
	check(b.t, errors.Join(vfs.WriteAtomic(b.disk, name, content[:first.Size()]),
		b.disk.Remove(path.Join(dir, log.FileName(0, ".index"))), b.disk.Remove(path.Join(dir, log.FileName(0, ".timeindex")))))
	b.start()
}

func TestARepairSavesWhatAPowerLossHasRemovedAtKafka(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("state", 1, map[string]string{"cleanup.policy": "compact", "segment.ms": "60000"})
		p.kafka.produce("state", "kept", "lost", "rewritten")
		p.startMirror("state")
		check(t, p.here.Mirrors().Pause(t.Context(), mirror))
		p.kafka.produce("state", "unmirrored")
		time.Sleep(2 * time.Minute)
		p.kafka.produce("state", "rewritten")
		p.kafka.keepFirstBatch("state")
		check(t, p.here.Mirrors().Resume(t.Context(), mirror))
		await(t, "the lost record waits", func() bool { return p.situation().Waiting > 0 })
		p.wantWaiting(1)
		if e := p.entry(log.CauseDivergence); e == nil || e.From != 1 || e.To != 2 {
			t.Errorf("the vault has %+v", e)
		}
	})
}

func TestTheStatusNamesOlderRecordsThatARepairHasRemoved(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("state", 1, map[string]string{
			"cleanup.policy": "compact", "segment.ms": "60000", "delete.retention.ms": "1000",
		})
		p.kafka.produce("state", "kept", "lost")
		p.startMirror("state")
		check(t, p.here.Mirrors().Pause(t.Context(), mirror))
		p.kafka.produce("state", "unmirrored")
		time.Sleep(2 * time.Minute)
		p.kafka.produce("state", "later")
		p.kafka.keepFirstBatch("state")
		check(t, p.here.Mirrors().Resume(t.Context(), mirror))
		await(t, "the status names the record", func() bool {
			return slices.ContainsFunc(p.situation().Causes, func(c status.Cause) bool {
				return strings.Contains(c.Detail, "a repair has removed up to 1 record of state")
			})
		})
	})
}
