package tokafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
	"tidemark/test/fixture/relay"
)

func TestAPlannedRoundTripLeavesNothingInTheVault(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		topics := []string{"orders", "app-by-key-repartition"}
		for _, topic := range topics {
			p.kafka.createTopic(topic, 1, week)
			p.kafka.produce(topic, "a")
		}
		p.startMirror(topics...)
		await(t, "the switchover is accepted", func() bool {
			_, err := p.here.Mirrors().Switchover(t.Context(), mirror, status.SwitchoverRequest{})
			return err == nil
		})
		for _, topic := range topics {
			p.here.produce(topic, "b", "c")
		}
		p.here.deleteRecords(topics[1], 2)
		p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
			return relay.Treatment{Drop: key == kmsg.Fetch && p.operation().Committed()}
		})
		p.returnAsRecommended(status.ReturnRequest{})
		time.Sleep(time.Minute)
		if p.entry(log.CauseTimeline) == nil || p.entry(vault.CauseSourceOnly) == nil {
			t.Error("an entry is gone before the returned records are mirrored again")
		}
		if review := p.returnStatus().Review; review != nil {
			t.Errorf("the result asks for a review: %+v", review)
		}
		p.kafka.deleteRecords(topics[1], 3)
		p.endFaults()
		await(t, "the vault is empty", func() bool { return p.here.Vault().Usage().Entries == 0 })
	})
}
