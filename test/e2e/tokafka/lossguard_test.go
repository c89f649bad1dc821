package tokafka

import (
	"fmt"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vfs"
)

// The plan is right when it is made, so only the guard can notice the loss.
func TestACommitThatKafkaLosesAfterThePreviewHaltsTheReturn(t *testing.T) {
	inBubble(t, neverSyncs, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		end := p.kafka.transact("orders", "paid")
		p.kafka.stop() // which syncs the record
		p.kafka.start()
		end(true)
		p.startMirror("orders")
		p.failOver()
		p.here.produce("orders", "newer")
		lost := p.loseKafkaIn(meta.ReturnCopying)
		p.startReturn(status.ReturnRequest{})
		lost()

		left := p.kafka.disk.CrashClone(vfs.CrashConfig{})
		p.kafka.stop()
		p.kafka.disk, p.kafka.options.FS = left, left
		p.kafka.start()
		time.Sleep(2 * time.Minute) // Kafka's coordinator aborts the transaction
		p.endFaults()

		wantText(t, []string{p.awaitEnd(meta.ReturnVerifying, meta.HaltMismatch).Halted}, "Kafka has aborted it")
		p.here.wantRecords("orders", "paid", "newer")
		_, err := p.here.Mirrors().Returns().Start(t.Context(), mirror, status.ReturnRequest{Plan: p.operation().Plan})
		wantText(t, []string{fmt.Sprint(err)}, "cannot be resumed")
		check(t, p.abortReturn(false))
		await(t, "the abort ends", func() bool { return p.operation().Phase == meta.ReturnAborted })
		orders := []string{"orders"} // renumbered, because the stand-in accepts no transaction of a return
		p.startReturn(status.ReturnRequest{Rebuild: orders, Renumber: orders})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "paid", "newer")
	})
}
