package guest

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

const (
	// trustTime is how long a connection counts as a broker's before Kafka is asked again.
	trustTime = 30 * time.Second
	// relayTimeout is above the time that Kafka's clients wait for a response by default.
	relayTimeout = 2 * time.Minute
	// relayedBytesMax bounds a relayed response.
	relayedBytesMax = 64 << 20
)

// errNotServed closes a connection. Kafka's clients then turn to another broker.
var errNotServed = errors.New("the guest does not serve this request")

// handler serves Kafka's brokers. Applications take the guest for any broker, so it passes their requests to a real one.
type handler struct{ guest *Guest }

// connection is a client's, with the guest's own to a real broker on its behalf. That broker authenticates the client.
type connection struct {
	id           uint64
	broker       net.Conn
	trustedUntil time.Time
}

// Handle implements net.Handler.
func (h *handler) Handle(ctx context.Context, req *wire.Request) (*wire.Response, error) {
	route := h.guest.access.known.Load().routes[req.Listener]
	c, isKnown := req.Conn.State.(*connection)
	if !isKnown {
		broker, err := h.guest.access.dial(ctx, route)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = broker.Close() })
		c = &connection{id: req.Conn.Number, broker: broker}
		req.Conn.State = c
	}
	switch req.Key {
	case wire.KeyApiVersions:
		return c.relay(h.withoutAddressee(req))
	case wire.KeySaslHandshake, wire.KeySaslAuthenticate:
		if req.Key == wire.KeySaslHandshake && req.Version == 0 {
			return c.beginRawLogin(req)
		}
		return c.relay(req)
	case wire.KeyProduce, wire.KeyShareFetch:
		return nil, errNotServed
	case wire.KeyListGroups, wire.KeyListTransactions: // clients ask every broker for its share
		return wire.Encode(req, wire.NewRequest(req.Key).ResponseKind()), nil
	case wire.KeyDescribeLogDirs: // Java's client takes a response without a directory for a denial
		dir := kmsg.NewDescribeLogDirsResponseDir()
		dir.Dir = "/tidemark-guest"
		return wire.Encode(req, &kmsg.DescribeLogDirsResponse{Dirs: []kmsg.DescribeLogDirsResponseDir{dir}}), nil
	case wire.KeyDescribeConfigs, wire.KeyIncrementalAlterConfigs:
		if own := ownConfigs(req); own != nil {
			return wire.Encode(req, own), nil
		}
	case wire.KeyListOffsets:
		if isTool(req.ClientID) && h.guest.access.mayRelay(route.endpoint) {
			return h.listForTool(c, req)
		}
		return h.serveBroker(ctx, c, req)
	case wire.KeyFetch, wire.KeyWriteTxnMarkers:
		return h.serveBroker(ctx, c, req)
	}
	if !h.guest.access.mayRelay(route.endpoint) {
		return nil, errNotServed
	}
	return c.relay(req)
}

// ownConfigs says that the guest has no settings, or returns nil if the request is for anything else. A real broker handles
// only its own. A change has no effect and succeeds, because Kafka's tools set and remove throttles on every broker.
func ownConfigs(req *wire.Request) kmsg.Response {
	isOwn := func(kind kmsg.ConfigResourceType, name string) bool {
		isBroker := kind == kmsg.ConfigResourceTypeBroker || kind == kmsg.ConfigResourceTypeBrokerLogger
		return isBroker && name == strconv.Itoa(int(takeover.Guest))
	}
	body, _ := req.Decode() // the real broker rejects a malformed request
	switch asked := body.(type) {
	case *kmsg.DescribeConfigsRequest:
		resp := kmsg.NewPtrDescribeConfigsResponse()
		for _, r := range asked.Resources {
			if !isOwn(r.ResourceType, r.ResourceName) {
				return nil
			}
			described := kmsg.DescribeConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
			resp.Resources = append(resp.Resources, described)
		}
		return resp
	case *kmsg.IncrementalAlterConfigsRequest:
		resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
		for _, r := range asked.Resources {
			if !isOwn(r.ResourceType, r.ResourceName) {
				return nil
			}
			altered := kmsg.IncrementalAlterConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
			resp.Resources = append(resp.Resources, altered)
		}
		return resp
	}
	return nil
}

// afterAuthorization has the codes with which a real broker responds to ListOffsets only once it has authorized the client.
var afterAuthorization = []errcode.Code{
	errcode.None, errcode.NotLeaderOrFollower, errcode.UnknownTopicOrPartition, errcode.FencedLeaderEpoch,
	errcode.UnknownLeaderEpoch, errcode.OffsetNotAvailable,
}

