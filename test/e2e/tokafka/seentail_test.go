package tokafka

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
	"tidemark/test/fixture/relay"
)

// expiresAtKafka has only Kafka apply retention, and do so promptly.
var expiresAtKafka = layout{
	kafka: map[string]string{"log.retention.check.interval.ms": "1000"},
	here:  map[string]string{"log.retention.check.interval.ms": "86400000"},
}

func (p *pair) failOverBrief() {
	p.kafka.createTopic("orders", 1, map[string]string{"retention.ms": "60000"})
	p.startMirror("orders")
	p.failOver()
}

func (p *pair) awaitExpiryAtKafka(below int64) {
	p.t.Helper()
	await(p.t, "Kafka's retention deletes the tail", func() bool {
		start, _ := p.kafka.bounds("orders")
		return start >= below
	})
}

// tails returns a node's entries with Kafka's tails.
func (b *node) tails() []vault.Entry {
	entries, err := b.Vault().List()
	check(b.t, err)
	return slices.DeleteFunc(entries, func(e vault.Entry) bool { return e.Cause != vault.CauseSourceTail })
}

// awaitSaved waits until every node has one entry with a number of records, which the status counts as the only waiting ones.
func (p *pair) awaitSaved(records int64) {
	p.t.Helper()
	await(p.t, "the tail is saved", func() bool {
		return p.situation().Waiting == records && !slices.ContainsFunc(append(p.others, p.here), func(n *node) bool {
			tails := n.tails()
			return len(tails) != 1 || tails[0].Records != records || tails[0].State != vault.StateOwed
		})
	})
}

func (p *pair) situation() *status.Situation {
	p.t.Helper()
	st, err := p.here.Mirrors().StatusEverywhere(p.t.Context(), mirror)
	check(p.t, err)
	return st.Situation
}

func (p *pair) wantWaiting(want int64) {
	p.t.Helper()
	if st, waiting := p.review(); waiting != want {
		p.t.Errorf("%d records wait, want %d: %+v", waiting, want, st.Review)
	}
}

// reportsLoss reports whether the return's result makes its command exit with 3.
func (p *pair) reportsLoss() bool { return findings.HasLeftBehind(p.returnStatus().Findings) }

func TestATailIsSavedBeforeKafkasRetentionDeletesIt(t *testing.T) {
	inBubble(t, expiresAtKafka, func(t *testing.T, p *pair) {
		p.failOverBrief()
		p.kafka.produce("orders", "tail", "later tail")
		p.awaitExpiryAtKafka(2)
		p.awaitSaved(2)
		p.wantWaiting(2)
		p.here.produce("orders", "new")
		p.returnAsRecommended(status.ReturnRequest{})
		p.wantWaiting(2)
		if s := p.situation(); p.reportsLoss() || s.Level == verdict.Pass {
			t.Errorf("the return reports a loss, or the status is %s", s.Level)
		}
		p.replayLeft("orders")
		p.kafka.wantRecords("orders", "new", "tail", "later tail")
	})
}

func TestATailThatExpiresUnseenIsALoss(t *testing.T) {
	t.Parallel()
	for name, isSeen := range map[string]bool{"the status sees it first": true, "the return sees it first": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, expiresAtKafka, func(t *testing.T, p *pair) {
				p.failOverBrief()
				p.front.Point("127.0.0.1:1") // nothing in the network has that address
				p.kafka.send("orders", batchOf(t, nil, "tail", "later tail"))
				p.awaitExpiryAtKafka(2)
				p.front.Point(behindRelay)
				if isSeen {
					await(t, "the status counts the loss", func() bool { return p.situation().Expired == 2 })
					p.here.stop()
					p.here.start()
					wantText(t, []string{p.situation().Risk}, "Kafka has deleted up to 2 unmirrored records")
				}
				p.returnAsRecommended(status.ReturnRequest{})
				st := p.returnStatus()
				wantText(t, st.Message, "Kafka has deleted up to 2 unmirrored records")
				for _, n := range briefing.Return(st) {
					if strings.Contains(n.Text, "No unmirrored record is left") {
						t.Errorf("the result says %q", n.Text)
					}
				}
				if !p.reportsLoss() {
					t.Error("the return reports no loss")
				}
			})
		})
	}
}

