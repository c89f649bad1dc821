package tokafka

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

func (p *pair) returnStatus() status.ReturnStatus {
	p.t.Helper()
	st, err := p.here.Mirrors().Returns().Status(p.t.Context(), mirror)
	check(p.t, err)
	return st
}

// advice returns all that the mirror's status says about risks and remedies.
func (p *pair) advice() (verdict.Level, string) {
	p.t.Helper()
	st, err := p.here.Mirrors().StatusEverywhere(p.t.Context(), mirror)
	check(p.t, err)
	s := st.Situation
	return s.Level, strings.Join([]string{s.Risk, s.Next, s.Command, p.causes()}, "\n")
}

func (b *node) ledgerSize() (n int) {
	for range b.Image().Ledger() {
		n++
	}
	return n
}

// rebuildWithTail leaves one record of orders in the vault, and returns its entry.
func (p *pair) rebuildWithTail() string {
	p.kafka.createTopic("orders", 1, week)
	p.kafka.produce("orders", "a")
	p.startMirror("orders")
	p.failOver()
	p.kafka.produce("orders", "tail")
	p.startReturn(status.ReturnRequest{Rebuild: []string{"orders"}, NoDeliver: true})
	p.awaitEnd(meta.ReturnDone, "")
	p.awaitMirrored("orders")
	return p.entry(vault.CauseSourceTail).ID
}

func TestALostVaultIsNotTakenForNothingToRecover(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		id := p.rebuildWithTail()
		p.here.stop()
		check(t, p.here.disk.RemoveAll("/data/vault"))
		p.here.start()
		st := p.returnStatus()
		if left, _ := situation.Recovery(&st); len(st.Owed) != 1 || strings.HasPrefix(left, "No unmirrored") {
			t.Errorf("the status says %q, and lists %+v", left, st.Owed)
		}
		p.wantTable("orders 0 1 no-copy")
		wantText(t, []string{p.causes()}, "1 record of orders")
		waived, err := p.here.Mirrors().Returns().Recovery().Waive(t.Context(), id)
		check(t, err)
		if st := p.returnStatus(); !waived || len(st.Owed) > 0 || p.here.ledgerSize() > 0 {
			t.Errorf("waived: %t; the status lists %+v", waived, st.Owed)
		}
	})
}

// Releases before the ledger have left vault entries, but no keys in the metadata.
func TestTheLedgerIsBuiltFromTheVault(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		id := p.rebuildWithTail()
		before := p.returnStatus()
		_, err := p.here.Commit(t.Context(), meta.Plan{Then: []meta.Op{meta.Delete(p.here.Image().Keys().Ledger(id))}})
		check(t, err)
		if e := p.entry(vault.CauseSourceTail); !e.IsProtected() {
			t.Errorf("the entry is %s", e.State)
		}
		await(t, "the entry is in the ledger", func() bool { return p.here.ledgerSize() == 1 })
		if after := p.returnStatus(); len(after.Unrecovered) != 1 || !reflect.DeepEqual(after.Unrecovered, before.Unrecovered) {
			t.Errorf("the status lists %+v, and listed %+v", after.Unrecovered, before.Unrecovered)
		}
	})
}

func TestEveryHolderOfATailIsRecorded(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		id := p.rebuildWithTail()
		st := p.returnStatus()
		e, _ := p.here.Image().LedgerEntry(id)
		if len(st.Unrecovered) != 1 || !slices.Equal(e.Record.Holders, []types.BrokerID{1, 2, 3}) || e.Record.Pending {
			t.Fatalf("the status lists %+v, and the ledger has %+v", st.Unrecovered, e.Record)
		}
		time.Sleep(2 * time.Minute)
		if later, _ := p.here.Image().LedgerEntry(id); later.ModRevision != e.ModRevision {
			t.Errorf("the nodes keep changing the entry: %+v", later.Record)
		}
		check(t, p.others[0].Vault().NoteReplay(id, vault.Replay{Topic: "orders"}))
		if st := p.returnStatus(); len(st.Unrecovered) > 0 {
			t.Errorf("after a replay, the status lists %+v", st.Unrecovered)
		}
		await(t, "a node that missed the replay ends the protection", func() bool {
			return !p.entry(vault.CauseSourceTail).IsProtected()
		})
	})
}

