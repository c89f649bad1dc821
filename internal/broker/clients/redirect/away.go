package redirect

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/clients"
	"tidemark/internal/config"
	"tidemark/internal/core/errcode"
	"tidemark/internal/protocol/wire"
)

// A former primary names the new one's addresses as if they were the only brokers, and gives no
// partition a leader. Every client then asks one of them for metadata, and so learns the real ids,
// leaders and epochs. That also works for clients that never return to their bootstrap addresses.

// firstPlaceholderID is far from real broker ids, so that no client keeps a connection under an
// id that the new primary uses for another node.
const firstPlaceholderID = 1_000_000_000

// passingIDs is the number of further placeholders, which are each named in one response.
const passingIDs = 1_000_000

var errMoved = fmt.Errorf("%w: the primary is changing or has changed", api.ErrClose)

// Wrap returns a server that sends applications to the primary.
func (s *Service) Wrap(next clients.Server) clients.Server {
	f := &filter{Server: next, service: s}
	for i, address := range s.Config.Addresses {
		host, port, _ := config.SplitAddress(address) // the configuration has been validated
		f.brokers = append(f.brokers, kmsg.MetadataResponseBroker{NodeID: firstPlaceholderID + int32(i), Host: host, Port: port})
	}
	return f
}

type filter struct {
	clients.Server
	service *Service
	brokers []kmsg.MetadataResponseBroker
	turn    atomic.Uint32
}

func (f *filter) Drain() {
	f.service.draining.Store(true)
	f.Server.Drain()
}

func (f *filter) Handle(ctx context.Context, req *wire.Request) (*wire.Response, error) {
	s := f.service
	if req.Key == wire.KeyMetadata {
		s.dropUnknownTopicIDs(req)
	}
	if !s.covers(req.Listener) {
		if s.hasOutlivedHandover(req) {
			return nil, errMoved
		}
		return f.Server.Handle(ctx, req)
	}
	if isAuthentication(req.Key) || !isApplication(req) {
		return f.Server.Handle(ctx, req)
	}
	s.noteCovered(req.Conn)
	former, leaving := s.role()
	if !former && !leaving {
		return f.serve(ctx, req)
	}
	if req.Key == wire.KeyApiVersions {
		return f.apiVersions(ctx, req)
	}
	if in := s.commitOfReleasedMember(req); in != nil {
		return wire.Encode(req, rejectOffsets(in, errcode.UnknownMemberID)), nil
	}
	// The fence aborts open transactions. Their producers must not hear of that from this cluster.
	// Any other batch waits at its partition, which first acknowledges it if it is a retry of one in the log.
	if leaving && needsCoordinator(req) {
		decided := s.hold(ctx, len(req.Body), func() bool {
			former, leaving = s.role()
			return !leaving
		})
		if !decided {
			return f.sendAway(ctx, req) // to the same leader or coordinator, for now
		}
	}
	if !former {
		return f.serve(ctx, req)
	}
	return f.sendAway(ctx, req)
}

// serve passes a request on. If the primary changes while a fetch of KafkaJS waits, that fetch is sent away like a new one.
// KafkaJS would join its group once for each rejected fetch, and each surplus member would delay it by a session timeout.
func (f *filter) serve(ctx context.Context, req *wire.Request) (*wire.Response, error) {
	resp, err := f.Server.Handle(ctx, req)
	if resp == nil || req.Key != wire.KeyFetch || !canBeKafkaJS(req) {
		return resp, err
	}
	if former, _ := f.service.role(); former {
		resp.Done()
		return nil, errMoved
	}
	return resp, err
}

// covers reports whether a listener's applications follow the primary. A hook does not reach the
// clients that use this cluster's own addresses, so unless one listener is named, all of them
// send those on while a return takes its clients along.
func (s *Service) covers(listener string) bool {
	if s.Config.Listener != "" {
		return listener == s.Config.Listener
	}
	return s.Config.SendsClientsOn() && s.isHandingOver()
}

