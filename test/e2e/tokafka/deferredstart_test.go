package tokafka

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/copier"
)

func TestAFailoverAfterARestartAppliesADeferredDeletion(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("in", 1, week)
		p.kafka.createTopic("out", 1, week)
		p.kafka.produce("in", "1", "2", "3", "4", "5")
		p.startMirror("in", "out")
		app := copier.Copier{Group: "copier", Input: "in", Output: "out", PerTransaction: 5}
		dial := func(ctx context.Context, _, to string) (net.Conn, error) { return p.kafka.options.DialPeer(ctx, to) }
		stop := app.Start(t, p.kafka.client.OptValue(kgo.SeedBrokers).([]string), kgo.Dialer(dial))
		await(t, "the input is processed", func() bool { return p.here.committed("copier", "in") == 5 })
		stop()
		time.Sleep(2 * time.Minute)
		p.kafka.deleteRecords("in", 3)
		time.Sleep(55 * time.Second)
		if start, _ := p.here.bounds("in"); start != 0 {
			t.Fatalf("the log starts at %d, so the deletion was not deferred", start)
		}
		p.kafka.stop()
		p.here.stop()
		p.here.start()
		_, err := p.here.Mirrors().FailoverOf(t.Context(), mirror, status.FailoverOrder{})
		check(t, err)
		if start, _ := p.here.bounds("in"); start != 3 {
			t.Errorf("the log starts at %d", start)
		}
	})
}
