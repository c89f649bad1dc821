package sharedsteps

import (
	"cmp"
	"context"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/protocol/source"
)

const (
	// ReplacedAtOnce bounds the topics that one request deletes in order to create them again.
	ReplacedAtOnce = 64
	// replacedGrowth is the factor by which the batches grow, up to ReplacedAtOnce.
	replacedGrowth = 4
)

// ReplaceTopics deletes the topics that a view shows, and creates the planned ones in their place. mayDelete checks
// each batch right before its deletion.
//
// The first batch is one topic, so a Kafka that rejects all creations loses only that topic. The batches start over at that
// size whenever the controller's quota has delayed a topic, because a client could create a topic that is missing for long.
func (d *Steps) ReplaceTopics(
	ctx context.Context, view kafkastate.View, topics []meta.ReturnTopic,
	mayDelete func(context.Context, kafkastate.View, []meta.ReturnTopic) error,
) error {
	for size := 1; len(topics) > 0; {
		some := topics[:min(size, len(topics))]
		some = some[:source.FitInRequest(newTopics(some, writeback.During))]
		if err := mayDelete(ctx, view, some); err != nil {
			return err
		}
		wasDelayed, err := d.replaceBatch(ctx, view, some)
		if err != nil {
			return err
		}
		topics = topics[len(some):]
		size = min(size*replacedGrowth, ReplacedAtOnce)
		if wasDelayed {
			size = 1
		}
	}
	return nil
}

// replaceBatch creates every topic that it has deleted, even if another deletion fails. It reports whether a creation
// needed a second request.
func (d *Steps) replaceBatch(
	ctx context.Context, view kafkastate.View, topics []meta.ReturnTopic,
) (wasDelayed bool, err error) {
	ids := make([]types.TopicID, len(topics))
	for i, t := range topics {
		ids[i] = view.Topics[t.Name].ID
	}
	results, err := d.Kafka.ReplaceTopics(ctx, view.Controller, ids, newTopics(topics, writeback.During))
	var missing []meta.ReturnTopic
	for i, r := range results {
		if r.Err == nil && !r.IsCreated {
			missing = append(missing, topics[i])
		}
		err = cmp.Or(err, r.Err)
	}
	failures := d.CreateTopics(ctx, view, missing, writeback.During)
	return len(missing) > 0, cmp.Or(append(failures, err)...)
}

func newTopics(topics []meta.ReturnTopic, at writeback.Stage) []source.NewTopic {
	list := make([]source.NewTopic, len(topics))
	for i, t := range topics {
		list[i] = kafkaadmin.NewTopic(t, at)
	}
	return list
}

// CreateTopics returns an error for each topic, which is nil if Kafka now has a topic of that name.
func (d *Steps) CreateTopics(
	ctx context.Context, view kafkastate.View, topics []meta.ReturnTopic, at writeback.Stage,
) []error {
	failures := make([]error, len(topics))
	var unplaced []meta.ReturnTopic
	var indexes []int
	for i, result := range d.Kafka.CreateTopics(ctx, view.Controller, newTopics(topics, at), false) {
		t, code := topics[i], source.CodeOf(result.Err)
		switch {
		case result.Err == nil, code == errcode.TopicAlreadyExists:
		case t.Placement != nil && (kafkaadmin.IsRefusal(result.Err) || code == errcode.UnknownServerError):
			// A policy that expects a replication factor fails on a placement. checkCreated reports the other brokers.
			t.Placement = nil
			unplaced = append(unplaced, t)
			indexes = append(indexes, i)
		default:
			failures[i] = CreationError{result.Err, t.Name}
		}
	}
	if len(unplaced) > 0 {
		for n, err := range d.CreateTopics(ctx, view, unplaced, at) {
			failures[indexes[n]] = err
		}
	}
	return failures
}

// CreationError is Kafka's failure to create a topic.
type CreationError struct {
	error
	Topic string
}

func (e CreationError) Unwrap() error { return e.error }
