package adopter

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	coremirror "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
)

// Instances looks up the source's producers in what this node has read.
type Instances func(types.ProducerID) (transactionalID string, in *adoption.Instance)

// Instances waits for the follower's checkpoint. With final, it also waits for the last read of a source that was switched over.
func (s *Service) Instances(ctx context.Context, mirror string, final bool) (Instances, error) {
	f := s.d.Follower(mirror)
	if f == nil {
		return nil, fmt.Errorf("mirror %s is not running on this node yet", mirror)
	}
	if _, err := clock.Wait(ctx, clock.Forever, f.loaded); err != nil {
		return nil, err
	}
	g, pending := f.lastRead()
	for ; final && pending; g, pending = f.lastRead() {
		if !host.Sleep(ctx, lastReadPoll) || f.link.Ctx.Err() != nil {
			return nil, fmt.Errorf("mirror %s is reading the source's last transaction states", mirror)
		}
	}
	if g == nil {
		return func(types.ProducerID) (string, *adoption.Instance) { return "", nil }, nil
	}
	return g.reader.Producer, nil
}

// lastRead returns the present generation, and whether a switchover's last read is still to come.
func (f *Follower) lastRead() (g *generation, pending bool) {
	promotion := adoption.Promotion{Mirror: f.link.Record()}
	f.mu.Lock()
	defer f.mu.Unlock()
	g = f.generation
	if g == nil || g.startID != promotion.Mirror.StartID { // the loop is about to open the generation
		return nil, f.willRead() && promotion.Lossless()
	}
	return g, f.reading && promotion.Lossless()
}

// Ended records an abort of a kept transaction, or a commit that may lack records.
func (s *Service) Ended(id string, m *transaction.Metadata) {
	image := s.d.Node.Image()
	e := status.Event{At: s.d.Node.Now(), Partition: -1, From: types.NoOffset, To: types.NoOffset}
	lossless := map[string]bool{} // by generation
	for mirror := range image.Mirrors() {
		p := adoption.Promotion{Mirror: mirror.Record}
		lossless[p.Mirror.StartID] = p.Lossless()
		if p.Mirror.StartID == m.Origin.Generation {
			e.Mirror = p.Mirror.Name
		}
	}
	var topics []string
	for _, tp := range m.Partitions {
		topics = append(topics, tp.Topic)
	}
	topics = slices.Compact(topics)
	name := cmp.Or(e.Mirror, "MIRROR")
	who := fmt.Sprintf("the transaction of %q (producer %d) in %s", id, m.ProducerID, phrase.Names(topics))
	switch {
	case m.State == transaction.PrepareAbort:
		e.Kind = eventlog.KeptAborted
		e.Message = who + " was open at the failover and is now aborted; unless its application writes the records again, " +
			"replay them with " +
			fmt.Sprintf("`tidemark mirror transactions replay %s --producer %d`", name, m.ProducerID)
	case !slices.ContainsFunc(m.Partitions, func(tp types.TopicPartition) bool { return !lossless[promotedIn(image, tp)] }):
		return
	default:
		e.Kind, e.Records = eventlog.MayBePartial, Missing(image, topics)
		e.Message = fmt.Sprintf("%s was open at the failover and is now committed; it lacks any part that was not mirrored, or that `tidemark mirror transactions %s` lists as aborted; its topics lacked up to %d records at the last contact with the source, and later writes cannot be counted", who, name, e.Records)
	}
	s.d.Emit(e)
}

// promotedIn returns the mirror generation of a partition's last promotion, or "".
func promotedIn(image *meta.Image, tp types.TopicPartition) string {
	t, ok := image.TopicByName(tp.Topic)
	if !ok {
		return ""
	}
	rec, _ := image.Partition(t.ID, tp.Partition)
	if rec == nil || rec.LastPromotion() == nil {
		return ""
	}
	return rec.LastPromotion().StartID
}

// Missing counts the offsets that the source was seen to have beyond the promoted ends of some topics.
func Missing(image *meta.Image, topics []string) (offsets int64) {
	for _, name := range topics {
		t, ok := image.TopicByName(name)
		if !ok {
			continue
		}
		for p := range image.PartitionsOf(t.ID) {
			if made := p.Record.LastPromotion(); made != nil {
				from, to, _ := coremirror.Missing(*made)
				offsets += int64(max(to, made.EndBefore) - from)
			}
		}
	}
	return offsets
}
