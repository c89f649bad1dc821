package arrivals

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
)

const (
	// reachTimeout bounds the wait for a source that may be gone, and readTimeout all that is asked of it.
	reachTimeout = 3 * time.Second
	readTimeout  = 12 * time.Second
	// The sample of a partition is its newest sampleOffsets offsets.
	sampleOffsets = 200
	sampleBytes   = 1 << 20
)

// atSource is what the source shows now.
type atSource struct {
	seen
	// occupied are the groups that have members there.
	occupied map[string]bool
	// departing are those whose members there have probably left. They are not in occupied.
	departing []string
	// offsets counts, by topic, those past the failover point in partitions with newer writes.
	offsets map[string]int64
	// checked is set if every promoted partition was.
	checked, tidemark bool
}

func (s *Service) askSource(ctx context.Context, sc scope) (there atSource) {
	there.occupied, there.offsets = map[string]bool{}, map[string]int64{}
	client, err := s.d.Dial(sc.mirror.Bootstrap, sc.mirror.ClientConfig, sc.mirror.SourceClusterID)
	if err != nil {
		there.lacks("The source cannot be checked: %v.", err)
		return there
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	reach, reached := context.WithTimeout(ctx, reachTimeout)
	defer reached()
	md, err := client.Metadata(reach, append([]string{}, slices.Sorted(maps.Keys(sc.topics))...))
	if err != nil {
		there.lacks("The source cannot be reached, so clients that still use it are not shown: %v.", err)
		return there
	}
	there.tidemark = md.Tidemark
	groups, err := client.Groups(ctx)
	if err != nil {
		there.lacks("Not all of the source's groups can be listed: %v.", err)
	}
	for _, g := range groups {
		there.occupied[g.ID] = g.State != "" && !strings.EqualFold(g.State, "Empty") && !strings.EqualFold(g.State, "Dead")
	}
	if sc.mirror.Return.Active() {
		there.lacks("A return is writing to the source, so other writers are not checked.")
	} else {
		there.findWriters(ctx, client, sc, md)
	}
	return there
}

// findWriters samples the promoted partitions that have grown at the source.
func (there *atSource) findWriters(ctx context.Context, client source.Writer, sc scope, md *source.Metadata) {
	byLeader, ids := map[types.BrokerID][]types.TopicPartition{}, map[string]types.TopicID{}
	var failures []error
	for _, t := range md.Topics {
		if ids[t.Name] = t.ID; t.Code != source.CodeNone && t.Code != source.CodeUnknownTopicOrPartition {
			failures = append(failures, source.Rejection("topic "+t.Name, t.Code, nil))
		}
		for n, p := range t.Partitions {
			switch tp := (types.TopicPartition{Topic: t.Name, Partition: int32(n)}); {
			case sc.promotions[tp] == nil:
			case p.Leader == types.NoBroker:
				failures = append(failures, errors.New(tp.String()+" has no leader"))
			default:
				byLeader[p.Leader] = append(byLeader[p.Leader], tp)
			}
		}
	}
	for leader, partitions := range byLeader {
		bounds := client.Bounds(ctx, leader, partitions)
		for _, tp := range slices.SortedFunc(maps.Keys(bounds), host.ComparePartitions) {
			err := bounds[tp].Err
			if err == nil {
				err = there.sample(ctx, client, leader, source.FetchPartition{TopicPartition: tp, TopicID: ids[tp.Topic]}, bounds[tp], sc)
			}
			if err != nil {
				failures = append(failures, err)
			}
		}
	}
	if there.checked = len(failures) == 0; !there.checked {
		there.lacks("Topics or partitions of the source that could not be checked for writes: %d. The first: %v.", len(failures), failures[0])
	}
}

// sample looks for records with timestamps after the promotion. Older ones are the unmirrored tail.
func (there *atSource) sample(ctx context.Context, client source.Writer, leader types.BrokerID, ask source.FetchPartition, b *source.Bounds, sc scope) error {
	promotion, found := sc.promotions[ask.TopicPartition], false
	from := max(promotion.LogEnd, returnedUpTo(sc.mirror.Return, ask.TopicPartition))
	ask.CurrentEpoch, ask.LastEpoch, ask.MaxBytes = types.NoLeaderEpoch, types.NoLeaderEpoch, sampleBytes
	for ask.Offset = max(from, b.Start, b.High-sampleOffsets); ask.Offset < b.High; {
		read, err := source.ReadRange(ctx, client, leader, ask, b.High, nil)
		if err != nil {
			return err
		}
		for it := batch.Iterate(read.Batches); it.Next(); {
			if h := &it.Header; !h.IsControl() && h.MaxTimestamp > promotion.At && !sc.isReturn(h.ProducerID) {
				there.Writes = append(there.Writes, write{Producer: h.ProducerID, Topic: ask.Topic, After: h.MaxTimestamp})
				if !found {
					found, there.offsets[ask.Topic] = true, there.offsets[ask.Topic]+int64(b.High-from)
				}
			}
		}
		ask.Offset = read.Next
	}
	return nil
}

// returnedUpTo is the end of what an aborted return has copied to a partition, or 0.
func returnedUpTo(ret *meta.Return, tp types.TopicPartition) types.Offset {
	if t := ret.Topic(tp.Topic); t != nil && ret.Phase == meta.ReturnAborted && ret.Prepared && int(tp.Partition) < len(t.Partitions) {
		return t.Partitions[tp.Partition].Verified
	}
	return 0
}
