package switchover

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
)

// markerBytes holds the markers of peer.OpenMax transactions.
const markerBytes = 128 << 10

// growth is what a partition of the source has accepted since it was drained.
type growth struct {
	switched
	from, to types.Offset
}

// lateWrites reports what the source has accepted since it was drained. Kafka's abort markers for the transactions
// that the switchover has left open are no loss.
func (s *sides) lateWrites(ctx context.Context, ends map[types.TopicPartition]types.Offset) []note.Note {
	ctx, cancel := clock.WithTimeout(ctx, peer.QueryTimeout)
	defer cancel()
	client, err := s.link.Source()
	if err != nil {
		return note.Warning.Of(status.FindingLateWrites).For(checkFailed(err))
	}
	byLeader := map[types.BrokerID][]switched{}
	for _, p := range s.list {
		byLeader[p.leader] = append(byLeader[p.leader], p)
	}
	var losses, failures []string
	for _, broker := range slices.Sorted(maps.Keys(byLeader)) {
		grown, err := findGrowth(ctx, client, byLeader[broker], ends)
		if err != nil {
			failures = append(failures, checkFailed(err))
		}
		for _, g := range withoutAborts(ctx, client, broker, grown) {
			message := fmt.Sprintf("SOURCE_MOVED: %s accepted offsets %d to %d at the source after it was drained: "+
				"a producer was not stopped.", g.tp, g.from, g.to-1)
			losses = append(losses, message)
			s.svc.env.Emit(status.Event{At: s.svc.env.Node.Now(), Mirror: s.name, Kind: "SOURCE_MOVED", Topic: g.tp.Topic,
				Partition: g.tp.Partition, From: g.from, To: g.to, Records: int64(g.to - g.from), Message: message})
		}
	}
	slices.Sort(losses)
	if len(losses) == 0 {
		return note.Warning.Of(status.FindingLateWrites).For(failures...)
	}
	return note.Loss.Of(status.FindingLateWrites).For(append(losses, failures...)...)
}

func checkFailed(err error) string {
	return fmt.Sprintf("The final check of the source failed: %v.", err)
}

// findGrowth takes partitions that have the same leader. Its error names those that it could not check.
func findGrowth(
	ctx context.Context, client host.Source, led []switched, ends map[types.TopicPartition]types.Offset,
) (grown []growth, err error) {
	queries := make([]source.OffsetQuery, len(led))
	for i, p := range led {
		queries[i] = source.OffsetQuery{TopicPartition: p.tp, CurrentEpoch: types.NoLeaderEpoch, Timestamp: source.Latest}
	}
	latest, err := client.ListOffsets(ctx, led[0].leader, queries)
	var unchecked []string
	for _, p := range led {
		now, found := latest[p.tp]
		switch {
		case !found || now.Code != source.CodeNone:
			unchecked = append(unchecked, p.tp.String())
		case now.Offset > ends[p.tp]:
			grown = append(grown, growth{switched: p, from: ends[p.tp], to: now.Offset})
		}
	}
	if err == nil && len(unchecked) > 0 {
		err = fmt.Errorf("broker %d has not reported the log end of %s", led[0].leader, phrase.Names(unchecked))
	}
	return grown, err
}

// withoutAborts drops the partitions that one fetch shows to have gained only abort markers.
func withoutAborts(ctx context.Context, client host.Source, leader types.BrokerID, grown []growth) []growth {
	if len(grown) == 0 {
		return nil
	}
	session := client.NewSession(leader, source.SessionOptions{})
	for _, g := range grown {
		session.Set(source.FetchPartition{TopicPartition: g.tp, Offset: g.from,
			CurrentEpoch: types.NoLeaderEpoch, LastEpoch: types.NoLeaderEpoch, MaxBytes: markerBytes})
	}
	response, err := session.Fetch(ctx, source.FetchLimits{MaxBytes: 16 << 20})
	if err != nil {
		return grown
	}
	defer response.Release()
	abortsEnd := map[types.TopicPartition]types.Offset{}
	for _, p := range response.Partitions {
		for it := batch.Iterate(p.Records); it.Next() && isAbortMarker(&it.Header, it.Raw); {
			abortsEnd[p.TopicPartition] = it.Header.NextOffset()
		}
	}
	return slices.DeleteFunc(grown, func(g growth) bool { return abortsEnd[g.tp] >= g.to })
}

func isAbortMarker(h *batch.Header, raw []byte) bool {
	if !h.IsControl() {
		return false
	}
	marker, err := batch.ParseMarker(raw)
	return err == nil && marker.Kind == batch.Abort
}
