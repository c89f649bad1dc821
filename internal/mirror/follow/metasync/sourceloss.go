package metasync

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// wipeWindow is for how long all removals are held after the source's only topic has disappeared.
// That may be a deletion or a loss, so the topic itself counts as a kept copy.
const wipeWindow = 2 * time.Minute

// topicWatch compares the listings of the source's topics.
type topicWatch struct {
	mu sync.Mutex
	// guards the following
	listed   sourceloss.Topics
	wipedAt  time.Time
	turnover sourceloss.Turnover
	changes  topicChanges
}

// replace stores a listing. If no topic of the previous one is left, it returns that one.
func (w *topicWatch) replace(listed sourceloss.Topics, now time.Time) (vanished sourceloss.Topics) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if sourceloss.Vanished(w.listed, listed) > 0 {
		vanished, w.wipedAt = w.listed, now
	}
	w.listed = listed
	return vanished
}

func (w *topicWatch) wiped(now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return now.Sub(w.wipedAt) < wipeWindow
}

// mirroredTopics returns the mirror's topics that have not been failed over, and those of them
// that the source is known to have deleted or recreated.
func (syncer *Syncer) mirroredTopics(image *meta.Image) (all sourceloss.Topics, orphans map[string]bool) {
	all, orphans = sourceloss.Topics{}, map[string]bool{}
	for t := range image.TopicsByName() {
		if rec, _ := image.Partition(t.ID, 0); rec != nil && rec.IsMirror() && rec.Mirror.Name == syncer.link.Name {
			if all[t.Record.Name] = rec.Mirror.SourceTopicID; sourceloss.IsOrphan(rec) {
				orphans[t.Record.Name] = true
			}
		}
	}
	return all, orphans
}

// lastListing reconstructs the source's topics from before a restart.
func (syncer *Syncer) lastListing(image *meta.Image) sourceloss.Topics {
	topics, orphans := syncer.mirroredTopics(image)
	maps.DeleteFunc(topics, func(name string, _ types.TopicID) bool { return orphans[name] })
	return topics
}

// ListTopics returns the source's metadata, and notes whether the source has lost its state.
func (syncer *Syncer) ListTopics(ctx context.Context) (*source.Metadata, error) {
	askedAt := syncer.link.Node.Now()
	md, err := syncer.refresh(ctx)
	if err != nil {
		return nil, err
	}
	link, listed := syncer.link, topicIDs(md)
	vanished := syncer.topics.replace(listed, clock.Now(link.Ctx))
	syncer.listedAt.Store(int64(askedAt))
	turnedOver := syncer.watchChanges(md, listed, askedAt)
	switch loss := link.SourceLoss(); {
	case loss == nil && len(vanished) > 1:
		syncer.beginLoss(vanished, listed)
	case loss == nil && len(turnedOver) > 0:
		syncer.beginLoss(withNames(listed, turnedOver), listed)
	case loss != nil && askedAt > loss.At && len(syncer.lostTopics(loss, listed))+len(syncer.failedOverTopics(loss)) == 0:
		syncer.warnUnsaved(syncer.endLoss(ctx))
	}
	if loss := link.UnsavedLoss.Load(); loss != nil {
		err := link.Update(ctx, link.Name, func(rec *meta.MirrorRecord) error {
			if rec.SourceLoss == nil {
				rec.SourceLoss = loss
			}
			return nil
		})
		if err == nil {
			link.UnsavedLoss.Store(nil)
		}
		syncer.warnUnsaved(err)
	}
	return md, nil
}

// watchChanges returns the topics that the source has removed one after another, if that now amounts to a loss.
func (syncer *Syncer) watchChanges(md *source.Metadata, listed sourceloss.Topics, askedAt types.Millis) []string {
	link, w := syncer.link, &syncer.topics
	image, filter := link.Node.Image(), link.Filter()
	mirror, exists := image.Mirror(link.Name)
	isLost := link.SourceLoss() != nil
	w.mu.Lock()
	defer w.mu.Unlock()
	isOvertaken := askedAt < w.changes.listedAt
	w.changes.see(md, askedAt, link.Settings().RPOMs)
	if !exists || isOvertaken {
		return nil
	}
	uncounted := map[string]bool{}
	for _, t := range md.Topics {
		if t.Internal {
			uncounted[t.Name] = true
		}
	}
	if restore := mirror.Record.SourceRestore; restore.Active() { // it replaces its topics
		for _, t := range restore.Topics {
			uncounted[t.Name] = true
		}
	}
	lost := w.turnover.Observe(askedAt, listed, func(name string) bool { return !uncounted[name] && filter.Topic(name) })
	if isLost {
		w.turnover.Forget()
		return nil
	}
	return lost
}

