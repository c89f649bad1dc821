package tokafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
)

func TestATailWaitsIfRetentionMayHaveDeletedItsRetry(t *testing.T) {
	t.Parallel()
	for name, key := range map[string][]byte{"without keys": nil, "with keys": []byte("k")} {
		stay := func(t *testing.T, p *pair) status.ReturnRequest {
			topics := []string{"brief", "kept"}
			p.kafka.createTopic("brief", 1, map[string]string{"retention.ms": "600000"})
			p.kafka.createTopic("kept", 1, week)
			p.startMirror(topics...)
			p.failOver()
			sentAt := time.Now()
			// Each value has its own producer.
			send := func(n *node, topic, value string, key []byte) {
				b := batch.NewBuilder(batch.BuilderOptions{Producer: &batch.Producer{ID: types.ProducerID(len(value))}})
				b.Append(types.Millis(sentAt.UnixMilli()), key, []byte(value))
				raw, err := b.Build()
				check(t, err)
				n.send(topic, raw)
			}
			for _, topic := range topics {
				send(p.kafka, topic, "tail", nil)
				send(p.kafka, topic, "retried", key)
				send(p.here, topic, "retried", key)
			}
			time.Sleep(10 * time.Minute)
			await(t, "retention deletes the retry", func() bool {
				start, _ := p.here.bounds("brief")
				return start > 0
			})
			p.here.produce("brief", "new")
			return status.ReturnRequest{Rebuild: topics}
		}
		// Only the standby deletes, as if Kafka had been down during the stay.
		l := layout{
			here:  map[string]string{"log.retention.check.interval.ms": "60000"},
			kafka: map[string]string{"log.retention.check.interval.ms": "86400000"},
		}
		t.Run(name, func(t *testing.T) {
			inBubble(t, l, func(t *testing.T, p *pair) {
				p.returnAsRecommended(stay(t, p))
				p.kafka.wantRecords("brief", "new")
				p.kafka.wantRecords("kept", "retried", "tail")
				p.wantTable("brief 0 2 not-delivered", "kept 2 0")
				st := p.returnStatus()
				if why := st.Review.Topics[0].Why; why != "newer records are gone or look the same" {
					t.Errorf("the reason is %q", why)
				}
				want := "Newer records of brief are gone or look the same, so a replay of 2 waiting records can double a " +
					"retried write, or set a table's rows back."
				if got := situation.Overtaken(st.Review); got != want {
					t.Errorf("the warning is %q", got)
				}
				p.replayLeft("brief")
				p.kafka.wantRecords("brief", "new")
			})
		})
		t.Run(name+", renumbered", func(t *testing.T) {
			inBubble(t, l, func(t *testing.T, p *pair) {
				request := stay(t, p)
				request.Renumber = []string{"brief"}
				p.returnAsRecommended(request)
				p.replayLeft("brief")
				p.kafka.wantRecords("brief", "new")
			})
		})
		t.Run(name+", in any order", func(t *testing.T) {
			inBubble(t, l, func(t *testing.T, p *pair) {
				request := stay(t, p)
				request.AnyOrder = true
				p.returnAsRecommended(request)
				p.kafka.wantRecords("brief", "new", "tail", "retried")
				p.wantNothingOwed()
			})
		})
	}
}

func TestADeletionFromBeforeTheFailoverHoldsNoTail(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a", "b", "c")
		p.kafka.deleteRecords("orders", 2)
		p.startMirror("orders")
		p.failOver()
		_, err := p.kafka.admin.DeleteTopic(t.Context(), "orders")
		check(t, err)
		p.kafka.client.PurgeTopicsFromClient("orders")
		p.kafka.createTopic("orders", 1, week)
		check(t, p.kafka.client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("tail")}).FirstErr())
		p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}})
		p.kafka.wantRecords("orders", "c", "tail")
	})
}

func TestARecordThatMayBeRetriedHoldsNoTransaction(t *testing.T) {
	inBubble(t, layout{here: map[string]string{"log.retention.check.interval.ms": "1000"}}, func(t *testing.T, p *pair) {
		topics := []string{"orders", "payments"}
		for _, topic := range topics {
			p.kafka.createTopic(topic, 1, week)
		}
		p.startMirror(topics...)
		p.failOver()
		p.kafka.transact("payments", "paid")(true)
		p.kafka.transactRecord(&kgo.Record{Topic: "orders", Value: []byte("committed")})(true)
		check(t, p.kafka.client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("plain")}).FirstErr())
		p.here.produceAt("orders", "backfilled", time.Now().AddDate(0, 0, -30))
		await(t, "retention deletes the old record", func() bool {
			start, _ := p.here.bounds("orders")
			return start > 0
		})
		p.returnAsRecommended(status.ReturnRequest{Rebuild: topics})
		p.kafka.wantRecords("payments", "paid")
		p.kafka.wantRecords("orders", "committed")
		p.wantLeft("orders")
	})
}
