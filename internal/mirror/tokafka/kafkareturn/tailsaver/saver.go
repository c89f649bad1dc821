// Package tailsaver copies Kafka's tails to the vault as soon as the watch of the old source has seen them, so that Kafka's
// retention cannot delete them before a return. It only reads from Kafka.
package tailsaver

import (
	"context"
	"errors"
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
	due := map[meta.PartitionID]bool{}
	for id, end := range ends {
		rec, _ := image.Partition(id.Topic, id.Number)
		last := s.saved[id]
		if stored := rec.TailSoFar(); last.FailedOverAt != stored.FailedOverAt {
			last = progress{SavedTail: stored}
			s.saved[id] = last
		}
		if end != last.To && !now.Before(last.restsUntil) {
			due[id] = true
		}
	}
	if len(due) > 0 {
		s.isSaving = true
		s.link.Spawn(func() { s.run(mirror, image, due) })
	}
}

// run takes the image in which the partitions were found to be due.
func (s *Saver) run(mirror *meta.MirrorRecord, image *meta.Image, due map[meta.PartitionID]bool) {
	ctx := s.link.Ctx
	began := clock.Now(ctx)
	results, err := s.save(ctx, mirror, due)
	saved := map[meta.PartitionID]meta.SavedTail{}
	for _, r := range results {
		topic, exists := image.TopicByName(r.Topic)
		if !exists {
			continue
		}
		rec, _ := image.Partition(topic.ID, r.Partition)
		saved[meta.PartitionID{Topic: topic.ID, Number: r.Partition}] = meta.SavedTail{
			FailedOverAt: rec.TailSoFar().FailedOverAt, To: r.Survey.KafkaEnd, Expired: r.Survey.Expired,
		}
	}
	unrecorded := s.record(ctx, saved)
	err = errors.Join(err, unrecorded)

	now := clock.Now(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isSaving = false
	rest := restFactor * now.Sub(began)
	for id := range due {
		if tail, isSaved := saved[id]; isSaved && unrecorded == nil {
			s.saved[id] = progress{tail, now.Add(max(rest, growthPause))}
		} else {
			s.saved[id] = progress{s.saved[id].SavedTail, now.Add(min(rest, retryPauseMax))}
		}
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
