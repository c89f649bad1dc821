package tokafka

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vfs/faultfs"
)

// The producer of a batch that has had no response sends it again after its request timeout.
func TestACutoverIsRepeatedAfterANodeHasFailed(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithOrders(nil)
		before := p.here.records("orders")
		send := func(b *node) error {
			topic, _ := b.Image().TopicByName("orders")
			return sendAsProducer7(t.Context(), b.connection(), topic.ID, "retried")
		}
		check(t, send(p.here))
		wait := p.loseKafkaIn(meta.ReturnDraining)
		p.startReturn(status.ReturnRequest{MoveClients: true})
		wait()
		p.restartStandby()
		time.Sleep(30 * time.Second) // that timeout, in virtual time
		if p.operation().Committed() {
			check(t, send(p.kafka))
		} else {
			check(t, send(p.here))
		}
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", append(before, "retried")...)
	})
}

func TestProducersGetTimeToRetryIfANodeFailedBeforeTheReturn(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.here.replicas = 3
		p.stayWithOrders(nil)
		p.others[1].stop()
		await(t, "the replica has left the ISR", func() bool { return len(p.ordersPartition().ISR) == 2 })
		began := time.Now()
		p.startReturn(status.ReturnRequest{MoveClients: true})
		p.awaitEnd(meta.ReturnDone, "")
		if took := time.Since(began); took < 30*time.Second { // in virtual time
			t.Errorf("the cutover came after %s, within a producer's request timeout", took)
		}
		p.others[1].start()
	})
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