func TestAWaivedTailIsNoLoss(t *testing.T) {
	inBubble(t, expiresAtKafka, func(t *testing.T, p *pair) {
		p.failOverBrief()
		p.kafka.produce("orders", "tail")
		p.awaitSaved(1)
		id := p.here.tails()[0].ID
		check(t, p.here.Vault().Purge(id))
		_, err := p.here.Mirrors().Returns().Recovery().Waive(t.Context(), id)
		check(t, err)
		p.awaitExpiryAtKafka(1)
		p.returnAsRecommended(status.ReturnRequest{})
		p.wantNothingOwed()
		if p.reportsLoss() {
			t.Error("the return reports a loss")
		}
	})
}

func TestAGrowingTailStaysOneEntry(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.failOverOrders("CreateTime")
		for i, value := range []string{"a", "b", "c"} {
			p.kafka.produce("orders", value)
			p.awaitSaved(int64(i + 1))
			p.kafka.deleteRecords("orders", int64(i))
		}
		p.kafka.produce("orders", "d")
		p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}, NoDeliver: true})
		p.awaitSaved(4)
		p.failOver()
		p.returnAsRecommended(status.ReturnRequest{})
		p.wantWaiting(4)
		p.replayLeft("orders")
		p.kafka.wantRecords("orders", "a", "b", "c", "d")
	})
}

func TestASavedTailThatKafkaHasOverwrittenStillWaits(t *testing.T) {
	inBubble(t, neverSyncs, func(t *testing.T, p *pair) {
		p.failOverOrders("CreateTime")
		p.kafka.produce("orders", "lost")
		p.awaitSaved(1)
		p.cutKafkasPower()
		p.kafka.produce("orders", "other", "another")
		await(t, "both tails wait", func() bool { return p.situation().Waiting == 3 })
		p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}})
		if got := slices.Sorted(slices.Values(p.kafka.records("orders"))); !slices.Equal(got, []string{"another", "lost", "other"}) {
			t.Errorf("Kafka has %q", got)
		}
		p.wantNothingOwed()
	})
}

// Each response with Kafka's log end in turn reaches one save late, after the tail has grown and a second save has copied it.
func TestASaveThatIsOvertakenTakesNothingForOverwritten(t *testing.T) {
	inBubble(t, layout{here: map[string]string{"mirror.watch.source.ms": "3600000"}}, func(t *testing.T, p *pair) {
		p.failOverOrders("CreateTime")
		p.kafka.produce("orders", "first")
		save := func() error {
			_, err := p.here.Mirrors().Returns().SaveTail(t.Context(), mirror, status.SaveTailRequest{})
			return err
		}
		check(t, save())
		p.replayHere(p.here.tails()[0])
		for delayed := int32(1); ; delayed++ {
			_, end := p.kafka.bounds("orders")
			var requests atomic.Int32
			held, release, done := make(chan struct{}), make(chan struct{}), make(chan error, 1)
			respondTo(p, kmsg.ListOffsets, func(r *kmsg.ListOffsetsRequest) kmsg.Response {
				const debugger = -2 // asks for the log end, which is the last of the bounds
				if r.ReplicaID != debugger || requests.Add(1) != delayed {
					return nil
				}
				close(held)
				select {
				case <-release:
				case <-time.After(5 * time.Second): // the second save waits for this one
				}
				response := r.ResponseKind().(*kmsg.ListOffsetsResponse)
				response.Topics = []kmsg.ListOffsetsResponseTopic{
					{Topic: "orders", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: end}}},
				}
				return response
			})
			go func() { done <- save() }()
			select {
			case err := <-done:
				check(t, err)
				p.endFaults()
				if waiting := p.situation().Waiting; delayed == 1 || waiting != int64(delayed-1) {
					t.Errorf("%d of %d records wait:\n%s", waiting, delayed-1, p.describeVault())
				}
				return
			case <-held:
			}
			synctest.Wait()
			p.kafka.produce("orders", "later")
			check(t, save())
			close(release)
			check(t, <-done)
			entries, err := p.here.Vault().List() // now, because the next save of the same records would remove the mark
			check(t, err)
			for _, e := range entries {
				if e.AtKafka.Overwritten {
					t.Errorf("the entry %s counts as overwritten", e.ID)
				}
			}
		}
	})
}

