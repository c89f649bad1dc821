package tokafka

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
	"tidemark/test/fixture/relay"
)

// fillDisk leaves the standby's disk only so many free bytes.
func (p *pair) fillDisk(free int64) {
	const large = 1 << 40
	p.here.disk.SetCapacity(large)
	left, err := p.here.disk.FreeBytes("/data")
	check(p.t, err)
	p.here.disk.SetCapacity(large - left + free)
}

// entry returns the vault's entry with a cause, or nil.
func (p *pair) entry(cause log.Cause) *vault.Entry {
	entries, err := p.here.Vault().List()
	check(p.t, err)
	if i := slices.IndexFunc(entries, func(e vault.Entry) bool { return e.Cause == cause }); i >= 0 {
		return &entries[i]
	}
	return nil
}

// returnWithoutMirroring ends a return that rebuilds a topic of 2 MB, whose records the standby then cannot fetch.
func (p *pair) returnWithoutMirroring() {
	p.kafka.createTopic("orders", 1, nil)
	p.startMirror("orders")
	p.failOver()
	p.kafka.produce("orders", "tail")
	p.here.produce("orders", slices.Repeat([]string{strings.Repeat("x", 50_000)}, 20)...)
	p.rebuildWithoutMirroring()
}

func (p *pair) rebuildWithoutMirroring() {
	p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
		return relay.Treatment{Drop: key == kmsg.Fetch && p.operation().Committed()}
	})
	p.startReturn(status.ReturnRequest{Rebuild: []string{"orders"}, NoDeliver: true})
	p.awaitEnd(meta.ReturnDone, "")
	time.Sleep(5 * time.Second)
}

func TestVerifiedEntriesGiveWayToTheMirror(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.returnWithoutMirroring()
		if e := p.entry(vault.CauseReturned); e == nil || e.IsProtected() {
			t.Errorf("while there is room, the entry must stay and need no --force: %+v", e)
		}
		p.fillDisk(1 << 20)
		p.endFaults()
		p.awaitMirrored("orders")
		if e := p.entry(vault.CauseSourceTail); e == nil || !e.IsProtected() {
			t.Errorf("the only copy of the tail is %+v", e)
		}
	})
}

func TestVerifiedEntriesStayIfKafkaIsLost(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.returnWithoutMirroring()
		p.front.Point("127.0.0.1:1") // nothing in the network has that address
		p.fillDisk(1 << 20)
		time.Sleep(time.Minute)
		p.loseCutoverCopies()
		p.failOver()
		time.Sleep(time.Minute)
		if e := p.entry(vault.CauseReturned); e == nil || !e.IsProtected() {
			t.Errorf("the only copy of the returned records is %+v", e)
		}
	})
}

func TestVerifiedEntriesStayIfKafkaHasDeletedTheirRecords(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.returnWithoutMirroring()
		p.kafka.deleteRecords("orders", 10)
		p.fillDisk(1 << 20)
		time.Sleep(time.Minute)
		if e := p.entry(vault.CauseReturned); e == nil || !e.IsProtected() {
			t.Errorf("the only copy of the returned records is %+v", e)
		}
	})
}

func TestAFailoverWithoutTheCutoverCopyNamesTheRecordsInTheVault(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.returnWithoutMirroring()
		p.front.Point("")
		p.loseCutoverCopies()
		st, err := p.here.Mirrors().Failover(t.Context(), mirror, nil)
		check(t, err)
		wantText(t, st.Message, "may lack records that this cluster had before the return")
		await(t, "the status names the entry with the returned records", func() bool {
			return strings.Contains(p.causes(), "vault replay "+p.entry(vault.CauseReturned).ID)
		})
	})
}

// causes returns the causes in the mirror's status as text.
func (p *pair) causes() string {
	st, err := p.here.Mirrors().StatusEverywhere(p.t.Context(), mirror)
	check(p.t, err)
	return fmt.Sprint(st.Situation.Causes)
}

func TestAForcedAbortNamesTheRecordsThatHaveMovedToTheVault(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithAllModes()
		p.front.Intercept(func(kmsg.Key, func() (kmsg.Request, error)) relay.Treatment {
			return relay.Treatment{Drop: p.entry(log.CauseTimeline) != nil}
		})
		p.startReturn(allModes)
		await(t, "the standby has truncated its log", func() bool { return p.entry(log.CauseTimeline) != nil })
		check(t, p.abortReturn(true))
		p.awaitEnd(meta.ReturnAborted, "")
		p.loseCutoverCopies()
		p.failOver()
		p.here.wantRecords("continued", "a", "b")
		await(t, "the entry is protected", func() bool { return p.entry(log.CauseTimeline).IsProtected() })
		await(t, "the status names it", func() bool { return strings.Contains(p.causes(), p.entry(log.CauseTimeline).ID) })
	})
}

func TestAForcedAbortDoesNotNameTheCopyOfATopicThatIsStillHere(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.startMirror("orders")
		p.failOver()
		p.kafka.produce("orders", "tail")
		p.here.produce("orders", "a")
		p.here.createTopic("created", 1, nil)
		p.here.produce("created", "a")
		p.here.createTopic("spacious", 1, nil)
		p.here.produce("spacious", slices.Repeat([]string{strings.Repeat("x", 50_000)}, 20)...)
		wait := p.loseKafkaIn(meta.ReturnMirroring)
		p.startReturn(status.ReturnRequest{Rebuild: []string{"orders"}, NoDeliver: true})
		wait()
		p.fillDisk(500_000) // only the small topics fit into the vault
		p.endFaults()
		await(t, "both are in the vault", func() bool {
			entries, err := p.here.Vault().List()
			check(t, err)
			return len(slices.DeleteFunc(entries, func(e vault.Entry) bool { return e.Cause != vault.CauseReturned })) == 2
		})
		p.front.Point("")
		check(t, p.abortReturn(true))
		p.awaitEnd(meta.ReturnAborted, "")
		p.fillDisk(1 << 30)
		p.failOver()
		await(t, "the failover is complete", func() bool {
			st, err := p.here.Mirrors().StatusEverywhere(t.Context(), mirror)
			return err == nil && st.Situation.State == status.SituationFailedOver
		})
		p.here.wantRecords("orders", "a")
		p.here.wantRecords("created", "a")
		_, advice := p.advice()
		if strings.Contains(advice, "vault replay") { // it could double the output of applications
			t.Error(advice)
		}
		entries, err := p.here.Vault().List()
		check(t, err)
		for _, e := range entries { // the rebuild has deleted the tail at Kafka
			if isTail := e.Cause == vault.CauseSourceTail; strings.Contains(advice, e.ID) != isTail {
				t.Errorf("entry %s has the cause %s, and the status says:\n%s", e.ID, e.Cause, advice)
			}
		}
	})
}
