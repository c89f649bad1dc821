package api

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/clients/quota"
	"tidemark/internal/core/acl"
	"tidemark/internal/protocol/wire"
)

// maxFetchDelay keeps a delayed fetch within clients' request timeouts.
const maxFetchDelay = 5 * time.Second

// throttled serves a request under the client's quotas. It sets the throttle
// time that the response reports and the connection enforces (KIP-219).
func (s *Server) throttled(c *Call, e entry, in kmsg.Request) (out *wire.Response, err error) {
	if c.isExempt(in) {
		return s.serve(c, e, in)
	}
	switch in := in.(type) {
	case *kmsg.ProduceRequest:
		c.charge(c.limit(quota.Produce), int64(len(c.Req.Body)))
	case *kmsg.FetchRequest:
		c.admitFetch(&in.MaxBytes)
	case *kmsg.ShareFetchRequest:
		c.admitFetch(&in.MaxBytes)
	}
	limit := c.limit(quota.Request)
	if limit.Rate == 0 {
		return s.serve(c, e, in)
	}
	c.charge(limit, 0) // a request's own cost is known only once its response is encoded
	used := s.meters[e.key].Run(func() { out, err = s.serve(c, e, in) })
	s.usage.Charge(limit, used, clock.Now(c.Ctx))
	return out, err
}

func (c *Call) limit(key string) quota.Limit {
	return quota.Find(c.Image, key, c.Req.Principal, c.Req.ClientID)
}

func (c *Call) charge(limit quota.Limit, amount int64) {
	c.Req.Throttle = max(c.Req.Throttle, c.usage.Charge(limit, amount, clock.Now(c.Ctx)))
}

// admitFetch limits a response to one second of the quota. It delays a client that is
// already over it, which has several connections or reconnected to avoid its pause.
func (c *Call) admitFetch(maxBytes *int32) {
	limit := c.limit(quota.Fetch)
	if limit.Rate == 0 {
		return
	}
	c.fetchLimit = &limit
	*maxBytes = int32(min(float64(*maxBytes), limit.Rate))
	if debt := min(c.usage.Charge(limit, 0, clock.Now(c.Ctx)), maxFetchDelay); debt > 0 {
		_, _ = clock.Wait(c.Ctx, debt, c.draining) // the fetch notices a closed connection itself
	}
}

// isExempt reports connection setup and requests between brokers.
func (c *Call) isExempt(in kmsg.Request) bool {
	fromBroker := false
	switch in := in.(type) {
	case *kmsg.ApiVersionsRequest, *kmsg.SASLHandshakeRequest, *kmsg.SASLAuthenticateRequest:
		return true
	case *kmsg.FetchRequest:
		fromBroker = in.Version < 15 && in.ReplicaID >= 0 || in.Version >= 15 && in.ReplicaState.ID >= 0
	case *kmsg.AddPartitionsToTxnRequest:
		fromBroker = in.Version >= 4
	case *kmsg.WriteTxnMarkersRequest, *kmsg.OffsetForLeaderEpochRequest, *wire.WakeFetchRequest, *wire.ShareStateRequest, *wire.MirrorVerbRequest:
		fromBroker = true
	}
	return fromBroker && c.quietly().mayCluster(acl.ClusterAction)
}