// listForTool gives Kafka's tools the log ends, without which they fail for all topics. A real broker checks their rights.
func (h *handler) listForTool(c *connection, req *wire.Request) (*wire.Response, error) {
	body, err := req.Decode()
	if err != nil {
		return nil, err
	}
	asked, checked := body.(*kmsg.ListOffsetsRequest), kmsg.NewPtrListOffsetsResponse()
	if err := c.ask(asked, checked); err != nil {
		return nil, err
	}
	for _, topic := range checked.Topics {
		for _, p := range topic.Partitions {
			if !slices.Contains(afterAuthorization, errcode.Code(p.ErrorCode)) {
				return wire.Encode(req, checked), nil // the client asks again for the other topics
			}
		}
	}
	return wire.Encode(req, h.listOffsets(asked, true)), nil
}

// withoutAddressee removes the guest's ids from an ApiVersions request. The real broker would take the connection for a
// misrouted one, and tell the client to bootstrap again (KIP-1242).
func (h *handler) withoutAddressee(req *wire.Request) *wire.Request {
	body, _ := req.Decode() // the real broker rejects a malformed request
	asked, isDecoded := body.(*kmsg.ApiVersionsRequest)
	if !isDecoded || asked.NodeID != int32(takeover.Guest) || asked.ClusterID == nil || *asked.ClusterID != h.guest.clusterID {
		return req
	}
	asked.ClusterID, asked.NodeID = nil, int32(types.NoBroker)
	changed := *req
	changed.Body = asked.AppendTo(nil)
	return &changed
}

func (h *handler) serveBroker(ctx context.Context, c *connection, req *wire.Request) (*wire.Response, error) {
	if time.Now().After(c.trustedUntil) {
		if req.Listener != h.guest.site.listener.Name || !h.guest.access.mayBeBroker(req) {
			return nil, errNotServed
		}
		if err := c.requireClusterAction(); err != nil {
			return nil, err
		}
		c.trustedUntil = time.Now().Add(trustTime)
	}
	body, err := req.Decode()
	switch body := body.(type) {
	case *kmsg.FetchRequest:
		if replicaOf(body) >= 0 {
			return h.fetch(ctx, c, req, body), nil
		}
	case *kmsg.ListOffsetsRequest:
		return wire.Encode(req, h.listOffsets(body, strings.HasPrefix(req.ClientID, coordinatorClient))), nil
	case *kmsg.WriteTxnMarkersRequest:
		return wire.Encode(req, h.writeMarkers(ctx, body)), nil
	}
	return nil, errors.Join(errNotServed, err)
}

// requireClusterAction fetches a partition that cannot exist, as a replica. Kafka checks the permission before the
// partition, and closes a connection that has not authenticated.
func (c *connection) requireClusterAction() error {
	probe, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	probe.Version, probe.ReplicaID, probe.SessionEpoch = 11, int32(takeover.Guest), -1
	probe.Topics = []kmsg.FetchRequestTopic{{Topic: "no such topic", Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	var resp kmsg.FetchResponse
	if err := c.ask(probe, &resp); err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 ||
		errcode.Code(resp.Topics[0].Partitions[0].ErrorCode) != errcode.UnknownTopicOrPartition {
		return errNotServed
	}
	return nil
}

// ask sends a request in the client's name.
func (c *connection) ask(req kmsg.Request, resp kmsg.Response) error {
	frame, err := c.exchange(kmsg.NewRequestFormatter(kmsg.FormatterClientID("tidemark-guest")).AppendRequest(nil, req, 0),
		requestTimeout)
	if err != nil {
		return err
	}
	resp.SetVersion(req.GetVersion())
	header := 8
	if resp.IsFlexible() {
		header++ // Kafka sends no tagged fields there
	}
	return resp.ReadFrom(frame[min(header, len(frame)):])
}

// relay passes a request and its response on unchanged.
func (c *connection) relay(req *wire.Request) (*wire.Response, error) {
	frame := binary.BigEndian.AppendUint16(make([]byte, 4), uint16(req.Key))
	frame = binary.BigEndian.AppendUint16(frame, uint16(req.Version))
	frame = binary.BigEndian.AppendUint32(frame, uint32(req.CorrelationID))
	frame = append(binary.BigEndian.AppendUint16(frame, uint16(len(req.ClientID))), req.ClientID...)
	if api, _ := wire.LookupAPI(req.Key); api.IsFlexible(req.Version) {
		frame = append(frame, 0) // no tagged fields
	}
	frame = append(frame, req.Body...)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	response, err := c.exchange(frame, relayTimeout)
	if err != nil {
		return nil, err
	}
	return wire.NewResponse(wire.Piece{Mem: response}), nil
}

// exchange sends a frame to the real broker, and returns the response's with its size field.
func (c *connection) exchange(request []byte, timeout time.Duration) ([]byte, error) {
	_ = c.broker.SetDeadline(time.Now().Add(timeout)) // a closed connection fails the write
	if _, err := c.broker.Write(request); err != nil {
		return nil, err
	}
	response := make([]byte, 4)
	if _, err := io.ReadFull(c.broker, response); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(response)
	if size > relayedBytesMax {
		return nil, fmt.Errorf("a response of %d bytes cannot be relayed", size)
	}
	response = append(response, make([]byte, size)...)
	_, err := io.ReadFull(c.broker, response[4:])
	return response, err
}
