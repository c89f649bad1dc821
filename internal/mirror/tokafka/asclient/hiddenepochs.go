package asclient

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/mirror/tokafka/elections"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
)

// Unraisable says for each of some topics why Kafka's leader epochs cannot be raised.
type Unraisable map[string]error

// FindUnraisable returns the topics whose elections Kafka forbids. That is all of them if it has forbidden a whole request.
// Any other failure is returned as an error.
func FindUnraisable(goals []elections.Goal, o elections.Outcome, err error) (Unraisable, error) {
	found := Unraisable{}
	if err != nil && !running.IsForbidden(err) {
		return found, err
	}
	var other error
	for _, g := range goals {
		switch rejection := o.Rejected[g.TopicPartition]; {
		case err != nil:
			found[g.Topic] = err
		case running.IsForbidden(rejection):
			found[g.Topic] = rejection
		case rejection != nil:
			other = rejection
		}
	}
	if len(found) > 0 {
		return found, nil
	}
	return found, other
}

// GiveUpElections restores the order of some topics' replicas, and returns the change with which the operation continues without
// their elections.
func (d *Copier) GiveUpElections(ctx context.Context, topics Unraisable) (running.Change, error) {
	_, notes, err := d.restoreOrdersOf(ctx, func(topic string) bool { return topics[topic] != nil })
	if err != nil {
		return nil, err
	}
	names := slices.Sorted(maps.Keys(topics))
	message := fmt.Sprintf("Kafka's leader epochs could not be raised for %s, so running clients may need a restart: %v.",
		phrase.Names(names), topics[names[0]])
	return func(r *meta.Return) {
		for _, name := range names {
			r.Topic(name).RaisesEpochs = false
			forgetOrdersOf(r.Topic(name))
		}
		running.CancelHandover(r) // the handover must begin again, and hide the epochs
		findings.Record(r, findings.HiddenEpochs, slices.Insert(notes, 0, message)...)
	}, nil
}
