package truncate

import (
	"encoding/binary"
	"hash/crc32"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// withOldMessages returns a log whose first records have format v1 and no leader epoch.
func withOldMessages(t *testing.T, words string, old int) story {
	s := tell(t, words)
	for i, raw := range s.batches[:old] {
		it := batch.Records(raw, nil)
		it.Next()
		message := kmsg.MessageV1{Offset: int64(i), Magic: 1, Timestamp: 1, Key: it.Record.Key, Value: it.Record.Value}
		raw = message.AppendTo(nil)
		binary.BigEndian.PutUint32(raw[8:], uint32(len(raw)-12))
		binary.BigEndian.PutUint32(raw[12:], crc32.ChecksumIEEE(raw[16:]))
		s.batches[i] = raw
	}
	s.history.TruncateFromStart(types.Offset(old))
	return s
}

func TestOldMessagesAreAnObstacleOnlyInTheTail(t *testing.T) {
	for name, c := range map[string]struct {
		kafka, mirrored string
		old             int
		noEpochFile     bool
		obstacle        string
	}{
		"no tail":                  {kafka: "a b", mirrored: "a b", old: 2},
		"no tail and no epochs":    {kafka: "a b", mirrored: "a b", old: 2, noEpochFile: true},
		"an empty active segment":  {kafka: "a b |", mirrored: "a b", old: 2},
		"a tail right after them":  {kafka: "a b e3 c", mirrored: "a b", old: 2},
		"a tail in the same epoch": {kafka: "a b c", mirrored: "a b", old: 2},
		"a later tail":             {kafka: "a b e3 c d", mirrored: "a b e3 c", old: 2},
		"a search for gaps":        {kafka: "k=a b e3 c k=d | f", mirrored: "k=a b e3 c", old: 2},
		"another last message":     {kafka: "a x e3 c", mirrored: "a b", old: 2, obstacle: status.ObstacleDifferent},
		"a tail of old messages":   {kafka: "a b c", mirrored: "a b", old: 3, obstacle: status.ObstacleUnreadable},
	} {
		t.Run(name, func(t *testing.T) {
			d, kafka := newDisk(t, true), withOldMessages(t, c.kafka, c.old)
			s := &standby{mirrored: tell(t, c.mirrored), compacted: true}
			d.add(orders, kafka)
			if c.noEpochFile {
				check(t, os.Remove(d.path(orders+"/leader-epoch-checkpoint")))
			}
			plan, err := d.run(vfs.OS(), s)
			check(t, err)
			kept, obstacle := len(s.mirrored.batches), ""
			if len(plan.Left) > 0 {
				kept, obstacle = len(kafka.batches), plan.Left[0].Obstacle
			}
			if obstacle != c.obstacle {
				t.Errorf("left: %+v, want %q", plan.Left, c.obstacle)
			}
			if d.records(orders) != joined(kafka.batches[:kept]) || strings.Join(s.tails, "") != joined(kafka.batches[kept:]) {
				t.Errorf("the replica has not kept exactly %d records, and saved the others", kept)
			}
		})
	}
}
