package source

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

// ReplaceTopic deletes a topic by id, and sends the creation of its successor without waiting for the response.
// Kafka handles a connection's requests in order, so the name is free only for a moment, however distant Kafka is.
// A round trip would be enough for a running client to have the topic created automatically.
//
// The error is the deletion's. If only the creation has failed, CreateTopic finds out why.
func (w Writer) ReplaceTopic(ctx context.Context, controller types.BrokerID, id types.TopicID, t NewTopic) (created bool, err error) {
	queued, deleted := make(chan struct{}), make(chan error, 1)
	request := queuedRequest{Request: w.deletionOf(id), notify: sync.OnceFunc(func() { close(queued) })}
	go func() { deleted <- w.deleteTopic(ctx, controller, request) }()
	select {
	case err := <-deleted:
		return false, err
	case <-queued:
	}
	_, creation := w.createTopic(ctx, controller, t, false)
	return creation == nil, <-deleted
}

// queuedRequest reports when it has its place on a connection, which encodes and writes a request under one lock.
type queuedRequest struct {
	kmsg.Request
	notify func()
}

// AppendTo implements kmsg.Request.
func (r queuedRequest) AppendTo(b []byte) []byte {
	r.notify()
	return r.Request.AppendTo(b)
}