// commitOfReleasedMember returns a member's TxnOffsetCommit after the fence of a handover, which has ended all memberships,
// and otherwise nil. The client must not repeat it at Kafka, whose INVALID_PRODUCER_ID_MAPPING to this one request
// stops Kafka Streams.
func (s *Service) commitOfReleasedMember(req *wire.Request) *kmsg.TxnOffsetCommitRequest {
	if req.Key != wire.KeyTxnOffsetCommit || !s.isHandingOver() {
		return nil
	}
	msg, _ := req.Decode() // the handler reports a malformed request
	in, ok := msg.(*kmsg.TxnOffsetCommitRequest)
	if !ok || in.MemberID == "" {
		return nil
	}
	return in
}

func (s *Service) isHandingOver() bool {
	for e := range s.Image().Mirrors() {
		if e.Record.IsHandingOver(s.Now()) {
			return true
		}
	}
	return false
}

// isApplication leaves out mirrors, Tidemark's commands and Kafka's admin tools, whose client id
// is Java's default. A command that was meant for this cluster must never act on the other one.
func isApplication(req *wire.Request) bool {
	c := clients.Of(req)
	return c != nil && !c.IsTidemark() && !strings.HasPrefix(req.ClientID, "tidemark-") && !strings.HasPrefix(req.ClientID, "adminclient-")
}

func isAuthentication(key wire.Key) bool {
	return key == wire.KeySaslHandshake || key == wire.KeySaslAuthenticate
}

// apiVersions closes Java's connection instead of responding with REBOOTSTRAP_REQUIRED, at which 4.4 can fail with an
// IllegalStateException. Java can learn the new primary's id while it is still connecting to this cluster. It then
// connects to the node's new address.
func (f *filter) apiVersions(ctx context.Context, req *wire.Request) (*wire.Response, error) {
	resp, err := f.Server.Handle(ctx, req)
	if err != nil {
		return nil, err
	}
	if resp.EndsConnection() && clients.Of(req).Client().IsJava() { // no other response ends it
		return nil, errMoved
	}
	return resp, nil
}

// needsCoordinator reports a request for a producer id, or one that is part of a transaction.
func needsCoordinator(req *wire.Request) bool {
	switch req.Key {
	case wire.KeyProduce:
		msg, _ := req.Decode() // the handler reports a malformed request
		in, ok := msg.(*kmsg.ProduceRequest)
		return ok && in.TransactionID != nil
	case wire.KeyInitProducerId, wire.KeyAddPartitionsToTxn, wire.KeyAddOffsetsToTxn, wire.KeyTxnOffsetCommit, wire.KeyEndTxn:
		return true
	}
	return false
}

// sendAway closes the connection: the client may keep it under an id that the primary uses too.
func (f *filter) sendAway(ctx context.Context, req *wire.Request) (*wire.Response, error) {
	msg, err := req.Decode()
	if err != nil {
		return nil, err
	}
	out := f.service.betweenSteps(req.Conn, msg)
	if out != nil {
		return wire.Encode(req, out), nil
	}
	switch in := msg.(type) {
	case *kmsg.MetadataRequest:
		return f.metadata(ctx, req, in)
	case *kmsg.FindCoordinatorRequest:
		// Java would name this cluster's id to the coordinator, and 4.4 hangs if Kafka then responds with
		// REBOOTSTRAP_REQUIRED. It must request metadata first, which its producer does only after a disconnection.
		if clients.Of(req).Client().IsJava() {
			return nil, errMoved
		}
		// This client requests metadata only once it has joined its group, and on this connection. If that had ended,
		// it would start over with FindCoordinator on a new one, endlessly.
		if isClickHouseClient(req) {
			return wire.Encode(req, coordinators(in, f.nextUnderNewID(), wire.None)), nil
		}
		out = coordinators(in, f.next(), wire.None) // if that is the wrong broker, it tells the client so
	case *kmsg.ProduceRequest:
		return f.service.produceElsewhere(req, in)
	default:
		out = elsewhere(msg)
	}
	if out == nil {
		return nil, errMoved
	}
	resp := wire.Encode(req, out)
	resp.EndConnection()
	return resp, nil
}

