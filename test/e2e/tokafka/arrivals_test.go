package tokafka

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

func (p *pair) arrivals() status.Arrivals {
	p.t.Helper()
	report, err := p.here.Mirrors().Arrivals().Report(p.t.Context(), mirror, time.Hour)
	check(p.t, err)
	return report
}

func TestAnEarlierReturnIsNoMissingProducer(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		for range 2 {
			p.failOver()
			p.here.produce("orders", "b")
			p.startReturn(status.ReturnRequest{})
			p.awaitEnd(meta.ReturnDone, "")
			awaitScreen(p.here, status.SituationStandbyAgain, "is its standby")
		}
		p.kafka.transact("orders", "c")(true)
		p.awaitMirrored("orders")
		p.failOver()
		if producers := p.arrivals().Producers; len(producers) != 1 {
			t.Errorf("want only the application, got %+v", producers)
		}
	})
}

// joinGroup starts a member of the group readers, which stays.
func (b *node) joinGroup(topic string) {
	member, err := kgo.NewClient(append(b.client.Opts(), kgo.ConsumerGroup("readers"), kgo.ConsumeTopics(topic),
		kgo.DisableAutoCommit())...)
	check(b.t, err)
	b.t.Cleanup(member.Close)
	await(b.t, "the member has joined", func() bool {
		groups, err := b.admin.DescribeGroups(b.t.Context(), "readers")
		return err == nil && groups["readers"].State == "Stable"
	})
}

func TestAGroupThatHasMovedIsNotAtTheSource(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.beginShortLived()
		p.kafka.joinGroup("orders") // to the standby, it looks like a member whose session has not timed out
		_, err := p.here.Mirrors().Switchover(t.Context(), mirror, status.SwitchoverRequest{})
		check(t, err)
		want := func(state, text string) {
			t.Helper()
			if r := p.arrivals(); r.Groups[0].State != state || !strings.Contains(strings.Join(r.Message, " "), text) {
				t.Errorf("want %s with %q: %+v", state, text, r)
			}
		}
		want(status.ArrivalAtSource, "1 at the source")
		p.here.joinGroup("orders")
		want(status.ArrivalArrived, "until their sessions time out")
		time.Sleep(time.Minute)
		want(status.ArrivalAtSource, "the source lists members too")
	})
}
