package manual

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/must"
)

// process copies a group's next records in one transaction with their offsets, as Kafka Streams does with exactly-once.
func (h *host) process(group, input, output string, count int) {
	t := h.site.t
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(h.address("9092")), kgo.TransactionalID(group),
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(input), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	must.NoError(t, err)
	defer session.Close()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	must.NoError(t, session.Begin())
	for count > 0 {
		fetches := session.PollRecords(ctx, count)
		must.NoError(t, fetches.Err())
		var derived []*kgo.Record
		for r := range fetches.RecordsAll() {
			derived = append(derived, &kgo.Record{Topic: output, Value: r.Value})
		}
		must.NoError(t, session.ProduceSync(ctx, derived...).FirstErr())
		count -= len(derived)
	}
	if committed, err := session.End(ctx, kgo.TryCommit); !committed {
		t.Fatalf("the transaction of %s was aborted: %v", group, err)
	}
}

// requireProcessed requires the output to have each record of the input once, in the same order.
func (h *host) requireProcessed(input, output string) {
	if in, out := h.committedValues(input), h.committedValues(output); !slices.Equal(in, out) {
		h.site.t.Fatalf("%s has %q, and %s has %q", input, in, output, out)
	}
}

func (h *host) committedValues(topic string) (values []string) {
	t := h.site.t
	cl, err := kgo.NewClient(kgo.SeedBrokers(h.address("9092")), kgo.ConsumeTopics(topic), kgo.KeepControlRecords(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	must.NoError(t, err)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, topic)
	must.NoError(t, err)
	for next, isOpen := int64(0), false; next < ends[topic][0].Offset || isOpen; {
		fetches := cl.PollFetches(ctx)
		must.NoError(t, fetches.Err())
		for r := range fetches.RecordsAll() {
			next, isOpen = r.Offset+1, r.Attrs.IsTransactional() && !r.Attrs.IsControl()
			if !r.Attrs.IsControl() {
				values = append(values, string(r.Value))
			}
		}
	}
	return values
}
