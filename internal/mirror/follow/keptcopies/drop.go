// Package keptcopies sets aside and deletes the standby's copies of topics that the source no longer has.
package keptcopies

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/setaside"
)

// Node is the broker that drops the copies.
type Node interface {
	Image() *meta.Image
	Me() control.Me
	Now() types.Millis
}

// Mirror is what a drop needs from its mirror.
type Mirror interface {
	SourceLoss() *meta.SourceLoss
	CommitAll(ctx context.Context, plans func(*meta.Image) ([]meta.Plan, error)) error
	Emit(status.Event)
}

// Job drops copies of one mirror.
type Job struct {
	Name   string
	Node   Node
	Mirror Mirror
	// Copies is nil if nothing can be set aside.
	Copies *Service
	// Source lists all topics, and was read for this job.
	Source *source.Metadata
	// allows, if not nil, is a further condition for each deletion.
	allows func(*meta.Image, *meta.Topic) bool
}

// comparedPartitions bounds the partition records that one deletion is conditional on.
const comparedPartitions = 50

// Run deletes the kept copies, or the requested topics. A topic that the source has recreated,
// or lost with the rest of its state, is deleted only if the request names it.
func (j Job) Run(ctx context.Context, req status.RemovalRequest) (status.Removal, error) {
	image, listed := j.Node.Image(), j.listed()
	var items []status.RemovedItem
	var ids []types.TopicID
	var skipped []string
	for t := range image.TopicsByName() {
		name, at := t.Record.Name, listed[t.Record.Name]
		if len(req.Topics) > 0 && !slices.Contains(req.Topics, name) || !j.isOrphan(image, t, at) {
			continue
		}
		if len(req.Topics) == 0 && (at != nil || sourceloss.Includes(j.Mirror.SourceLoss(), name)) {
			skipped = append(skipped, name)
			continue
		}
		detail := fmt.Sprintf("%s, topic id %s", phrase.Count(int(t.Record.Partitions), "partition"), t.ID)
		if at != nil {
			detail += "; the source has a new topic of this name"
		}
		items, ids = append(items, status.RemovedItem{Kind: "topic", Name: name, Detail: detail}), append(ids, t.ID)
	}
	kept := len(items)
	copies, unlisted := j.Copies.List(ctx, j.Name, setaside.Filter{Topics: req.Topics})
	var keys []setaside.Key
	for _, c := range copies {
		switch {
		case slices.Contains(ids, c.ID): // an attempt to set it aside has failed
		case len(req.Topics) == 0 && (listed[c.Name] != nil || j.Mirror.SourceLoss() != nil):
			skipped = append(skipped, c.Name)
			continue
		default:
			detail := fmt.Sprintf("%s, topic id %s; set aside", phrase.Count(int(c.Partitions), "partition"), c.ID)
			items = append(items, status.RemovedItem{Kind: "topic", Name: c.Name, Detail: detail})
		}
		keys = append(keys, c.Key())
	}
	for _, name := range req.Topics {
		if !slices.ContainsFunc(items, func(item status.RemovedItem) bool { return item.Name == name }) {
			return status.Removal{}, fmt.Errorf("%w: %q is not a read-only copy of a topic that the source of mirror %s has deleted", mirrorconfig.ErrSpec, name, j.Name)
		}
	}
	out, err := req.Planned(items)
	if len(skipped) > 0 {
		out.Message = []string{"Left out, because the source has recreated them or has lost its state: " + phrase.Names(skipped) + ". Name each with --topic to drop it."}
	}
	if unlisted != nil || len(copies) == MaxListed {
		out.Message = append(out.Message,
			"More copies may have been set aside. Run the command again when all nodes are up.")
	}
	if err != nil || req.DryRun {
		return out, err
	}
	for i, item := range items[:kept] {
		if err := j.drop(ctx, ids[i], listed[item.Name]); err != nil {
			return out, fmt.Errorf("dropped %d of %d copies; cannot drop %s: %w", i, len(items), item.Name, err)
		}
		j.announce(item.Name, item.Detail)
	}
	return out, j.dropSetAside(ctx, keys, items[kept:])
}

func (j Job) dropSetAside(ctx context.Context, keys []setaside.Key, items []status.RemovedItem) error {
	if len(keys) == 0 {
		return nil
	}
	if _, err := opRemove.Everywhere(ctx, j.Copies.peers, j.Name, setaside.Filter{Keys: keys}); err != nil {
		return fmt.Errorf("cannot drop the copies that were set aside on every node; run the command again: %w", err)
	}
	for _, item := range items {
		j.announce(item.Name, item.Detail)
	}
	return nil
}

// listed returns the source's topics by name.
func (j Job) listed() map[string]*source.Topic {
	listed := map[string]*source.Topic{}
	for i, t := range j.Source.Topics {
		if t.Code != source.CodeUnknownTopicOrPartition {
			listed[t.Name] = &j.Source.Topics[i]
		}
	}
	return listed
}

func (j Job) announce(topic, detail string) {
	j.Mirror.Emit(status.Event{At: j.Node.Now(), Mirror: j.Name, Kind: eventlog.KeptCopyDropped, Topic: topic, Partition: -1,
		From: types.NoOffset, To: types.NoOffset, Message: fmt.Sprintf("the copy of topic %s was dropped (%s)", topic, detail)})
}

// isOrphan reports whether every partition has found its source deleted or recreated, and the
// source's present listing agrees. at is nil if the source has no topic of that name.
func (j Job) isOrphan(image *meta.Image, t *meta.Topic, at *source.Topic) bool {
	for n := range t.Record.Partitions {
		rec, _ := image.Partition(t.ID, n)
		if !sourceloss.IsOrphan(rec) || rec.Mirror.Name != j.Name {
			return false
		}
		// A broker that was starting may have hidden the topic.
		if n == 0 && at != nil && (!core.MadeAgain(rec.Mirror) || core.SameTopic(rec.Mirror, t.ID, at.ID)) {
			return false
		}
	}
	return true
}

// drop deletes one topic, unless a failover has begun or its partitions have recovered.
func (j Job) drop(ctx context.Context, id types.TopicID, at *source.Topic) error {
	return j.Mirror.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		t, exists := image.Topic(id)
		mirror, ok := image.Mirror(j.Name)
		if !exists || !ok || mirror.Record.Want == meta.WantStopped || !j.isOrphan(image, t, at) {
			return nil, fmt.Errorf("it is no longer a kept copy: %w", status.ErrState)
		}
		if j.allows != nil && !j.allows(image, t) {
			return nil, fmt.Errorf("the copy of %s is needed again: %w", t.Record.Name, status.ErrState)
		}
		plan, err := control.DeleteTopic(image, id, j.Node.Me())
		plan.If = append(slices.Clip(plan.If), meta.ModRevisionIs(image.Keys().Mirror(j.Name), mirror.ModRevision))
		for p := range image.PartitionsOf(id) {
			if p.ID.Number < comparedPartitions {
				plan.If = append(plan.If, meta.ModRevisionIs(image.Keys().Partition(id, p.ID.Number), p.ModRevision))
			}
		}
		return []meta.Plan{plan}, err
	})
}
