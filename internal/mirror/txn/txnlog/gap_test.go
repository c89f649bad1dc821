package txnlog

import (
	"context"
	"testing"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/faketest"
)

func TestReaderReachesTheEndOfAGap(t *testing.T) {
	k, _ := faketest.Start(t, 1, transactions.StateTopic)
	faketest.EndInGap(k, 0, 5, 0)
	cfg, err := source.NewConfig(k.ListenAddrs(), nil)
	if err != nil {
		t.Fatal(err)
	}
	client := source.Open(cfg, source.Options{})
	defer client.Close()
	r := NewReader(host.KafkaSource{Client: client}, func(context.Context, int64) {}, ticking())
	if atEnd, err := r.Poll(t.Context()); !atEnd || err != nil || r.Topics.Unbroken {
		t.Errorf("at the end: %t, unbroken: %t, %v", atEnd, r.Topics.Unbroken, err)
	}
}
