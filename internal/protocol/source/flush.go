package source

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
)

// flush reports whether a broker and its controller have executed the requests that they had received. A broker that
// has stopped has no queue any more, so another one then flushes the controller's.
func (r route) flush(ctx context.Context) bool {
	w := Writer{Client: Open(r.cfg, Options{ClusterID: r.cluster, SoftwareVersion: r.agent, Remembered: r.remembered})}
	defer w.Close()
	cn, err := w.connection(ctx, r.address, purposeRequests)
	if err == nil {
		return w.flushOn(ctx, cn) == nil
	}
	if !errors.Is(err, ErrUnreachable) { // a frozen broker times out, and can wake up
		return false
	}
	md, err := w.Client.Metadata(ctx, []string{})
	if err != nil || slices.ContainsFunc(md.Brokers, func(b Broker) bool { return b.Address() == r.address }) {
		return false
	}
	return w.anyBroker(ctx, func(cn *conn) error { return w.flushOn(ctx, cn) }) == nil
}

var errNotFlushed = errors.New("the controller has not responded")

// flushOn sends two requests that change nothing. The controller responds to the validation only once all its earlier
// records are committed. The listing passes through the queues even if the broker denies that validation.
func (w Writer) flushOn(ctx context.Context, cn *conn) error {
	validation := &kmsg.IncrementalAlterConfigsRequest{
		ValidateOnly: true,
		Resources:    []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker}},
	}
	listing := &kmsg.ListPartitionReassignmentsRequest{ // the controller would not queue one for no topics
		TimeoutMillis: w.brokerTimeout(),
		Topics:        []kmsg.ListPartitionReassignmentsRequestTopic{{Topic: DefaultsProbeTopic, Partitions: []int32{0}}},
	}
	result := errNotFlushed
	for _, req := range []kmsg.Request{validation, listing} {
		resp, err := w.sendOn(ctx, cn, req)
		switch {
		case errors.Is(err, ErrTooOld):
		case err != nil:
			return err
		case hasCode(reflect.ValueOf(resp), errcode.RequestTimedOut, errcode.UnknownServerError):
			return errNotFlushed
		default:
			result = nil
		}
	}
	return result
}
