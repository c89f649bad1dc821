package inspect

import (
	"context"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

const (
	// witnessTimeout bounds the wait for a broker that is down but still listed.
	witnessTimeout = 2 * time.Second
	// spreadPause lets all brokers learn that one has joined or left.
	spreadPause = time.Second
)

// Witnesses asks the broker that the mirror uses, and single others.
type Witnesses interface {
	Metadata(ctx context.Context, topics []string) (*source.Metadata, error)
	MetadataAt(ctx context.Context, broker types.BrokerID, topics []string) (*source.Metadata, error)
}

// CutOff returns the brokers that the mirror's metadata lists although most others do not. A broker that has lost its
// controller goes on responding with the topics and leaders that it last knew, and still lists itself.
func CutOff(ctx context.Context, client Witnesses) ([]source.Broker, error) {
	first, err := disowned(ctx, client)
	if err != nil || len(first) == 0 {
		return nil, err
	}
	if err := clock.Sleep(ctx, spreadPause); err != nil {
		return nil, err
	}
	second, err := disowned(ctx, client)
	return slices.DeleteFunc(second, func(b source.Broker) bool { return !slices.Contains(first, b) }), err
}

func disowned(ctx context.Context, client Witnesses) (brokers []source.Broker, err error) {
	md, err := client.Metadata(ctx, []string{})
	if err != nil || len(md.Brokers) < 2 {
		return nil, err
	}
	ctx, cancel := clock.WithTimeout(ctx, witnessTimeout)
	defer cancel()
	views := make([][]types.BrokerID, len(md.Brokers))
	_ = clock.Each(ctx, len(views), len(views), func(i int) { // a broker that does not respond has no view
		if view, err := client.MetadataAt(ctx, md.Brokers[i].ID, []string{}); err == nil {
			views[i] = view.BrokerIDs()
		}
	})
	for i, b := range md.Brokers {
		listing, omitting := 0, 0
		for witness, view := range views {
			switch {
			case witness == i || view == nil:
			case slices.Contains(view, b.ID):
				listing++
			default:
				omitting++
			}
		}
		if omitting > listing {
			brokers = append(brokers, b)
		}
	}
	return brokers, nil
}

// CutOffNotes fails the check, because the mirror seems caught up with a former leader, and sees no new topics.
func CutOffNotes(brokers []source.Broker) []verdict.Note {
	if len(brokers) == 0 {
		return nil
	}
	var addresses []string
	for _, b := range brokers {
		addresses = append(addresses, b.Address())
	}
	return []verdict.Note{{Area: verdict.Data, Level: verdict.Fail, Kind: verdict.Unproven,
		Detail: "new topics and records may be missing, because the mirror got outdated metadata: it listed " +
			phrase.Names(addresses) + ", which the source's other brokers do not",
		Fix: "check again, because the mirror now asks another broker; reconnect that one to its controller, or stop it"}}
}
