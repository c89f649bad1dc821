package tokafka

import (
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// switchOverWithBusyKeys updates three keys for long enough that the cleaner would remove most of the records.
func (p *pair) switchOverWithBusyKeys() (written int) {
	p.kafka.createTopic("state", 1, map[string]string{
		"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0.01",
	})
	p.startMirror("state")
	p.awaitSwitchover()
	for range 10 {
		var records []*kgo.Record
		for range 200 {
			key, value := strconv.Itoa(written%3), strconv.Itoa(written)
			records = append(records, &kgo.Record{Topic: "state", Key: []byte(key), Value: []byte(value)})
			written++
		}
		check(p.t, p.here.client.ProduceSync(p.t.Context(), records...).FirstErr())
		time.Sleep(7 * time.Second)
	}
	return written
}

func TestAPlannedRoundTripKeepsTheOffsetsOfABusyCompactedTopic(t *testing.T) {
	inBubble(t, layout{delay: 40 * time.Millisecond}, func(t *testing.T, p *pair) {
		written := p.switchOverWithBusyKeys()
		p.here.commit("readers", "state", 1000)
		plan := p.preview(status.ReturnRequest{})
		if got := plan.Topics[0]; got.Gaps > 0 || got.Records != int64(written) || plan.Recommendation != nil {
			t.Fatalf("the plan is %+v, and the recommendation %+v", got, plan.Recommendation)
		}
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		if _, end := p.kafka.bounds("state"); end != int64(written) {
			t.Errorf("Kafka's log ends at %d instead of %d", end, written)
		}
		p.kafka.wantOffset("readers", "state", 1000)
	})
}

func TestCompactionResumesAfterAMigration(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.switchOverWithBusyKeys()
		topic, _ := p.here.Image().TopicByName("state")
		rec, _ := p.here.Image().Partition(topic.ID, 0)
		isHeldAfter := func(stay types.Millis) bool {
			return p.here.Image().TombstoneHold(rec, rec.LastPromotion().At+stay, meta.TombstoneHoldMs) != nil
		}
		if !isHeldAfter(meta.LongestStayMs) || isHeldAfter(meta.TombstoneHoldMs) {
			t.Error("the hold must outlast the longest stay, and then end")
		}
		check(t, p.here.Mirrors().Delete(t.Context(), mirror))
		await(t, "the cleaner has run", func() bool {
			time.Sleep(10 * time.Second)
			return !slices.Contains(p.here.records("state"), "0")
		})
	})
}

func TestNoReturnBeginsWithAPlanThatReliesOnReleasedTombstones(t *testing.T) {
	inBubble(t, layout{here: map[string]string{"log.cleaner.backoff.ms": "100"}}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("state", 1, map[string]string{"cleanup.policy": "compact,delete"})
		p.kafka.produce("state", "a")
		p.startMirror("state")
		p.failOver()
		request := status.ReturnRequest{Plan: p.preview(status.ReturnRequest{}).Plan}
		planning, resume := make(chan struct{}), make(chan struct{})
		signal := sync.OnceFunc(func() { close(planning) })
		respondTo(p, kmsg.ListOffsets, func(*kmsg.ListOffsetsRequest) kmsg.Response {
			signal()
			<-resume
			return nil
		})
		started := make(chan error, 1)
		go func() {
			_, err := p.here.Mirrors().Returns().Start(t.Context(), mirror, request)
			started <- err
		}()
		<-planning
		_, err := p.here.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.bytes", Value: new("1000000")}}, "state")
		check(t, err)
		await(t, "the hold has ended", func() bool { return p.here.partition("state").TombstonesReleased != 0 })
		close(resume)
		if err := <-started; !errors.Is(err, status.ErrPlan) {
			t.Errorf("the start ends with %v", err)
		}
	})
}