func TestWhatAPausedMirrorHasNotCopiedIsSaved(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("orders")
		check(t, p.here.Mirrors().Pause(t.Context(), mirror))
		p.kafka.produce("orders", "a", "b")
		p.failOver()
		p.awaitSaved(2)
		wantText(t, []string{p.situation().Risk}, "copied to the vault")
	})
}

func TestASavedTailWaitsUntilThePrimaryHasIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end     func(*pair)
		waiting int64
	}{
		"a return delivers it":  {func(p *pair) { p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}}) }, 0},
		"an append delivers it": {func(p *pair) { p.returnAsRecommended(status.ReturnRequest{Append: []string{"orders"}}) }, 0},
		"a rollback mirrors it": {(*pair).rollBack, 0},
		"another Kafka lacks it": {func(p *pair) {
			p.front.Point("127.0.0.1:1")
			p.startKafka(newAddress, newBehindRelay, nil)
			p.startReturn(toNewCluster)
			p.awaitEnd(meta.ReturnDone, "")
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.failOverOrders("CreateTime")
				p.kafka.produce("orders", "tail")
				p.awaitSaved(1)
				c.end(p)
				time.Sleep(time.Minute)
				p.wantWaiting(c.waiting)
				if level := p.situation().Level; c.waiting > 0 && level == verdict.Pass {
					t.Error("the status passes")
				}
			})
		})
	}
}

func TestTheTailOfAnEmptiedPartitionWithoutRecordsWaits(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.failOverOrders("CreateTime")
		p.kafka.produce("orders", "tail")
		p.here.deleteRecords("orders", -1)
		p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}})
		p.kafka.wantRecords("orders")
		p.wantTable("orders 0 1 precedes-deletion")
	})
}

func TestASavedTailThatHasExpiredOutlastsARollbackAndALaterReturn(t *testing.T) {
	inBubble(t, expiresAtKafka, func(t *testing.T, p *pair) {
		p.failOverBrief()
		p.kafka.produce("orders", "tail")
		p.awaitSaved(1)
		p.awaitExpiryAtKafka(1)
		p.rollBack()
		p.awaitMirrored("orders")
		p.failOver()
		p.returnAsRecommended(status.ReturnRequest{})
		time.Sleep(time.Minute)
		p.wantWaiting(1)
	})
}

func (p *pair) rollBack() {
	p.t.Helper()
	rollback := status.PreviewRequest{Rollback: true}
	plan, err := p.here.Mirrors().Preview(p.t.Context(), mirror, rollback)
	check(p.t, err)
	_, err = p.here.Mirrors().Failback(p.t.Context(), mirror, status.FailbackRequest{PreviewRequest: rollback, Plan: plan.Plan})
	check(p.t, err)
}

// replayHere replays an entry by its id on the standby.
func (p *pair) replayHere(e vault.Entry) {
	p.t.Helper()
	check(p.t, p.here.Vault().NoteReplay(e.ID, p.replayUnrecorded(e)))
}

// replayUnrecorded is a replayHere that is interrupted after its last write.
func (p *pair) replayUnrecorded(e vault.Entry) vault.Replay {
	p.t.Helper()
	dial := func(ctx context.Context, _, to string) (net.Conn, error) { return p.network.dial(ctx, to, 0) }
	job := replay.Job{Cluster: replay.ThisCluster, Request: replay.Request{
		Entry: e, Open: tasks.Opener(p.here.Vault(), e.ID), Topic: e.Topic, TopicID: e.TopicID, InOrder: true,
		Bootstrap: []string{standbyAddress}, Connect: []kgo.Opt{kgo.Dialer(dial)},
	}}
	out, err := job.Run(p.t.Context())
	check(p.t, err)
	return *out.Record
}

