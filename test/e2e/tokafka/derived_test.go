package tokafka

import (
	"context"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

// bill runs one transaction of an exactly-once application, which reads the next orders and writes an invoice.
func (b *node) bill() {
	b.t.Helper()
	ctx := b.t.Context()
	dial := func(ctx context.Context, _, to string) (net.Conn, error) { return b.options.DialPeer(ctx, to) }
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(b.client.OptValue(kgo.SeedBrokers).([]string)...),
		kgo.Dialer(dial), kgo.TransactionalID("billing"), kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("orders"))
	check(b.t, err)
	defer session.Close()
	_, before := b.bounds("invoices")
	check(b.t, session.PollFetches(ctx).Err())
	check(b.t, session.Begin())
	check(b.t, session.ProduceSync(ctx, &kgo.Record{Topic: "invoices", Value: []byte("invoice")}).FirstErr())
	_, err = session.End(ctx, kgo.TryCommit)
	check(b.t, err)
	await(b.t, "the marker is written", func() bool {
		_, end := b.bounds("invoices")
		return end == before+2
	})
}

func (p *pair) beginBilling() {
	p.kafka.createTopic("orders", 1, week)
	p.kafka.createTopic("invoices", 1, week)
	p.kafka.produce("orders", "a")
	p.kafka.bill()
	p.startMirror("orders", "invoices")
}

func (p *pair) failOverConsistently() {
	await(p.t, "the consistent failover is accepted", func() bool {
		_, err := p.here.Mirrors().FailoverConsistent(p.t.Context(), mirror, nil, "")
		return err == nil
	})
}

// failOverAndBill fails over consistently, and leaves an order and its invoice at Kafka.
func (p *pair) failOverAndBill() {
	p.failOverConsistently()
	p.kafka.produce("orders", "b")
	p.kafka.bill()
}

func (p *pair) returnBilling() status.ReturnStatus {
	p.startRecommended(status.ReturnRequest{Renumber: []string{"invoices"}}) // the stand-in takes no copied transactions
	p.awaitEnd(meta.ReturnDone, "")
	return p.returnStatus()
}

func (p *pair) wantInvoicesWithheld() {
	p.t.Helper()
	if st := p.returnBilling(); len(st.Withheld) != 1 || st.Withheld[0].Topic != "invoices" {
		p.t.Errorf("the status withholds %+v, and takes %+v as written again", st.Withheld, st.Rewritten)
	}
}

func TestOutputWaitsAlthoughItsInputIsDeliveredAgain(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.beginBilling()
		p.failOverAndBill()
		if st := p.returnBilling(); len(st.Rewritten) != 1 {
			t.Errorf("the status takes %+v as written again", st.Rewritten)
		}
		p.kafka.wantRecords("orders", "a", "b")
		p.kafka.wantOffset("readers", "orders", 1)
		p.awaitMirrored("orders", "invoices")
		await(t, "the check passes", func() bool {
			result, err := p.here.Mirrors().Check(t.Context(), mirror)
			return err == nil && result.Ready
		})
		_, advice := p.advice()
		wantText(t, []string{advice}, "1 record of invoices")
	})
}

func TestOutputStaysOwedIfKafkaHasDeletedItsInput(t *testing.T) {
	inBubble(t, layout{}, func(_ *testing.T, p *pair) {
		p.beginBilling()
		p.failOverAndBill()
		p.kafka.deleteRecords("orders", 2)
		p.wantInvoicesWithheld()
	})
}

// A plain failover can take a transaction's offsets without its output, which nothing writes again.
func TestOutputStaysOwedAfterAPlainFailover(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.beginBilling()
		order := status.FailoverOrder{Topics: []string{"invoices"}, NoConsistent: true} // as if it lagged from here on
		_, err := p.here.Mirrors().FailoverOf(t.Context(), mirror, order)
		check(t, err)
		p.kafka.produce("orders", "b")
		p.kafka.bill()
		p.awaitMirrored("orders")
		_, err = p.here.Mirrors().FailoverOf(t.Context(), mirror, status.FailoverOrder{NoConsistent: true, GroupsAhead: status.GroupsSkip})
		check(t, err)
		p.wantInvoicesWithheld()
		p.kafka.wantOffset("readers", "orders", 2)
	})
}
