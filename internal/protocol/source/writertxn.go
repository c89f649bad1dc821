package source

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// AppendMarkers writes transaction markers without a coordinator. Each takes one offset.
func (w Writer) AppendMarkers(ctx context.Context, leader types.BrokerID, tp types.TopicPartition, markers []batch.Marker) error {
	resp, err := sendWrite[*kmsg.WriteTxnMarkersResponse](ctx, w, leader, markersRequest(tp, markers))
	if err != nil {
		return err
	}
	return markersError(resp)
}

func markersRequest(tp types.TopicPartition, markers []batch.Marker) *kmsg.WriteTxnMarkersRequest {
	req := &kmsg.WriteTxnMarkersRequest{}
	topics := []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: tp.Topic, Partitions: []int32{tp.Partition}}}
	for _, m := range markers {
		req.Markers = append(req.Markers, kmsg.WriteTxnMarkersRequestMarker{ProducerID: int64(m.ProducerID), ProducerEpoch: m.ProducerEpoch,
			Committed: m.Kind == batch.Commit, CoordinatorEpoch: m.CoordinatorEpoch, Topics: topics})
	}
	return req
}

func markersError(resp *kmsg.WriteTxnMarkersResponse) error {
	err := incomplete("WriteTxnMarkers")
	for _, m := range resp.Markers {
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				if err = Rejection("WriteTxnMarkers", Code(p.ErrorCode), nil); err != nil {
					return err
				}
			}
		}
	}
	return err
}

// Transactor is a transactional id as its coordinator knows it.
type Transactor struct {
	Name        string
	Coordinator types.BrokerID
	// ID is types.NoProducer if the transactional id has not been initialized.
	ID    types.ProducerID
	Epoch int16
	// State is Kafka's name, such as Ongoing or PrepareCommit.
	State string
	// TimeoutMs is the transaction timeout, and StartedAt the start of the open transaction.
	TimeoutMs, StartedAt types.Millis
	// Topics are those in the open transaction.
	Topics []string

	// isOwn is set for an id of FindTransactor, and not for an application's.
	isOwn bool
}

// IsOngoing reports whether the last description showed an undecided transaction.
func (t *Transactor) IsOngoing() bool { return t.State == "Ongoing" }

// IsAborted reports whether the last description showed a transaction that the coordinator has decided to abort.
func (t *Transactor) IsAborted() bool { return t.State == "PrepareAbort" || t.State == "CompleteAbort" }

// IsCommitted is IsAborted for a commit.
func (t *Transactor) IsCommitted() bool {
	return t.State == "PrepareCommit" || t.State == "CompleteCommit"
}

// FindTransactor finds the coordinator of a copy's transactional id. DescribeTransactor fills in the rest.
func (w Writer) FindTransactor(ctx context.Context, name string) (*Transactor, error) {
	resp, err := sendWrite[*kmsg.FindCoordinatorResponse](ctx, w, types.NoBroker, &kmsg.FindCoordinatorRequest{CoordinatorKey: name, CoordinatorType: 1})
	if err != nil {
		return nil, err
	}
	t := &Transactor{Name: name, Coordinator: types.BrokerID(resp.NodeID), ID: types.NoProducer, isOwn: true}
	return t, Rejection("FindCoordinator", Code(resp.ErrorCode), nil)
}

// DescribeTransactor updates t. Unlike InitTransactor it leaves an open transaction alone.
func (w Writer) DescribeTransactor(ctx context.Context, t *Transactor) error {
	resp, err := sendWrite[*kmsg.DescribeTransactionsResponse](ctx, w, t.Coordinator, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{t.Name}})
	if err != nil {
		return err
	}
	if len(resp.TransactionStates) != 1 {
		return incomplete("DescribeTransactions")
	}
	s := resp.TransactionStates[0]
	if Code(s.ErrorCode) == errcode.TransactionalIDNotFound {
		t.ID, t.State = types.NoProducer, ""
		return nil
	}
	t.ID, t.Epoch, t.State = types.ProducerID(s.ProducerID), s.ProducerEpoch, s.State
	t.TimeoutMs, t.StartedAt = types.Millis(s.TimeoutMillis), types.Millis(s.StartTimestamp)
	t.Topics = nil
	for _, topic := range s.Topics {
		t.Topics = append(t.Topics, topic.Topic)
	}
	return Rejection("DescribeTransactions", Code(s.ErrorCode), nil)
}

// OpenTransactions describes a coordinator's undecided transactions, as far as the user may see them.
func (w Writer) OpenTransactions(ctx context.Context, coordinator types.BrokerID) (open []*Transactor, err error) {
	req := kmsg.NewPtrListTransactionsRequest()
	req.StateFilters = []string{"Ongoing"}
	resp, err := sendWrite[*kmsg.ListTransactionsResponse](ctx, w, coordinator, req)
	if err != nil {
		return nil, err
	}
	for _, s := range resp.TransactionStates {
		open = append(open, &Transactor{Name: s.TransactionalID, Coordinator: coordinator})
	}
	err = Overlap(ctx, len(open), RequestsAtOnce, func(i int) error { return w.DescribeTransactor(ctx, open[i]) })
	open = slices.DeleteFunc(open, func(t *Transactor) bool { return !t.IsOngoing() })
	return open, cmp.Or(err, Rejection("ListTransactions", Code(resp.ErrorCode), nil))
}

