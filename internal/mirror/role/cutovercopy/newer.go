package cutovercopy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// The mirror's topic may have records that Kafka accepted after the cutover. They go to the vault as those do that a
// consistent failover truncates, so the ledger lists them until a return has found them in Kafka's tail.

var opSaveNewer = peer.Operation[request, savedNewer]{Name: "cutover-copy-save-newer", Timeout: time.Hour}

// deletionTime is how long fetches stay suspended after the save, so that the logs do not grow until their deletion.
const deletionTime = 5 * time.Second

type savedNewer struct {
	// Led has the partitions that the node leads, and has saved.
	Led   []newerPart `json:"led,omitempty"`
	Fault string      `json:"fault,omitempty"`
}

type newerPart struct {
	types.TopicPartition
	Offsets int64 `json:"offsets,omitempty"`
}

// saveNewer has every in-sync replica save its newer records, and fails unless each leader has.
func (r *replacement) saveNewer(ctx context.Context, copies []*meta.CutoverCopy) error {
	nodes, faults := opSaveNewer.Everywhere(ctx, r.Peers, r.mirror.Link.Name, requestFor(r.Env, copies))
	saved := map[types.TopicPartition]int64{}
	for _, n := range nodes {
		for _, part := range n.Led {
			saved[part.TopicPartition] = part.Offsets
		}
		if n.Fault != "" {
			faults = errors.Join(faults, errors.New(n.Fault))
		}
	}
	image := r.Env.Node.Image()
	for _, c := range copies {
		var sum int64
		for _, p := range mirroredPartitions(image, c) {
			tp := types.TopicPartition{Topic: c.Plan.Name, Partition: p.ID.Number}
			offsets, isSaved := saved[tp]
			if !isSaved {
				return errors.Join(fmt.Errorf("no leader has saved the newer records of %s in the vault", tp), faults)
			}
			sum += offsets
		}
		if sum > 0 {
			r.newer[c.Plan.Name] = sum
		}
	}
	return nil
}

// mirroredPartitions returns those that can have records which a copy lacks.
func mirroredPartitions(image *meta.Image, c *meta.CutoverCopy) []*meta.Partition {
	return slices.DeleteFunc(partitionsOf(image, c), func(p *meta.Partition) bool {
		return !p.Record.IsMirror() || p.Record.Mirror.WasWritable
	})
}

func (s *Service) saveNewerHere(ctx context.Context, h peer.Header, r request) (out savedNewer, err error) {
	if m := s.Mirror(h.Mirror); m != nil {
		m.SuspendFetches(longTimeout)
		defer m.SuspendFetches(deletionTime)
	}
	image, copies, err := s.resolve(ctx, h.Mirror, r)
	me := s.Env.Node.NodeID()
	for _, c := range copies {
		for _, p := range mirroredPartitions(image, c) {
			if !p.Record.InISR(me) || ctx.Err() != nil {
				continue
			}
			tp := types.TopicPartition{Topic: c.Plan.Name, Partition: p.ID.Number}
			offsets, err := s.saveNewerOf(h.Mirror, c, p.ID)
			if err != nil {
				out.Fault = fmt.Sprintf("broker %d: %s: %v", me, tp, err)
			} else if p.Record.Leader == me {
				out.Led = append(out.Led, newerPart{tp, offsets})
			}
		}
	}
	return out, err
}

func (s *Service) saveNewerOf(mirror string, c *meta.CutoverCopy, id meta.PartitionID) (offsets int64, err error) {
	part, isHeld := s.Env.Node.Partition(id.Topic, id.Number)
	if !isHeld {
		return 0, log.ErrClosed
	}
	l := part.Log()
	if l == nil {
		return 0, log.ErrClosed
	}
	view := l.View()
	from := firstNewer(c, int(id.Number), view)
	if from >= view.LogEnd {
		return 0, nil
	}
	_, err = s.Env.VaultWriter.Import(log.Removal{
		TopicPartition: part.Name(), TopicID: c.Plan.KafkaID, Cause: log.CauseConsistent,
		Note: "failover of mirror " + mirror + " to its cutover", From: from, To: view.LogEnd,
		HighWatermark: view.HighWatermark, LeaderHighWatermark: types.NoOffset, At: s.Env.Node.Now(),
	}, func(w io.Writer) error { return export(w, l, from, view.LogEnd) })
	return int64(view.LogEnd - from), err
}

func export(w io.Writer, l *log.Log, from, to types.Offset) error {
	for from < to {
		raw, err := logread.ReadIntact(l, nil, from, to, logread.ScanBytes)
		if err != nil || len(raw) == 0 {
			return err
		}
		if _, err := w.Write(raw); err != nil {
			return err
		}
		for it := batch.Iterate(raw); it.Next(); {
			from = it.Header.NextOffset()
		}
	}
	return nil
}

// firstNewer returns the offset from which a log has other records than the copy. That is below the cutover's end if
// Kafka has lost returned records, and given their offsets to others in a later leader epoch.
func firstNewer(c *meta.CutoverCopy, partition int, view log.View) types.Offset {
	if partition >= len(c.Plan.Partitions) {
		return view.LogStart
	}
	first, next := c.Plan.KafkaEnd(partition), c.Plan.Partitions[partition].NextEpoch
	for _, e := range view.History.Entries() {
		if next > 0 && e.Epoch >= next {
			first = min(first, e.Start)
		}
	}
	return max(first, view.LogStart)
}
