package tokafka

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vfs/faultfs"
)

func TestAReturnReportsThatANodeFailedDuringItsCutover(t *testing.T) {
	for _, fails := range []bool{false, true} {
		t.Run(fmt.Sprint(fails), func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("orders", 1, week)
				p.kafka.produce("orders", "a")
				p.startMirror("orders")
				p.failOver()
				p.here.produce("orders", "b")
				wait := p.loseKafkaIn(meta.ReturnDraining)
				p.startReturn(status.ReturnRequest{MoveClients: true})
				wait()
				if fails {
					p.restartStandby()
				}
				p.endFaults()
				ret := p.awaitEnd(meta.ReturnDone, "")
				isReported := slices.ContainsFunc(ret.Findings, func(f meta.ReturnFinding) bool {
					return f.Code == "unacknowledged-writes"
				})
				if isReported != fails {
					t.Errorf("the result: %q", ret.Notes)
				}
			})
		})
	}
}

func TestAReturnNamesTheNodeWhoseVaultDiskHasFailed(t *testing.T) {
	inBubble(t, layout{here: map[string]string{"vault.dir": "/vault", "mirror.watch.source.ms": "-1"}}, func(t *testing.T, p *pair) {
		disk := faultfs.New(p.here.disk)
		p.here.options.FS = disk
		p.restartStandby()
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a")
		p.startMirror("orders")
		p.failOver()
		p.kafka.produce("orders", "tail")
		p.here.produce("orders", "b")
		fault := disk.Inject(faultfs.Rule{Kinds: faultfs.Mutating, Pattern: "/vault/*"})
		p.startReturn(status.ReturnRequest{Rebuild: []string{"orders"}})
		await(t, "the status names the node", func() bool {
			st, err := p.here.Mirrors().Returns().Status(t.Context(), mirror)
			return err == nil && strings.Contains(fmt.Sprint(st), "the vault disk of node 1 has failed")
		})
		fault.Remove()
		p.restartStandby()
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "a", "b", "tail")
	})
}
