package host

import (
	"context"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// RangeSource is a Source that can also fetch on parallel connections. source.Client describes each call.
type RangeSource interface {
	RoundTrip(broker types.BrokerID) time.Duration
	FetchRanges(ctx context.Context, broker types.BrokerID, r source.RangeRequest) (*source.FetchAnswer, error)
	CloseRanges(broker types.BrokerID)
}

var _ RangeSource = KafkaSource{}
