package tokafka

import (
	"errors"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
)

func TestASwitchoverOfAMirrorThatHasEndedFails(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		request := status.SwitchoverRequest{StartID: p.record().StartID}
		for range 2 { // a repetition is harmless while the topics are writable here
			_, err := p.here.Mirrors().Switchover(t.Context(), mirror, request)
			check(t, err)
		}
		m := p.here.Mirrors()
		check(t, m.Create(t.Context(), mirrorconfig.Spec{Name: "second", Bootstrap: []string{kafkaAddress}}))
		rollback := status.PreviewRequest{Rollback: true}
		plan, err := m.Preview(t.Context(), "second", rollback)
		check(t, err)
		_, err = m.Failback(t.Context(), "second", status.FailbackRequest{PreviewRequest: rollback, Plan: plan.Plan})
		check(t, err)

		if st, err := m.Switchover(t.Context(), mirror, request); !errors.Is(err, status.ErrState) {
			t.Errorf("%v: %+v", err, st.Situation)
		}
		if s := screenOf(p.here).Situation; !strings.Contains(s.Happening, "has ended") || strings.Contains(s.Next, "clients") {
			t.Errorf("%+v", s)
		}
	})
}

func TestTheStatusAdvisesAReturnAfterMirroredTopicsWereRecreated(t *testing.T) {
	t.Parallel()
	for name, topics := range map[string][]string{"all": {"orders"}, "some": {"orders", "payments"}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.mirrorSmallTopics(topics...)
				p.failOver()
				p.kafka.produce("orders", "tail")
				p.here.deleteTopic("orders")
				p.here.createTopic("orders", 1, nil)
				p.here.produce("orders", "successor")
				var s *status.Situation
				await(t, "the status has counted the other topics, and advises a return", func() bool {
					s = screenOf(p.here).Situation
					return s.Suggested == "return" && s.Uncounted <= 1
				})
				isUnknown := s.Uncounted == 1 && strings.Contains(s.Risk, "orders") && !strings.Contains(s.Risk, "No record")
				if !isUnknown {
					t.Fatalf("%+v", s)
				}
				p.startReturn(status.ReturnRequest{Rebuild: []string{"orders"}, NoDeliver: true})
				p.awaitEnd(meta.ReturnDone, "")
				p.kafka.wantRecords("orders", "successor")
			})
		})
	}
}
