package tasks

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/protocol/source"
)

// opOpenWrites lists the brokers of Kafka at which a node's writes can still take effect.
var opOpenWrites = peer.Operation[source.WriteFilter, []string]{Name: "open-writes", Timeout: peer.QueryTimeout}

// ServeOpenWrites has a node respond to CheckWritesEnded.
func ServeOpenWrites(env *host.Env, peers *peer.Router) {
	opOpenWrites.Handle(peers, func(_ context.Context, _ peer.Header, f source.WriteFilter) ([]string, error) {
		return env.KafkaWrites.Brokers(f), nil
	})
}

// CheckWritesEnded fails while a write of any node can still take effect.
func (d *Dispatcher) CheckWritesEnded(ctx context.Context, f source.WriteFilter) error {
	lists, err := opOpenWrites.Everywhere(ctx, d.peers, "", f)
	if err != nil {
		return err
	}
	return openAt(slices.Concat(lists...))
}

// CheckOwnWritesEnded is CheckWritesEnded for this node.
func (d *Dispatcher) CheckOwnWritesEnded(f source.WriteFilter) error {
	return openAt(d.env.KafkaWrites.Brokers(f))
}

func openAt(brokers []string) error {
	if len(brokers) == 0 {
		return nil
	}
	slices.Sort(brokers)
	return fmt.Errorf("an earlier request to Kafka has had no response, and can still take effect at %s",
		phrase.Names(slices.Compact(brokers)))
}
