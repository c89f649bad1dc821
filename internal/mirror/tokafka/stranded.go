package tokafka

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

var opStranded = peer.Operation[peer.None, []string]{
	Name: "return-stranded", Timeout: peer.StatusTimeout, Field: peer.FieldReturn,
}

const (
	// activeMs is how long after its last request a connected client counts as running.
	activeMs = types.Millis(60_000)
	// readersStrandedMs is how long after a handover a consumer counts as left behind. Later ones may read the standby on purpose.
	readersStrandedMs = types.Millis(60 * 60_000)
	// strandedMax bounds the clients that each node names.
	strandedMax = 100
)

// stranded names the connected clients that should have left with a return. If this cluster
// sends clients on, one that has made no request since then has had no occasion to leave.
func stranded(connected []clients.Client, ret *meta.Return, sendsOn bool, now types.Millis) (names []string) {
	since := max(now-activeMs, 1)
	if sendsOn {
		since = max(since, ret.OpenedAt)
	}
	readersMoved := ret.HandoverAt > 0 && now-ret.OpenedAt < readersStrandedMs
	for _, c := range connected {
		active := c.ProducedAt >= since || readersMoved && c.FetchedAt >= since
		if active && c.MayUse(func(topic string) bool { return ret.Topic(topic) != nil }) && len(names) < strandedMax {
			names = append(names, c.ClientID+" at "+c.Host)
		}
	}
	return names
}

func (svc *Service) serveStranded(_ context.Context, r peer.Header, _ peer.None) ([]string, error) {
	rec, err := svc.mirror(r.Mirror)
	if err != nil {
		return nil, err
	}
	if rec.Return == nil {
		return nil, peer.ErrNoResult
	}
	return stranded(svc.env.Clients.Connected(), rec.Return, svc.env.Config.Route.SendsClientsOn(), svc.env.Node.Now()), nil
}

// addStranded reports the clients that have not followed a finished return to Kafka.
func (svc *Service) addStranded(ctx context.Context, st *status.ReturnStatus) error {
	rec, err := svc.mirror(st.Mirror)
	if err != nil || rec.Return == nil || rec.Want == meta.WantStopped ||
		localstate.AnyWritable(svc.env.Node.Image(), rec.Return) {
		// it has failed over again
		return err
	}
	st.MovedClients = rec.Return.HandoverAt > 0
	if r := rec.Route; st.MovedClients && r != nil && r.State == meta.RouteFailed && r.Target == meta.RouteSource {
		st.RouteError = r.Error
	}
	byNode, err := opStranded.Everywhere(ctx, svc.peers, st.Mirror, peer.None{})
	if err != nil {
		st.Message = append(st.Message, fmt.Sprintf("Not every node has reported whether clients are still connected: %s.", phrase.Brief(err.Error())))
	}
	st.Stranded = append(st.Stranded, slices.Concat(byNode...)...)
	slices.Sort(st.Stranded)
	st.Stranded = slices.Compact(st.Stranded)
	return nil
}
