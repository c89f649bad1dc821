package handover

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// shareFetch makes a share consumer forget the leader epochs of its metadata, by rejecting its fetches
// of each returned partition until it has had time to request that again. One rejection would not do:
// after each, Java's copies the leader from the metadata that it has then, and later takes only a higher epoch.
func (f *filter) shareFetch(ctx context.Context, req *wire.Request, v *view) (*wire.Response, error) {
	msg, err := req.Decode()
	in, ok := msg.(*kmsg.ShareFetchRequest)
	if err != nil || !ok {
		return f.Server.Handle(ctx, req)
	}
	c := clients.Of(req)
	// Only a request that opens a session names all its partitions. Acknowledgements are served first,
	// because a client drops them with its session.
	unknown := in.ShareSessionEpoch != 0 && v.find(func(h *handover) bool { return !h.readers.tracks(c) }) != nil
	if unknown && in.ShareSessionEpoch > 0 && !acknowledges(in) {
		return wire.Encode(req, &kmsg.ShareFetchResponse{ErrorCode: int16(errcode.ShareSessionNotFound)}), nil
	}
	var rejected []types.TopicPartition
	if !unknown {
		rejected = f.observeShared(ctx, c, v, in)
	}
	if unknown || len(rejected) > 0 {
		in.MaxRecords = 0
	}
	in.MaxBytes = min(in.MaxBytes, fetchBytes)
	req.Body = in.AppendTo(nil)
	resp, err := f.Server.Handle(ctx, req)
	if err != nil {
		return nil, err
	}
	return rewrite(req, resp, func(msg kmsg.Response) {
		if out := msg.(*kmsg.ShareFetchResponse); out.ErrorCode == 0 {
			v.rejectShared(out, rejected)
		}
	})
}

// rejectShared fails partitions in a response, which leaves out those that have nothing to report.
func (v *view) rejectShared(out *kmsg.ShareFetchResponse, rejected []types.TopicPartition) {
	missing := map[types.TopicPartition]bool{}
	for _, tp := range rejected {
		missing[tp] = true
	}
	topics := map[string]int{}
	for n, t := range out.Topics {
		_, name := v.topic("", t.TopicID)
		topics[name] = n
		for i, p := range t.Partitions {
			if tp := (types.TopicPartition{Topic: name, Partition: p.Partition}); missing[tp] {
				t.Partitions[i].ErrorCode = int16(wire.ErrNotLeaderOrFollower)
				delete(missing, tp)
			}
		}
	}
	for _, tp := range rejected {
		t, exists := v.image.TopicByName(tp.Topic)
		if !missing[tp] || !exists {
			continue
		}
		if _, listed := topics[tp.Topic]; !listed {
			topics[tp.Topic], out.Topics = len(out.Topics), append(out.Topics, kmsg.ShareFetchResponseTopic{TopicID: t.ID})
		}
		in := &out.Topics[topics[tp.Topic]]
		in.Partitions = append(in.Partitions, kmsg.ShareFetchResponseTopicPartition{Partition: tp.Partition, ErrorCode: int16(wire.ErrNotLeaderOrFollower),
			CurrentLeader: kmsg.ShareFetchResponseTopicPartitionCurrentLeader{LeaderID: -1, LeaderEpoch: noEpoch}, Records: []byte{}})
	}
}

func acknowledges(in *kmsg.ShareFetchRequest) bool {
	return slices.ContainsFunc(in.Topics, func(t kmsg.ShareFetchRequestTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.ShareFetchRequestTopicPartition) bool { return len(p.AcknowledgementBatches) > 0 })
	})
}

// observeShared records a fetch, and returns the partitions to reject.
func (f *filter) observeShared(ctx context.Context, c *clients.Connection, v *view, in *kmsg.ShareFetchRequest) (rejected []types.TopicPartition) {
	for _, h := range v.all {
		var named []types.TopicPartition
		for _, t := range in.Topics {
			of, name := v.topic("", t.TopicID)
			for _, p := range t.Partitions {
				if of == h && p.Partition >= 0 && int(p.Partition) < len(h.mirror.Return.Topic(name).Partitions) {
					named = append(named, types.TopicPartition{Topic: name, Partition: p.Partition})
				}
			}
		}
		h.readers.add(ctx, c)
		rejected = append(rejected, h.readers.observeShared(c, named, f.Now())...)
	}
	return rejected
}

func (r *readers) tracks(c *clients.Connection) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.conns[c] != nil
}

// observeShared returns the connection's partitions to reject. The first rejection after refreshMs prepares each.
func (r *readers) observeShared(c *clients.Connection, named []types.TopicPartition, now types.Millis) (rejected []types.TopicPartition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, tp := range named {
		if r.conns[c] != nil && r.conns[c][tp] == nil {
			r.conns[c][tp] = &reader{firstAt: now, served: types.NoOffset}
		}
	}
	for tp, e := range r.conns[c] {
		if !e.prepared {
			rejected = append(rejected, tp)
		}
		e.lastAt, e.prepared = now, now-e.firstAt >= refreshMs
	}
	slices.SortFunc(rejected, func(a, b types.TopicPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return rejected
}