func TestTheCheckWarnsOfAnOpenEntry(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		warns := func() bool {
			result, err := p.here.Mirrors().Check(t.Context(), mirror)
			check(t, err)
			return slices.ContainsFunc(result.Items, func(n verdict.Note) bool {
				return n.Level == verdict.Warn && strings.Contains(n.Detail, "up to 1 record of orders")
			})
		}
		id := p.rebuildWithTail()
		if !warns() {
			t.Error("the check does not name the tail")
		}
		check(t, p.here.Vault().NoteReplay(id, vault.Replay{Topic: "orders"}))
		if warns() {
			t.Error("the check names a tail that has been replayed")
		}
	})
}

func TestAnotherFailoverDoesNotHideATail(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		id := p.rebuildWithTail()
		p.failOver()
		if _, advice := p.advice(); !strings.Contains(advice, "tidemark vault replay "+id+"`") {
			t.Errorf("the status says:\n%s", advice)
		}
	})
}

func TestASecondRestoreDoesNotHideWhatTheFirstHasRemoved(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		request := p.mistake(0)
		p.startRestore(request)
		p.awaitEnd(meta.ReturnDone, "")
		p.awaitMirrored("orders")
		id := p.entry(vault.CauseSourceTail).ID
		p.kafka.client.PurgeTopicsFromClient("orders")
		p.kafka.produce("orders", "later")
		p.startRestore(aSecondLater(t, request))
		p.awaitEnd(meta.ReturnDone, "")
		st, err := p.here.Mirrors().Returns().ToSource().Status(t.Context(), mirror)
		check(t, err)
		if len(st.Owed) != 1 || st.Owed[0].Entry != id || st.Owed[0].Reason != status.OwedLeftOver {
			t.Errorf("the status lists %+v, want %s", st.Owed, id)
		}
	})
}

func TestTheStatusNamesMirroredRecordsThatKafkaHasLost(t *testing.T) {
	inBubble(t, neverSyncs, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a", "b")
		p.startMirror("orders")
		p.cutKafkasPower()
		p.kafka.produce("orders", "other")
		p.awaitMirrored("orders")
		time.Sleep(time.Minute)
		e := p.entry(log.CauseDivergence)
		replay := "tidemark vault replay " + e.ID + " --bootstrap " + kafkaAddress
		if level, advice := p.advice(); level == verdict.Pass || !strings.Contains(advice, replay) || !e.IsProtected() {
			t.Errorf("protected: %t; the status has the level %s:\n%s", e.IsProtected(), level, advice)
		}
		check(t, p.here.Vault().NoteReplay(e.ID, vault.Replay{Topic: "orders"}))
		if _, advice := p.advice(); strings.Contains(advice, e.ID) || p.here.ledgerSize() > 0 {
			t.Errorf("after the replay, the status says:\n%s", advice)
		}
	})
}

func TestAReturnThatRewritesLostRecordsOwesNone(t *testing.T) {
	inBubble(t, neverSyncs, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a", "b")
		p.startMirror("orders")
		p.failOver()
		p.cutKafkasPower()
		p.kafka.produce("orders", "other")
		p.startReturn(status.ReturnRequest{Append: []string{"orders"}, NoDeliver: true})
		p.awaitEnd(meta.ReturnDone, "")
		p.awaitMirrored("orders")
		p.kafka.wantRecords("orders", "other", "a", "b")
		if owed := p.returnStatus().Owed; len(owed) > 0 {
			t.Errorf("the status lists %+v", owed)
		}
	})
}

