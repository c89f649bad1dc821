package tokafka

import (
	"slices"
	"strings"
	"testing"
	"time"

	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
)

// review returns the review that the console shows, after checking that the overview counts the same records.
func (p *pair) review() (st status.ReturnStatus, waiting int64) {
	p.t.Helper()
	st, err := p.here.Mirrors().Returns().Review(p.t.Context(), mirror)
	check(p.t, err)
	for _, row := range situation.ReviewOf(&st).Topics {
		waiting += row.Waiting
	}
	overview, err := p.here.Mirrors().StatusEverywhere(p.t.Context(), mirror)
	check(p.t, err)
	if got := overview.Situation.Waiting; got != waiting {
		p.t.Errorf("the overview counts %d records, and the review %d", got, waiting)
	}
	return st, waiting
}

func TestRecordsStayInTheReviewWhateverFollows(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]int64{
		"undelivered": 1, "changed-keys": 2, "skipped": 1, "displaced": 1, "lost": 2, "restore": 1, "deleted-topic": 2,
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, neverSyncs, func(t *testing.T, p *pair) {
				incidents[name](p)
				for _, operation := range laterOperations {
					operation.run(p)
					time.Sleep(time.Minute)
					if _, waiting := p.review(); waiting != want {
						t.Errorf("after %s, the review has %d records, want %d", operation.name, waiting, want)
					}
				}
				if t.Failed() {
					return
				}
				id := p.returnStatus().Review.Waiting()[0].Entry
				check(t, p.here.Vault().Purge(id))
				_, err := p.here.Mirrors().Returns().Recovery().Waive(t.Context(), id)
				check(t, err)
				if _, waiting := p.review(); waiting != 0 {
					t.Errorf("after the waiver, the review has %d records", waiting)
				}
			})
		})
	}
}

func TestTheTailOfAnAbortedReturnStaysInTheReviewDuringTheNext(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		incidents["aborted"](p)
		_, before := p.review()
		p.startReturn(status.ReturnRequest{Rebuild: []string{"orders", "state"}, CopyOnly: true, NoDeliver: true})
		await(t, "the copy has caught up", func() bool { return p.returnStatus().CaughtUp })
		if _, during := p.review(); before != 5 || during != 5 {
			t.Errorf("the review has %d records after the abort, and %d during the next return", before, during)
		}
	})
}

func TestTheReviewShowsChangedKeysWhateverFollows(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.leaveChangedKeys()
		for _, operation := range laterOperations {
			operation.run(p)
			time.Sleep(time.Minute)
			st, _ := p.review()
			if st.Review == nil {
				t.Fatalf("after %s, there is no review", operation.name)
			}
			var newer []string
			for _, sample := range st.Review.Topics[0].Comparison.Samples {
				newer = append(newer, sample.Newer)
			}
			if got := strings.Join(newer, " "); !strings.HasPrefix(got, "a=new b=new") {
				t.Errorf("after %s, the newest records of the keys are %q", operation.name, got)
			}
		}
	})
}

func TestTheReviewOffersNoReplayToKafkaAfterAnotherFailover(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.rebuildWithTail()
		p.failOver()
		if st, _ := p.review(); st.Review.Write+st.Review.WriteTopic != "" || len(st.Owed) != 1 {
			t.Errorf("the review is %+v, and the status names %+v", st.Review, st.Owed)
		}
	})
}

func TestTheReviewCountsDeliveredRecordsWhateverFollows(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.leaveChangedKeys()
		for _, operation := range laterOperations {
			operation.run(p)
			if st, _ := p.review(); st.Review.Topics[0].Delivered != 2 {
				t.Errorf("after %s, the review has %+v", operation.name, st.Review.Topics[0])
			}
		}
	})
}

func TestTheReviewCallsAKeyUnchangedOnlyIfItKnowsThat(t *testing.T) {
	bothPolicies := map[string]string{"cleanup.policy": "compact,delete"}
	for name, c := range map[string]struct {
		settings map[string]string
		// removesNewer deletes the key's newer record after another failover.
		removesNewer bool
		summary      string
	}{
		"no newer record":                   {week, false, "This cluster has no newer record"},
		"a newer record has been removed":   {week, true, "newer records are gone or look the same"},
		"a tombstone may have been removed": {bothPolicies, true, "may have been deleted"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("orders", 1, c.settings)
				p.startMirror("orders")
				p.failOver()
				p.kafka.put("orders", "a=tail")
				p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}, NoDeliver: true})
				p.awaitMirrored("orders")
				p.failOver()
				if c.removesNewer {
					p.here.put("orders", "a= b=new")
					p.here.deleteRecords("orders", 1)
					await(t, "the record is deleted", func() bool {
						start, _ := p.here.bounds("orders")
						return start == 1
					})
				}
				st, _ := p.review()
				topic := st.Review.Topics[0]
				want := []status.Sample{{Key: "a", Value: "a=tail", Unchanged: !c.removesNewer}}
				if !slices.Equal(topic.Comparison.Samples, want) || !strings.Contains(topic.Summary, c.summary) {
					t.Errorf("the review says %q, and shows %+v", topic.Summary, topic.Comparison.Samples)
				}
			})
		})
	}
}

func TestTheReviewDoesNotSpeakForKafkaWhileTheMirrorIsPaused(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.rebuildWithTail()
		check(t, p.here.Mirrors().Pause(t.Context(), mirror))
		p.kafka.produce("orders", "newer")
		if st, _ := p.review(); !strings.Contains(st.Review.Topics[0].Summary, "not mirrored yet") {
			t.Errorf("the review says %q", st.Review.Topics[0].Summary)
		}
	})
}
