package redirect

import (
	"math"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/clients"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
)

// A return copies records under its own producer ids, so Kafka expects a producer's sequence numbers to continue where
// they ended before the failover. When Kafka rejects the gap, Java starts again in a new producer epoch. librdkafka
// fails instead, and franz-go reports data loss and pauses. UNKNOWN_PRODUCER_ID makes both start again before they leave.
var (
	notLeader = api.Rejection{Code: wire.ErrNotLeaderOrFollower, LogStart: types.NoOffset, EndsConnection: true}
	// Java's next batch closes the connection at once, which a response that ends it would delay.
	leaveToNextBatch = api.Rejection{Code: wire.ErrNotLeaderOrFollower, LogStart: types.NoOffset}
	// For librdkafka, that code is fatal unless it is a batch's first error. Once it has started again, its oldest batch
	// has sequence number 0, and the end of the connection keeps the later ones from getting a response.
	restartLibrdkafka = api.Rejection{Code: wire.ErrUnknownProducerID, LogStart: types.NoOffset, EndsConnection: true}
	// franz-go reports no loss if the log starts above its last record. It renumbers only batches that get a response,
	// so its connection stays open. That is safe once every later write is rejected too.
	restartFranzGo = api.Rejection{Code: wire.ErrUnknownProducerID, LogStart: math.MaxInt64}
)

// rejection says how a batch is sent away unwritten.
func (s *Service) rejection(req *wire.Request, raw []byte) api.Rejection {
	c := clients.Of(req)
	h, err := batch.ParseHeader(raw)
	continuesSequence := err == nil && h.HasProducer() && !h.IsTransactional() && h.BaseSequence > 0
	switch {
	case c != nil && c.Client().IsJava() && s.sendsAway(req):
		return leaveToNextBatch
	case c == nil, !continuesSequence, !hasCutOverToKafka(s.Image()):
		return notLeader
	case c.Client().IsLibrdkafka():
		return restartLibrdkafka
	case c.Client().IsFranzGo() && s.sendsAway(req):
		return restartFranzGo
	}
	return notLeader
}

// hasCutOverToKafka reports whether a return that takes clients along has fenced this cluster since its last promotion.
func hasCutOverToKafka(image *meta.Image) bool {
	for e := range image.Mirrors() {
		ret := e.Record.Return
		if ret == nil || ret.HandoverAt == 0 || ret.FencedAt == 0 {
			continue
		}
		if ret.Active() || ret.Phase == meta.ReturnDone && e.Record.Want != meta.WantStopped {
			return true
		}
	}
	return false
}
