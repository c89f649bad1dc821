package tokafka

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vault"
)

func (p *pair) awaitSwitchover() {
	await(p.t, "the switchover is accepted", func() bool {
		_, err := p.switchOver()
		return err == nil
	})
}

func TestAPlannedRoundTripLeavesNothingInTheVault(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		topics := []string{"orders", "app-by-key-repartition"}
		for _, topic := range topics {
			p.kafka.createTopic(topic, 1, week)
			p.kafka.produce(topic, "a")
		}
		p.startMirror(topics...)
		p.awaitSwitchover()
		for _, topic := range topics {
			p.here.produce(topic, "b", "c")
		}
		p.here.deleteRecords(topics[1], 2)
		p.returnAsRecommended(status.ReturnRequest{})
		if review := p.returnStatus().Review; review != nil {
			t.Errorf("the result asks for a review: %+v", review)
		}
		p.kafka.deleteRecords(topics[1], 3)
		await(t, "the vault is empty", func() bool { return p.here.Vault().Usage().Entries == 0 })
	})
}

func TestAPurgeWhileAReturnIsPlannedLeavesNothingInTheVault(t *testing.T) {
	t.Parallel()
	for name, isUnreviewed := range map[string]bool{"in a preview that is started at once": true, "at the start": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				const topic = "app-by-key-repartition"
				p.kafka.createTopic(topic, 1, week)
				p.kafka.produce(topic, "a")
				p.startMirror(topic)
				p.awaitSwitchover()
				p.here.produce(topic, "b", "c")
				request, returns := status.ReturnRequest{Unreviewed: isUnreviewed, Rebuild: []string{topic}}, p.here.Mirrors().Returns()
				if !isUnreviewed {
					request.Plan = p.preview(request).Plan
				}
				var isPurged atomic.Bool
				respondTo(p, kmsg.DescribeConfigs, func(*kmsg.DescribeConfigsRequest) kmsg.Response {
					if !isPurged.Swap(true) {
						p.here.deleteRecords(topic, 2)
					}
					return nil
				})
				if isUnreviewed {
					request.Plan = p.preview(request).Plan
				}
				if _, err := returns.Start(t.Context(), mirror, request); errors.Is(err, status.ErrPlan) {
					request.Plan = ""
					p.startReturn(request)
				} else {
					check(t, err)
				}
				p.awaitEnd(meta.ReturnDone, "")
				p.kafka.deleteRecords(topic, 3)
				await(t, "the vault is empty", func() bool { return p.here.Vault().Usage().Entries == 0 })
			})
		})
	}
}

func TestARoundTripKeepsItsEntriesUntilTheyAreMirroredAgain(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("orders")
		p.awaitSwitchover()
		p.here.produce("orders", "new")
		p.rebuildWithoutMirroring()
		time.Sleep(time.Minute)
		if p.entry(vault.CauseReturned) == nil {
			t.Fatal("the entry is gone")
		}
		p.endFaults()
		await(t, "the entry is removed", func() bool { return p.entry(vault.CauseReturned) == nil })
	})
}

func TestATopicsNameAloneWaivesNoRecords(t *testing.T) {
	inBubble(t, layout{here: map[string]string{"log.retention.check.interval.ms": "1000"}}, func(t *testing.T, p *pair) {
		const topic = "sales-repartition"
		p.kafka.createTopic(topic, 1, nil)
		p.kafka.produce(topic, "old")
		p.startMirror(topic)
		p.failOver()
		p.here.setDefault("log.retention.ms", "1")
		await(t, "retention empties the topic", func() bool {
			start, _ := p.here.bounds(topic)
			return start == 1
		})
		p.here.setDefault("log.retention.ms", year)
		p.here.produce(topic, "new")
		p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{topic}})
		if st := p.returnStatus(); len(st.ToReview) == 0 {
			t.Errorf("the status does not list the record that the rebuild has removed: %q", st.Message)
		}
	})
}
