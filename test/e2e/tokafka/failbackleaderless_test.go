package tokafka

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
)

func TestAFailbackReportsATopicWithoutALeader(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		m, topics := p.here.Mirrors(), []string{"a", "b", "c", "d", "e", "f"}
		for _, topic := range topics {
			p.kafka.createTopic(topic, 1, nil)
		}
		check(t, m.Create(t.Context(), mirrorconfig.Spec{Name: mirror, Bootstrap: []string{kafkaAddress},
			Settings: map[string]string{"mirror.replication.factor": "1"}}))
		check(t, m.Start(t.Context(), mirror))
		awaitScreen(p.here, status.SituationHealthy, "6 partitions")
		p.failOver()
		var lost string
		var down *node
		for _, topic := range topics {
			for _, other := range p.others {
				if _, holds := other.PartitionByName(topic, 0); holds {
					lost, down = topic, other
				}
			}
		}
		down.stop()
		time.Sleep(30 * time.Second)
		failBack := func() (status.Preview, error) {
			rollback := status.PreviewRequest{Rollback: true}
			plan, err := m.Preview(t.Context(), mirror, rollback)
			check(t, err)
			_, err = m.Failback(t.Context(), mirror, status.FailbackRequest{PreviewRequest: rollback, Plan: plan.Plan})
			return plan, err
		}
		plan, err := failBack()
		wantWords(t, fmt.Sprint(plan.Message), "no leader", lost+"-0")
		if !errors.Is(err, status.ErrRefusedParts) || !strings.Contains(err.Error(), "NO_LEADER") {
			t.Errorf("the failback returned %v", err)
		}
		down.start()
		time.Sleep(30 * time.Second)
		_, err = failBack()
		check(t, err)
		if p.here.isWritable(lost) {
			t.Errorf("%s is still writable", lost)
		}
	})
}
