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
		segment := path.Join(dir, log.FileName(0, ".log"))
		data, err := vfs.ReadFile(disk, segment, 1<<20)
		check(t, err)
		f, err := disk.OpenReadWrite(segment)
		check(t, err)
		_, err = f.WriteAt([]byte("?"), int64(bytes.Index(data, []byte("destroyed"))))
		check(t, err)
		check(t, f.Close())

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
