// Package tailsaver copies Kafka's tails to the vault as soon as the watch of the old source has seen them, so that Kafka's
// retention cannot delete them before a return. It only reads from Kafka.
package tailsaver

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// Save has the replicas of some partitions save their tails. It returns the results of those that are saved, even with an error.
type Save func(ctx context.Context, mirror *meta.MirrorRecord, partitions map[meta.PartitionID]bool) ([]tasks.Result, error)

const (
	// restFactor makes a partition's pause after a save grow with its duration, because a tail that keeps growing is copied again.
	restFactor = 9
	// growthPause is the least time between two saves of one partition, which each write to the metadata.
	growthPause = 15 * time.Second
	// retryPauseMax bounds the pause after a failure.
	retryPauseMax = time.Minute
)

// Saver saves the tails of one mirror's partitions that this node leads.
type Saver struct {
	link *host.Link
	save Save

	mu       sync.Mutex // guards the following
	isSaving bool
	saved    map[meta.PartitionID]progress
	// failure is the last error that was logged.
	failure string
}

// progress is a partition's last save by this process. The metadata has it only from feature level 14 on.
type progress struct {
	meta.SavedTail
	// restsUntil is the earliest time of the next attempt.
	restsUntil time.Time
	// servedReplicas are the in-sync replicas that had no copy before the last save without a failure. They are not asked again,
	// because Kafka may have deleted the records.
	servedReplicas []types.BrokerID
}

// New returns an idle saver.
func New(link *host.Link, save Save) *Saver {
	return &Saver{link: link, save: save, saved: map[meta.PartitionID]progress{}}
}

// Notice takes Kafka's end offsets of promoted partitions, after each check. It does not block. What cannot be saved now is
// saved after a later call.
func (s *Saver) Notice(ends map[meta.PartitionID]types.Offset) {
	mirror, image, now := s.link.Record(), s.link.Node.Image(), clock.Now(s.link.Ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.link.VaultWriter == nil || s.isSaving || mirror.Return.Active() {
		return
	}
	due, lacking := map[meta.PartitionID]bool{}, replicasWithoutCopy(image, mirror.Name)
	for id, end := range ends {
		rec, _ := image.Partition(id.Topic, id.Number)
		last := s.saved[id]
		if stored := rec.TailSoFar(); last.FailedOverAt != stored.FailedOverAt {
			last = progress{SavedTail: stored}
		}
		if len(lacking[id]) == 0 {
			last.servedReplicas = nil
		}
		s.saved[id] = last
		if (end != last.To || !slices.Equal(lacking[id], last.servedReplicas)) && !now.Before(last.restsUntil) {
			due[id] = true
		}
	}
	if len(due) > 0 {
		s.isSaving = true
		s.link.Spawn(func() { s.run(mirror, image, due) })
	}
}

// replicasWithoutCopy returns, by partition, the in-sync replicas that hold none of the waiting entries that reach furthest
// into its tail. They were down or full during the save, have lost their disks, or are new.
func replicasWithoutCopy(image *meta.Image, mirror string) map[meta.PartitionID][]types.BrokerID {
	ends, holders := map[meta.PartitionID]types.Offset{}, map[meta.PartitionID][]types.BrokerID{}
	for e := range image.Ledger() {
		r := e.Record
		topic, exists := image.TopicByName(r.Topic)
		if !exists || r.Mirror != mirror || r.Kind != meta.LedgerSaved || r.State != meta.LedgerOwed || r.Overwritten {
			continue
		}
		id := meta.PartitionID{Topic: topic.ID, Number: r.Partition}
		rec, _ := image.Partition(id.Topic, id.Number)
		if r.SavedAt < rec.TailSoFar().FailedOverAt || r.To < ends[id] {
			continue
		}
		if r.To > ends[id] {
			ends[id], holders[id] = r.To, nil
		}
		holders[id] = append(holders[id], r.Holders...)
	}
	lacking := map[meta.PartitionID][]types.BrokerID{}
	for id := range ends {
		rec, _ := image.Partition(id.Topic, id.Number)
		if rec == nil {
			continue
		}
		for _, replica := range rec.Replicas {
			if rec.InISR(replica) && !slices.Contains(holders[id], replica) {
				lacking[id] = append(lacking[id], replica)
			}
		}
	}
	return lacking
}

// run takes the image in which the partitions were found to be due.
func (s *Saver) run(mirror *meta.MirrorRecord, image *meta.Image, due map[meta.PartitionID]bool) {
	ctx := s.link.Ctx
	began := clock.Now(ctx)
	results, err := s.save(ctx, mirror, due)
	saved, isProvisional := map[meta.PartitionID]meta.SavedTail{}, map[meta.PartitionID]bool{}
	for _, r := range results {
		topic, exists := image.TopicByName(r.Topic)
		if !exists {
			continue
		}
		id := meta.PartitionID{Topic: topic.ID, Number: r.Partition}
		rec, _ := image.Partition(topic.ID, r.Partition)
		isProvisional[id] = r.IsProvisional
		if !r.IsProvisional {
			saved[id] = meta.SavedTail{FailedOverAt: rec.TailSoFar().FailedOverAt, To: r.Survey.KafkaEnd, Expired: r.Survey.Expired}
		}
	}
	unrecorded := s.record(ctx, saved)
	err = errors.Join(err, unrecorded)

	now := clock.Now(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isSaving = false
	rest, lacking := restFactor*now.Sub(began), replicasWithoutCopy(image, mirror.Name)
	for id := range due {
		next := s.saved[id]
		next.restsUntil = now.Add(max(rest, growthPause))
		if tail, isSaved := saved[id]; isSaved && unrecorded == nil {
			next.SavedTail = tail
		} else if !isProvisional[id] {
			next.restsUntil = now.Add(min(rest, retryPauseMax))
		}
		if err == nil {
			next.servedReplicas = lacking[id]
		}
		s.saved[id] = next
	}
	switch {
	case err == nil:
		s.failure = ""
	case ctx.Err() == nil && err.Error() != s.failure:
		s.failure = err.Error()
		s.link.Logger.Warn("cannot save Kafka's unmirrored records yet", "mirror", mirror.Name, "err", err)
	}
}

func (s *Saver) record(ctx context.Context, saved map[meta.PartitionID]meta.SavedTail) (err error) {
	node := s.link.Node
	var plans []meta.Plan
	for id, tail := range saved {
		plans = append(plans, control.RecordSavedTail(node.Image(), id, tail, node.Me())...)
	}
	for _, plan := range control.Split(plans, node.Limits()) {
		_, failed := node.Commit(ctx, plan)
		err = errors.Join(err, failed)
	}
	return err
}
