package mirrors

import (
	"context"
	"time"

	"tidemark/internal/broker/partition"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	src "tidemark/internal/protocol/source"
	"tidemark/internal/sim/kernel"
)

// distantLink is a link that reports a long round trip, so that mirrors fetch parallel ranges.
type distantLink struct{ *link }

// RoundTrip implements host.RangeSource.
func (distantLink) RoundTrip(types.BrokerID) time.Duration { return 80 * time.Millisecond }

// CloseRanges implements host.RangeSource.
func (distantLink) CloseRanges(types.BrokerID) {}

// FetchRanges implements host.RangeSource.
func (l distantLink) FetchRanges(ctx context.Context, id types.BrokerID, r src.RangeRequest) (*src.FetchAnswer, error) {
	a, err := l.fetch(ctx, id, r.Partitions, 0)
	if err != nil {
		return nil, err
	}
	response := *a // a duplicated message would overwrite a
	switch p := response.Partitions[0]; {
	case p.Code != 0:
		l.w.k.Probe("ranges: rejected by the source")
	case p.Asked.LastEpoch < 0:
		l.w.k.Probe("ranges: fetched ahead of the log end")
	}
	return &response, nil
}

// distant builds backlogs, and has ranges arrive out of order while the source's leaders change.
func distant(o *Options) {
	o.Distant, o.FetchBytes, o.SlowMessage = true, min(o.FetchBytes, 600), max(o.SlowMessage, 0.1)
	o.Kafka = o.Kafka || o.Sites == 2 && o.Producers == 1
	for kind, rate := range map[string]float64{"mirror": 6, "write": 150, "kafka-write": 200, "kafka-elect": 4, "kafka-elect-unclean": 8, "cut-wan": 4} {
		o.Rates[kind] = max(o.Rates[kind], rate)
	}
}

func rangeMutation() *kernel.Mutation {
	return &kernel.Mutation{
		Name: "mirrors-ranges-unchecked", Rule: "R13: a parallel range is appended without checking its offset and epoch against the log's end",
		Finds: []string{"LogMatching", "MirrorPrefix"}, Profile: "mirrors",
		Change: &mutation{rules: partition.MirrorRules{Mirror: host.Rules{RangesUnchecked: true}}, adjust: func(o *Options) {
			losses(o)
			distant(o)
		}},
	}
}