func TestTheTailOfAnAbortedReturnIsLeftToTheNextOne(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithAllModes()
		request := allModes
		request.CopyOnly = true
		p.startReturn(request)
		await(t, "the copy has caught up", func() bool { return p.returnStatus().CaughtUp })
		check(t, p.abortReturn(false))
		p.awaitEnd(meta.ReturnAborted, "")
		// A replay by id would also write the output that applications derive again.
		if _, advice := p.advice(); !strings.Contains(advice, "until the next return") || strings.Contains(advice, "vault replay") {
			t.Error(advice)
		}
	})
}

// The tail's own files say that it has been replayed, and only the ledger knows that a group still needs it.
func TestAnOpenEntryDoesNotExpire(t *testing.T) {
	inBubble(t, layout{here: map[string]string{"vault.max.age.ms": "1000"}}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a")
		p.startMirror("orders")
		p.failOver()
		p.kafka.produce("orders", "tail")
		p.here.produce("orders", "b")
		p.here.commit("readers", "orders", 2)
		p.startReturn(status.ReturnRequest{Append: []string{"orders"}, NoDeliver: true})
		p.awaitEnd(meta.ReturnDone, "")
		id := p.entry(vault.CauseSourceTail).ID
		check(t, p.here.Vault().NoteReplay(id, vault.Replay{Topic: "orders"}))
		time.Sleep(2 * time.Minute)
		if e := p.entry(vault.CauseSourceTail); e == nil || !e.IsProtected() || len(p.returnStatus().Unrecovered) != 1 {
			t.Fatalf("the records that the group has skipped are in %+v", e)
		}
		check(t, p.here.Vault().NoteReplay(id, vault.Replay{Topic: "orders", Delivered: true}))
		await(t, "the delivered entry expires", func() bool { return p.entry(vault.CauseSourceTail) == nil })
	})
}

func TestLostRecordsAreProtectedBeforeTheyAreEntered(t *testing.T) {
	inBubble(t, neverSyncs, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a", "b")
		p.startMirror("orders")
		first := make(chan *vault.Entry, 1)
		defer p.here.Vault().OnChange(func() {
			if len(first) == 0 {
				first <- p.entry(log.CauseDivergence)
			}
		})()
		p.cutKafkasPower()
		p.kafka.produce("orders", "other")
		if e := <-first; !e.IsProtected() {
			t.Errorf("a new entry is %s", e.State)
		}
	})
}

// otherThanController returns one of the standby's other nodes that is not the controller.
func (p *pair) otherThanController() *node {
	if p.others[0].NodeID() == localstate.ControllerOf(p.here.Image()) {
		return p.others[1]
	}
	return p.others[0]
}

// hangNode silences a node that stays registered, and that is not the controller.
func (p *pair) hangNode() { p.network.silence(p.t, p.otherThanController().KafkaAddr()) }

func TestAHungNodeDoesNotDelayTheStatusOfAnActiveReturn(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.rebuildWithTail()
		p.failOver()
		p.beginCopy(status.ReturnRequest{})
		p.hangNode()
		began := time.Now()
		if st := p.returnStatus(); len(st.Owed) != 1 || time.Since(began) >= time.Second {
			t.Errorf("after %s, the status lists %+v", time.Since(began), st.Owed)
		}
	})
}

// The status of a finished return asks the nodes in any case, so a waiting entry must add no request.
func TestTheOverviewAsksForTheVaultsOnce(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		id := p.rebuildWithTail()
		p.hangNode()
		overview := func(waiting int64) time.Duration {
			began := time.Now()
			st, err := p.here.Mirrors().StatusEverywhere(t.Context(), mirror)
			check(t, err)
			if st.Situation.Waiting != waiting {
				t.Errorf("the overview counts %d records, want %d", st.Situation.Waiting, waiting)
			}
			return time.Since(began)
		}
		time.Sleep(time.Minute) // for the connections to the node to time out
		with := overview(1)
		check(t, p.here.Vault().NoteReplay(id, vault.Replay{Topic: "orders"}))
		without := overview(0)
		if with >= without+peer.StatusTimeout {
			t.Errorf("the overview takes %s with a waiting entry, and %s without", with, without)
		}
	})
}
