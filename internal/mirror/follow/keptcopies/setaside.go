package keptcopies

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/setaside"
)

// topicsPerSave bounds the topics of one request to the nodes.
const topicsPerSave = 100

// setAside saves copies on all nodes, and then deletes each topic that can be restored from there. The topics exist
// in image, and must not have changed since.
func (j Job) setAside(ctx context.Context, image *meta.Image, keys []setaside.Key) (faults error) {
	listed := j.listed()
	j.allows = func(now *meta.Image, t *meta.Topic) bool {
		mirror, _ := now.Mirror(j.Name)
		return isUnchanged(image, now, t) && j.mayRemove(mirror.Record, t)
	}
	for some := range slices.Chunk(keys, topicsPerSave) {
		holders, unsaved := j.Copies.save(ctx, j.Name, image, some)
		for _, key := range some {
			t, _ := image.Topic(key.ID)
			name, err := t.Record.Name, error(nil)
			if isRestorable(image, t, holders) {
				err = j.drop(ctx, t.ID, listed[name])
			} else {
				err = errors.Join(errors.New("too few of its replicas could be saved"), unsaved)
			}
			if err == nil {
				j.announceSetAside(name, listed[name] != nil)
			} else if faults == nil {
				faults = fmt.Errorf("cannot set the copy of %s aside: %w", name, err)
			}
		}
	}
	return faults
}

func isUnchanged(then, now *meta.Image, t *meta.Topic) bool {
	for p := range now.PartitionsOf(t.ID) {
		if old, existed := then.PartitionEntry(t.ID, p.ID.Number); !existed || old.ModRevision != p.ModRevision {
			return false
		}
	}
	return true
}

// mayRemove is false while the source appears to have lost its state, or a return or a restore is changing the topic.
func (j Job) mayRemove(rec *meta.MirrorRecord, t *meta.Topic) bool {
	isRestored := rec.SourceRestore.Active() && rec.SourceRestore.Topic(t.Record.Name) != nil
	return j.Mirror.SourceLoss() == nil && !rec.Return.Active() && !isRestored
}

func (j Job) announceSetAside(topic string, recreated bool) {
	what := "deleted topic %s, whose copy was set aside"
	if recreated {
		what = "recreated topic %s, which is now mirrored again; the old copy was set aside"
	}
	message := fmt.Sprintf("the source has "+what+"; `tidemark mirror history %s` shows how to restore it",
		topic, source.ShellWord(j.Name))
	j.Mirror.Emit(status.Event{At: j.Node.Now(), Mirror: j.Name, Kind: eventlog.TopicSetAside, Topic: topic,
		Partition: -1, From: types.NoOffset, To: types.NoOffset, Message: message})
}

// keptSince returns when the last partition of a kept copy was found deleted. It is 0 if one has no date, and for any
// other topic.
func keptSince(image *meta.Image, mirror string, t *meta.Topic) (since types.Millis) {
	for n := range t.Record.Partitions {
		rec, _ := image.Partition(t.ID, n)
		if !sourceloss.IsKept(nil, t.Record.Name, rec) || rec.Mirror.Name != mirror || rec.Mirror.KeptSince == 0 {
			return 0
		}
		since = max(since, rec.Mirror.KeptSince)
	}
	return since
}

// LeaveOut sets the kept copies aside before a whole mirror is promoted, without asking the source. isListed reports
// whether the last listing had a topic. An attempt that an election or an ISR change has outdated is repeated until ctx
// ends, because there is no other chance before the promotion.
func (j Job) LeaveOut(ctx context.Context, isListed func(topic string) bool) error {
	j.Source = &source.Metadata{}
	for {
		image := j.Node.Image()
		keys := j.toLeaveOut(image, isListed)
		err := j.setAside(ctx, image, keys)
		now := j.Node.Image()
		hasChanged := func(key setaside.Key) bool {
			t, exists := now.Topic(key.ID)
			return exists && !isUnchanged(image, now, t)
		}
		if err == nil || ctx.Err() != nil || !slices.ContainsFunc(keys, hasChanged) {
			return err
		}
	}
}

// toLeaveOut returns the kept copies that may be set aside, or none if the mirror has nothing else.
func (j Job) toLeaveOut(image *meta.Image, isListed func(topic string) bool) []setaside.Key {
	mirror, exists := image.Mirror(j.Name)
	if !j.Copies.IsOn() || !exists || mirror.Record.Want == meta.WantStopped {
		return nil
	}
	var keys []setaside.Key
	hasOthers := false
	for t := range image.TopicsByName() {
		first, _ := image.Partition(t.ID, 0)
		if first == nil || first.Mirror == nil || first.Mirror.Name != j.Name {
			continue
		}
		if since := keptSince(image, j.Name, t); since > 0 && !isListed(t.Record.Name) && j.mayRemove(mirror.Record, t) {
			keys = append(keys, setaside.Key{ID: t.ID, DeletedAt: since})
		} else {
			hasOthers = true
		}
	}
	if !hasOthers {
		return nil
	}
	return keys
}

// Brokers asks single brokers of the source.
type Brokers interface {
	MetadataAt(ctx context.Context, broker types.BrokerID, topics []string) (*source.Metadata, error)
}

// confirmed returns the topics that most of the source's brokers show to be gone, and none still has. One broker alone
// may be cut off from its controller.
func (j Job) confirmed(
	ctx context.Context, brokers Brokers, image *meta.Image, keys []setaside.Key,
) ([]setaside.Key, error) {
	names := make([]string, len(keys))
	for i, key := range keys {
		t, _ := image.Topic(key.ID)
		names[i] = t.Record.Name
	}
	asked := j.Source.Brokers
	views, faults := make([]*source.Metadata, len(asked)), make([]error, len(asked))
	ctx, cancel := clock.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	_ = clock.Each(ctx, len(asked), len(asked), func(i int) { // a broker that was not asked has no view
		views[i], faults[i] = brokers.MetadataAt(ctx, asked[i].ID, names)
	})
	views = slices.DeleteFunc(views, func(md *source.Metadata) bool { return md == nil })
	if len(views) <= len(asked)/2 {
		return nil, fmt.Errorf("too few of the source's brokers confirm a deletion: %w", errors.Join(faults...))
	}
	for _, view := range views {
		listed := Job{Source: view}.listed()
		keys = slices.DeleteFunc(keys, func(key setaside.Key) bool {
			t, _ := image.Topic(key.ID)
			at := listed[t.Record.Name]
			if at != nil && at.Code == source.CodeTopicAuthorizationFailed { // its ACLs were deleted with it
				at = nil
			}
			return !j.isOrphan(image, t, at)
		})
	}
	return keys, nil
}