func TestAnInterruptedReplayOfAReplacedEntryHidesNoNewerValue(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, compacted)
		p.startMirror("orders")
		p.failOver()
		p.kafka.put("orders", "k=1")
		p.awaitSaved(1)
		p.replayUnrecorded(p.here.tails()[0])
		p.kafka.put("orders", "k=2")
		p.awaitSaved(2)
		p.replayHere(p.here.tails()[0])
		p.here.wantRecords("orders", "k=1", "k=2")
	})
}

func TestAReplayHereFindsWhatPrecedesItsEntrysOffsets(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.failOverOrders("CreateTime")
		retried := batchOf(t, &batch.Producer{ID: 7}, "retried")
		p.kafka.produce("orders", "deleted", "deleted too", "key", "tail")
		p.kafka.send("orders", retried)
		p.kafka.deleteRecords("orders", 2)
		p.here.send("orders", retried)
		p.here.produce("orders", "key")
		p.awaitSaved(3)
		p.replayHere(p.here.tails()[0])
		p.here.wantRecords("orders", "retried", "key", "tail")
	})
}

func TestAReplayedTailDoesNotWaitAgainWhileItGrows(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.failOverOrders("CreateTime")
		p.kafka.produce("orders", "a", "b", "c")
		p.awaitSaved(3)
		p.replayHere(p.here.tails()[0])
		for i, value := range []string{"d", "e"} {
			p.kafka.produce("orders", value)
			time.Sleep(time.Minute)
			p.wantWaiting(int64(i + 1))
		}
	})
}

func TestASaveThatOutlastsAnAbortedReturnTakesNoneOfItsCopies(t *testing.T) {
	inBubble(t, layout{here: map[string]string{"mirror.watch.source.ms": "-1"}}, func(t *testing.T, p *pair) {
		p.failOverOrders("CreateTime")
		p.kafka.produce("orders", "tail")
		p.here.produce("orders", "new")
		var isHeld atomic.Bool
		aborted, saved := make(chan struct{}), make(chan error)
		p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
			if key == kmsg.ListOffsets && isHeld.CompareAndSwap(false, true) {
				<-aborted
			}
			return relay.Treatment{}
		})
		go func() {
			_, err := p.here.Mirrors().Returns().SaveTail(t.Context(), mirror, status.SaveTailRequest{})
			saved <- err
		}()
		await(t, "the save has begun", isHeld.Load)
		p.startReturn(status.ReturnRequest{Append: []string{"orders"}, CopyOnly: true, NoDeliver: true})
		await(t, "the return has copied", func() bool { return slices.Contains(p.kafka.records("orders"), "new") })
		check(t, p.abortReturn(false))
		p.awaitEnd(meta.ReturnAborted, "")
		close(aborted)
		if err := <-saved; err == nil {
			t.Error("the save has succeeded")
		}
		p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}, NoDeliver: true})
		if left := p.returnStatus().Unrecovered; len(left) != 1 || left[0].To != 1 {
			t.Errorf("the tails are %+v", left)
		}
		p.replayLeft("orders")
		p.kafka.wantRecords("orders", "new", "tail")
	})
}

func TestAFollowerThatMissedTheSaveOfATailGetsItLater(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.failOverOrders("CreateTime")
		p.awaitFullISR("orders")
		leader := p.here.partition("orders").Leader
		follower := p.others[slices.IndexFunc(p.others, func(n *node) bool { return n.NodeID() != leader })]
		follower.stop()
		p.kafka.produce("orders", "tail")
		await(t, "the others have saved the tail", func() bool { return p.here.partition("orders").TailSoFar().To == 1 })
		follower.start()
		p.awaitSaved(1)
	})
}
