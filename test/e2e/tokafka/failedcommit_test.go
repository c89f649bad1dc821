package tokafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
)

// The producer of these tests has this id at Kafka, and begins in epoch 0.
const paymentsProducer = 7

// commitAtKafka writes a transaction of that producer to orders.
func (p *pair) commitAtKafka(value string, sequence int32, epoch, markerEpoch int16) {
	now := types.Millis(time.Now().UnixMilli())
	producer := &batch.Producer{ID: paymentsProducer, Epoch: epoch, BaseSequence: sequence}
	b := batch.NewBuilder(batch.BuilderOptions{Transactional: true, Producer: producer})
	b.Append(now, []byte(value), []byte(value))
	raw, err := b.Build()
	check(p.t, err)
	p.kafka.appendRaw("orders", raw)
	p.kafka.appendRaw("orders", batch.NewMarker(batch.Commit, paymentsProducer, markerEpoch, 0, now))
}

// retryCommit sends the commit whose response was lost to the standby, which must reject it.
func (p *pair) retryCommit(epoch, version int16) {
	if got := p.commitHere(epoch, version); got != kerr.TransactionAbortable && got != kerr.UnknownProducerID {
		p.t.Fatalf("the retried commit gets %v", got)
	}
}

func (p *pair) commitHere(epoch, version int16) error {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.EndTxn), version)
	request := &kmsg.EndTxnRequest{TransactionalID: "payments", ProducerID: paymentsProducer, ProducerEpoch: epoch, Commit: true}
	response, err := request.RequestWith(p.t.Context(), p.here.connect(kgo.MaxVersions(versions)))
	check(p.t, err)
	return kerr.ErrorForCode(response.ErrorCode)
}

func TestATransactionThatWasReportedAsFailedWaits(t *testing.T) {
	t.Parallel()
	const bumping, older = 5, 4 // versions of EndTxn
	for name, c := range map[string]struct {
		version     int16
		isRestarted bool
		table       string
		atKafka     []string
	}{
		"the producer keeps running": {bumping, false, "orders 2 1", []string{"failed", "plain", "paid"}},
		"the producer is restarted":  {bumping, true, "orders 2 1", []string{"failed", "plain", "paid"}},
		"its epoch has several":      {older, false, "orders 1 2", []string{"failed", "plain"}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(_ *testing.T, p *pair) {
				p.kafka.createTopic("orders", 1, week)
				p.startMirror("orders")
				p.failOver()
				p.kafka.produce("orders", "plain")
				if c.version == bumping {
					p.commitAtKafka("paid", 0, 0, 1)
					p.commitAtKafka("failed", 0, 1, 2)
					p.retryCommit(1, c.version)
				} else {
					p.commitAtKafka("paid", 0, 0, 0)
					p.commitAtKafka("failed", 1, 0, 0)
					p.retryCommit(0, c.version)
				}
				if c.isRestarted {
					p.here.initProducer("payments")
				}
				p.here.produce("orders", "failed") // the application repeats it
				p.returnAsRecommended(status.ReturnRequest{})
				p.kafka.wantRecords("orders", c.atKafka...)
				p.wantTable(c.table + " failed-transaction")
			})
		})
	}
}

func TestAFailedTransactionStaysVisibleBesideChangedKeys(t *testing.T) {
	t.Parallel()
	for _, changed := range []string{"plain", "paid"} {
		t.Run(changed, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("orders", 1, week)
				p.startMirror("orders")
				p.failOver()
				p.kafka.put("orders", "plain=tail")
				p.commitAtKafka("paid", 0, 0, 1)
				p.commitAtKafka("failed", 0, 1, 2)
				p.retryCommit(1, 5)
				p.here.put("orders", changed+"=later")
				p.returnAsRecommended(status.ReturnRequest{})
				if entries := p.returnStatus().Review.Entries; len(entries) != 1 || entries[0].Reason != "failed-transaction" {
					t.Errorf("the review has %+v", entries)
				}
			})
		})
	}
}

func TestAFailedTransactionWaitsAfterItsIDWouldHaveExpired(t *testing.T) {
	inBubble(t, layout{here: map[string]string{"transactional.id.expiration.ms": "1000"}}, func(_ *testing.T, p *pair) {
		p.failOverOrders("CreateTime")
		p.commitAtKafka("failed", 0, 0, 1)
		p.retryCommit(0, 5)
		time.Sleep(time.Minute)
		p.returnAsRecommended(status.ReturnRequest{})
		p.wantTable("orders 0 1 failed-transaction")
	})
}
