package txnhistory

import (
	"testing"

	"tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

func TestStuckPartitionHoldsThePointBackUnlessProvenOutsideTransactions(t *testing.T) {
	output, stuck := types.TopicPartition{Topic: "output"}, types.TopicPartition{Topic: "stuck"}
	for name, c := range map[string]struct {
		written  TxnTopics
		consumed bool
		want     types.Offset
	}{
		"outside":                  {written: TxnTopics{Until: 300}, want: 2},
		"complete after the gap":   {written: TxnTopics{Since: 50, Until: 300}, want: 2},
		"stuck before the gap":     {written: TxnTopics{Since: 150, Until: 300}, want: 1},
		"state topic unread":       {want: 1},
		"read only before the end": {written: TxnTopics{Until: 150}, want: 1},
		"written":                  {written: TxnTopics{Names: map[string]bool{"stuck": true}, Until: 300}, want: 1},
		"consumed":                 {written: TxnTopics{Until: 300}, consumed: true, want: 1},
	} {
		var h History
		h.SetAbsent()
		if c.consumed {
			h.Logs[0].LastTxn[Key{"g", stuck}] = 0
		}
		for i, end := range []types.Offset{0, 2, 2} {
			at := types.Millis(100 * (i + 1))
			ends := map[types.TopicPartition]types.Offset{output: end, stuck: end, OffsetsPartition(0): 0}
			h.Samples.Add(mirror.Ongoing{}, Round{Sent: at, Received: at + 1, Ends: ends})
		}
		commit := mirror.TxnEnd{Producer: 1, At: 1, Commit: true}
		p, refusal := h.Point([]mirror.TxnFacts{
			{TopicPartition: output, End: 2, Ends: []mirror.TxnEnd{commit}}, {TopicPartition: stuck},
		}, c.written, mirror.Evidence{})
		if refusal != nil || p.Ends[0] != c.want {
			t.Errorf("%s: the point is %v (%v), want %d", name, p.Ends, refusal, c.want)
		}
	}
}

func TestTheTopicsThatStreamsPurges(t *testing.T) {
	for topic, want := range map[string]bool{
		"app-store-repartition": true, "app-join-subscription-response-topic": true,
		"app-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic": true,
		"app-store-changelog": false, "orders-topic": false,
	} {
		if IsRepartition(topic) != want {
			t.Errorf("%s: want %t", topic, want)
		}
	}
}