// InitTransactor gets a producer id or raises its epoch, with the longest of a few timeouts that Kafka accepts.
func (w Writer) InitTransactor(ctx context.Context, t *Transactor) (err error) {
	err = Rejection("InitProducerId", errcode.InvalidTransactionTimeout, nil)
	for _, minutes := range []int32{24 * 60, 60, 15, 5, 1} {
		if t.TimeoutMs > 0 && types.Millis(minutes)*60_000 > t.TimeoutMs {
			continue // rejected before
		}
		var resp *kmsg.InitProducerIDResponse
		var req kmsg.Request = &kmsg.InitProducerIDRequest{
			TransactionalID: &t.Name, TransactionTimeoutMillis: minutes * 60_000, ProducerID: -1, ProducerEpoch: -1,
		}
		if t.isOwn {
			req = ownInit{req}
		}
		if resp, err = sendWrite[*kmsg.InitProducerIDResponse](ctx, w, t.Coordinator, req); err != nil {
			return err
		}
		t.ID, t.Epoch = types.ProducerID(resp.ProducerID), resp.ProducerEpoch
		if err = Rejection("InitProducerId", Code(resp.ErrorCode), nil); CodeOf(err) != errcode.InvalidTransactionTimeout {
			break
		}
	}
	return err
}

// TakeProducerIDs asks a broker for ids of idempotent producers, and returns the highest. That is types.NoProducer while the
// broker waits for its next block.
func (w Writer) TakeProducerIDs(ctx context.Context, broker types.BrokerID, count int) (types.ProducerID, error) {
	requests := make([]kmsg.Request, count)
	for i := range requests {
		requests[i] = ownInit{kmsg.NewPtrInitProducerIDRequest()}
	}
	responses, err := w.sendInOrder(ctx, broker, requests...)
	highest := types.NoProducer
	for i := 0; i < count && err == nil; i++ {
		resp := responses[i].(*kmsg.InitProducerIDResponse)
		if Code(resp.ErrorCode) != errcode.CoordinatorLoadInProgress {
			highest, err = max(highest, types.ProducerID(resp.ProducerID)), Rejection("InitProducerId", Code(resp.ErrorCode), nil)
		}
	}
	return highest, err
}

// AllTransactors lists the transactional ids of all brokers, as far as the user may describe them.
func (w Writer) AllTransactors(ctx context.Context) ([]Transactor, error) {
	md, err := w.Metadata(ctx, []string{})
	if err != nil {
		return nil, err
	}
	lists := make([][]Transactor, len(md.Brokers))
	err = Overlap(ctx, len(lists), RequestsAtOnce, func(i int) (err error) {
		lists[i], err = w.Transactors(ctx, md.Brokers[i].ID, nil)
		return err
	})
	return slices.Concat(lists...), err
}

// AbortTransactor aborts the described transaction and raises its epoch, as its timeout would. That is the first half
// of an InitProducerId. Repeating the request would complete it, and so replace the producer with another instance.
func (w Writer) AbortTransactor(ctx context.Context, t *Transactor) error {
	resp, err := sendWrite[*kmsg.InitProducerIDResponse](ctx, w, t.Coordinator, &kmsg.InitProducerIDRequest{
		TransactionalID: &t.Name, TransactionTimeoutMillis: int32(t.TimeoutMs), ProducerID: int64(t.ID), ProducerEpoch: t.Epoch})
	if err != nil || Code(resp.ErrorCode) == errcode.ConcurrentTransactions {
		return err
	}
	return Rejection("InitProducerId", Code(resp.ErrorCode), nil)
}

// BeginTransaction adds a partition to t's transaction.
func (w Writer) BeginTransaction(ctx context.Context, t *Transactor, tp types.TopicPartition) error {
	resp, err := sendWrite[*kmsg.AddPartitionsToTxnResponse](ctx, w, t.Coordinator, &kmsg.AddPartitionsToTxnRequest{TransactionalID: t.Name,
		ProducerID: int64(t.ID), ProducerEpoch: t.Epoch, Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: tp.Topic, Partitions: []int32{tp.Partition}}}})
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return incomplete("AddPartitionsToTxn")
	}
	return Rejection("AddPartitionsToTxn", Code(resp.Topics[0].Partitions[0].ErrorCode), nil)
}

// EndTransaction decides t's transaction. The coordinator writes the marker afterwards.
func (w Writer) EndTransaction(ctx context.Context, t *Transactor, commit bool) error {
	resp, err := sendWrite[*kmsg.EndTxnResponse](ctx, w, t.Coordinator, &kmsg.EndTxnRequest{TransactionalID: t.Name, ProducerID: int64(t.ID), ProducerEpoch: t.Epoch, Commit: commit})
	if err != nil {
		return err
	}
	return Rejection("EndTxn", Code(resp.ErrorCode), nil)
}