// metadata keeps the topics and partitions, so that no client takes them for deleted.
func (f *filter) metadata(ctx context.Context, req *wire.Request, in *kmsg.MetadataRequest) (_ *wire.Response, err error) {
	namesPrimary, takesTwoSteps := true, mayHaveBatches(req, in)
	if takesTwoSteps {
		namesPrimary, err = f.service.awaitBatches(ctx, req.Conn, in)
		if err != nil {
			return nil, err
		}
	}
	// KafkaJS discards the whole response if a partition has an error, and knows no leader epochs that a placeholder leader
	// could disturb. Others must get no leader, because kafka-python 2.0 would send to the wrong broker, and does not retry.
	namesLeaders := canBeKafkaJS(req)
	if in.Version == 0 && len(in.Topics) == 0 {
		in.Topics = nil
	}
	in.Version, in.AllowAutoTopicCreation = max(in.Version, 4), false // older versions always create topics
	inner := *req
	inner.Version, inner.Body = in.Version, in.AppendTo(nil)
	resp, err := f.Server.Handle(ctx, &inner)
	if err != nil {
		return nil, err
	}
	msg, err := wire.DecodeResponse(&inner, resp)
	if err != nil {
		return nil, err
	}
	out := msg.(*kmsg.MetadataResponse)
	// Without a cluster id, a client expects no particular cluster or node at the addresses (KIP-1242).
	out.ClusterID = nil
	if namesPrimary {
		out.Brokers, out.ControllerID = f.brokers, f.next().NodeID
	} else {
		renumberBrokers(out)
	}
	for i := range out.Topics {
		t := &out.Topics[i]
		if code := wire.ErrCode(t.ErrorCode); code == wire.ErrUnknownTopicOrPartition || code == wire.ErrUnknownTopicID {
			t.ErrorCode = int16(wire.ErrLeaderNotAvailable) // the primary may have it
		}
		for n, p := range t.Partitions {
			t.Partitions[n] = f.partition(p.Partition, namesLeaders)
		}
	}
	resp = wire.Encode(req, out)
	if !takesTwoSteps {
		resp.EndConnection()
	}
	return resp, nil
}

var versionsOfKafkaJS = map[wire.Key]int16{wire.KeyMetadata: 6, wire.KeyProduce: 7, wire.KeyFetch: 11}

// canBeKafkaJS reports a request in the version that KafkaJS sends, from a client that does not name its software.
func canBeKafkaJS(req *wire.Request) bool {
	version, isKnown := versionsOfKafkaJS[req.Key]
	return isKnown && req.Version == version && clients.Of(req).Client().Software == ""
}

// isClickHouseClient reports a FindCoordinator request of the client that ClickHouse has had since 26.12. Earlier
// releases give librdkafka the same name, but it sends at most version 2.
func isClickHouseClient(req *wire.Request) bool {
	return clients.Of(req).Client().Software == "ClickHouse" && req.Version > 2
}

// partition has no leader, or else one of the new primary's addresses. If that is the wrong broker, it tells the client so.
func (f *filter) partition(number int32, namesLeader bool) kmsg.MetadataResponseTopicPartition {
	out := kmsg.MetadataResponseTopicPartition{Partition: number, Leader: -1, LeaderEpoch: -1}
	if !namesLeader {
		out.ErrorCode = int16(wire.ErrLeaderNotAvailable)
		return out
	}
	out.Leader = f.next().NodeID
	out.Replicas, out.ISR = []int32{out.Leader}, []int32{out.Leader}
	return out
}

// coordinators gives the same response for every key.
func coordinators(in *kmsg.FindCoordinatorRequest, b kmsg.MetadataResponseBroker, code wire.ErrCode) kmsg.Response {
	out := &kmsg.FindCoordinatorResponse{ErrorCode: int16(code), NodeID: b.NodeID, Host: b.Host, Port: b.Port}
	for _, key := range in.CoordinatorKeys {
		out.Coordinators = append(out.Coordinators,
			kmsg.FindCoordinatorResponseCoordinator{Key: key, ErrorCode: int16(code), NodeID: b.NodeID, Host: b.Host, Port: b.Port})
	}
	return out
}

func (f *filter) next() kmsg.MetadataResponseBroker {
	return f.brokers[f.turn.Add(1)%uint32(len(f.brokers))]
}

// nextUnderNewID is next for a client that keeps its connections by node id, even after NOT_COORDINATOR. A new id makes
// it connect again, so that an address that several brokers share can lead it to another one.
func (f *filter) nextUnderNewID() kmsg.MetadataResponseBroker {
	turn := f.turn.Add(1)
	b := f.brokers[turn%uint32(len(f.brokers))]
	b.NodeID = firstPlaceholderID + int32(len(f.brokers)) + int32(turn%passingIDs)
	return b
}
