package tokafka

import (
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/log"
)

// failOverWithTail leaves one mirrored record in orders, and a tail of two.
func (p *pair) failOverWithTail() {
	p.kafka.createTopic("orders", 1, week)
	p.kafka.produce("orders", "a")
	p.startMirror("orders")
	p.failOver()
	p.kafka.produce("orders", "b", "c")
}

func (p *pair) copyForAppend(noDeliver bool) {
	p.startReturn(status.ReturnRequest{Append: []string{"orders"}, CopyOnly: true, NoDeliver: noDeliver})
	await(p.t, "the copy has caught up", func() bool { return p.returnStatus().CaughtUp })
}

func TestNoGroupSkipsTheTailOfAnAppend(t *testing.T) {
	t.Parallel()
	for name, isAborted := range map[string]bool{"at once": false, "after an abort": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.failOverWithTail()
				p.here.transact("orders", "aborted")(false)
				p.here.produce("orders", "new")
				for group, offset := range map[string]int64{"behind": 0, "at": 1, "past": 4, "passing": 1} {
					p.here.commit(group, "orders", offset)
				}
				p.copyForAppend(false)
				if isAborted {
					check(t, p.abortReturn(false))
					p.awaitEnd(meta.ReturnAborted, "")
				}
				p.here.produce("orders", "later")
				p.here.commit("passing", "orders", 5)
				p.returnAsRecommended(status.ReturnRequest{})
				p.kafka.wantRecords("orders", "a", "b", "c", "new", "b", "c", "later")
				for group, offset := range map[string]int64{"behind": 0, "at": 3, "past": 4, "passing": 5} {
					p.kafka.wantOffset(group, "orders", offset)
				}
				p.awaitMirrored("orders")
				p.wantTable("orders 2 0")
				p.wantNothingOwed()
			})
		})
	}
}

func TestAKeptTailThatWaitsIsReplayedOnceAndInOrder(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.put("orders", "k=0")
		p.startMirror("orders")
		p.failOver()
		p.kafka.put("orders", "k=1 k=2")
		p.here.put("orders", "other=new")
		p.here.commit("readers", "orders", 1)
		p.returnAsRecommended(status.ReturnRequest{Append: []string{"orders"}, NoDeliver: true})
		p.kafka.wantOffset("readers", "orders", 3)
		p.replayFirst("orders", p.returnStatus().Unrecovered)
		p.kafka.wantRecords("orders", "k=0", "k=1", "k=2", "other=new", "k=1", "k=2")
	})
}

func TestAKeptTailOverwritesNoKeyOfARecreatedTopic(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.put("orders", "k=0")
		p.startMirror("orders")
		p.failOver()
		p.kafka.put("orders", "k=1")
		p.returnAsRecommended(status.ReturnRequest{Append: []string{"orders"}, NoDeliver: true})
		tails := p.returnStatus().Unrecovered
		p.kafka.deleteTopic("orders")
		p.kafka.createTopic("orders", 1, week)
		p.kafka.client.PurgeTopicsFromClient("orders")
		p.kafka.put("orders", "k=new")
		p.replayFirst("orders", tails)
		p.kafka.wantRecords("orders", "k=new")
	})
}

// beginAppendOfTheLastRelease leaves an append of orders that has copied nothing yet, as release 0.10.0 has stored it.
func (p *pair) beginAppendOfTheLastRelease() {
	p.failOverWithTail()
	p.copyForAppend(true)
	rec := *p.record()
	rec.Return = rec.Return.Clone()
	planned := rec.Return.Topic("orders")
	planned.Renumber, planned.Replay, planned.OriginalTail = false, nil, true
	p.storeRecord(rec)
	p.restartStandby()
}

func TestAnAppendOfTheLastReleaseEndsAndLeavesItsTailToAReview(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.beginAppendOfTheLastRelease()
		p.here.produce("orders", "new")
		p.here.commit("past", "orders", 2)
		p.here.commit("at", "orders", 1)
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "a", "b", "c", "new")
		p.kafka.wantOffset("past", "orders", 4)
		p.kafka.wantOffset("at", "orders", 1)
		p.awaitMirrored("orders")
		// The same pass finds Kafka's copy of the tail in the mirrored log, which must not close its entry.
		await(t, "the returned records are confirmed", func() bool {
			returned := p.entry(log.CauseTimeline)
			return returned != nil && len(returned.Replays) > 0
		})
		p.wantTable("orders 0 2 needs-review")
		p.replayFirst("orders", p.returnStatus().Withheld)
		p.kafka.wantRecords("orders", "a", "b", "c", "new", "b", "c")
	})
}

func TestEachNodeShowsTheComparisonOfThePartitionsLeader(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("orders")
		p.failOver()
		p.kafka.put("orders", "a=tail b=tail")
		p.here.put("orders", "a=new")
		p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}})
		p.awaitMirrored("orders")
		for _, n := range append(p.others, p.here) {
			await(t, "the waiting record is compared", func() bool {
				st, err := n.Mirrors().Returns().Review(t.Context(), mirror)
				check(t, err)
				c := st.Review.Topics[0].Comparison
				return c.Changed == 1 && slices.Equal(c.Samples, []status.Sample{{Key: "a", Value: "a=tail", Newer: "a=new"}})
			})
		}
	})
}