// withNames adds topics with any id to a listing.
func withNames(listed sourceloss.Topics, names []string) sourceloss.Topics {
	all := maps.Clone(listed)
	for _, name := range names {
		all[name] = types.TopicID{}
	}
	return all
}

func topicIDs(md *source.Metadata) sourceloss.Topics {
	ids := make(sourceloss.Topics, len(md.Topics))
	for _, t := range md.Topics {
		if t.Code != source.CodeUnknownTopicOrPartition {
			ids[t.Name] = t.ID
		}
	}
	return ids
}

// beginLoss notes a loss of the source's state, if it took any mirrored topic.
func (syncer *Syncer) beginLoss(vanished, listed sourceloss.Topics) {
	link := syncer.link
	loss := &meta.SourceLoss{At: link.Node.Now()}
	mirrored, _ := syncer.mirroredTopics(link.Node.Image())
	for _, name := range slices.Sorted(maps.Keys(mirrored)) {
		if !vanished.Has(name, mirrored[name]) {
			loss.DeletedBefore = append(loss.DeletedBefore, name)
		}
	}
	if lost := syncer.lostTopics(loss, listed); len(lost) > 0 && link.UnsavedLoss.CompareAndSwap(nil, loss) {
		syncer.emit(eventlog.SourceStateLost, "", fmt.Sprintf(
			"most or all topics have disappeared from the source (%s); nothing is removed here", phrase.Names(lost)))
	}
}

// lostTopics lists the mirrored topics that a loss took and that are not back.
func (syncer *Syncer) lostTopics(loss *meta.SourceLoss, listed sourceloss.Topics) (lost []string) {
	mirrored, orphans := syncer.mirroredTopics(syncer.link.Node.Image())
	for _, name := range slices.Sorted(maps.Keys(mirrored)) {
		if sourceloss.Includes(loss, name) && (orphans[name] || !listed.Has(name, mirrored[name])) {
			lost = append(lost, name)
		}
	}
	return lost
}

// failedOverTopics lists the topics that a loss, which may be nil, took and that have since become writable here. They are no
// longer mirrored, but they are not back at the source, and their applications need the ACLs and users that are held.
func (syncer *Syncer) failedOverTopics(loss *meta.SourceLoss) (names []string) {
	if loss == nil {
		return nil
	}
	image := syncer.link.Node.Image()
	for t := range image.TopicsByName() {
		rec, _ := image.Partition(t.ID, 0)
		p := rec.LastPromotion()
		if p != nil && rec.Writable && p.Mirror == syncer.link.Name && p.At >= loss.At && sourceloss.Includes(loss, t.Record.Name) {
			names = append(names, t.Record.Name)
		}
	}
	return names
}

// endLoss forgets a loss, so that the topics that are still missing become kept copies.
func (syncer *Syncer) endLoss(ctx context.Context) error {
	link := syncer.link
	link.UnsavedLoss.Store(nil)
	syncer.topics.mu.Lock()
	syncer.topics.wipedAt = time.Time{}
	syncer.topics.mu.Unlock()
	if link.SourceLoss() == nil {
		return nil
	}
	return link.Update(ctx, link.Name, func(rec *meta.MirrorRecord) error {
		rec.SourceLoss = nil
		rec.HoldEndedAt = link.Node.Now()
		return nil
	})
}

// IsWiped asks the source whether it has lost its topics. Call it after reading what the
// source no longer has, so that a loss in between cannot be missed.
func (syncer *Syncer) IsWiped(ctx context.Context) (bool, error) {
	if _, err := syncer.ListTopics(ctx); err != nil {
		return false, err
	}
	return syncer.link.SourceLoss() != nil || syncer.topics.wiped(clock.Now(syncer.link.Ctx)), nil
}

func (syncer *Syncer) emit(kind, topic, message string) {
	link := syncer.link
	link.Emit(status.Event{At: link.Node.Now(), Mirror: link.Name, Kind: kind, Topic: topic, Partition: -1, From: types.NoOffset, To: types.NoOffset, Message: message})
}

// warnUnsaved logs a failure to update the mirror's record. The next round tries again.
func (syncer *Syncer) warnUnsaved(err error) {
	if err != nil && syncer.link.Ctx.Err() == nil {
		syncer.link.Logger.Warn("cannot record the state of the source; retrying", "mirror", syncer.link.Name, "err", err)
	}
}
