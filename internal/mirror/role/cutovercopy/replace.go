package cutovercopy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
)

// replacement puts copies in the place of the mirror's topics. Each step reads from the metadata whether it is due.
type replacement struct {
	*Service
	mirror *Mirror
	copies []*meta.CutoverCopy
	// isMirror is set if the topics mirror Kafka from the cutover on. Otherwise they are promoted there.
	isMirror bool
	// successors are the mirror's topics that have been deleted, and newer counts what they had beyond the cutover.
	successors map[string]successor
	newer      map[string]int64
	// newPositions are committed as far as they have been reached if skips is set, and otherwise at the log start.
	newPositions []newPosition
	skips        bool
	// inUse are the groups that have members here, and keep their positions.
	inUse []string
}

// successor is what the mirror had learned about Kafka's topic.
type successor struct {
	topic      *meta.TopicRecord
	partitions map[int32]*meta.PartitionRecord
}

// isTakenBack reports whether the topic that has a copy's name has been created from that copy.
func isTakenBack(image *meta.Image, c *meta.CutoverCopy) bool {
	rec, _ := image.Partition(c.Plan.KafkaID, 0)
	return rec != nil && len(rec.Promotions) > 0 && rec.Promotions[0].CutoverAt == c.At
}

func (r *replacement) run(ctx context.Context) error {
	name, image := r.mirror.Link.Name, r.Env.Node.Image()
	stored := r.list(ctx, name, r.copies)
	due := where(r.copies, func(c *meta.CutoverCopy) bool { return !isTakenBack(image, c) })
	if missing := where(r.copies, func(c *meta.CutoverCopy) bool {
		return stored.topics[c.Plan.Name] == nil || slices.Contains(due, c) && !stored.isComplete(c)
	}); len(missing) > 0 {
		return errors.Join(fmt.Errorf("no running node has all partitions of %s", phrase.Names(namesOf(missing))), stored.fault)
	}
	if len(due) > 0 {
		if err := r.saveNewer(ctx, due); err != nil {
			return err
		}
		if err := r.deleteSuccessors(ctx, due); err != nil {
			return err
		}
		if err := r.create(ctx, due, stored); err != nil {
			return err
		}
	}
	if err := r.Env.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) { return r.detach(image, stored), nil }); err != nil {
		return err
	}
	if err := r.Env.CommitAll(ctx, r.addPartitions); err != nil {
		return err
	}
	inUse, err := r.commitPositions(ctx, name, r.positions(stored), false)
	if err != nil {
		return err
	}
	r.inUse = inUse
	return r.Env.Update(ctx, name, func(rec *meta.MirrorRecord) error {
		change(rec, r.copies, func(c *meta.CutoverCopy) bool {
			c.State = meta.CutoverTakenBack
			if rec.Return != nil {
				c.NewestReturn = rec.Return.ID
			}
			return true
		})
		return nil
	})
}

func (r *replacement) positions(stored listing) map[string][]position {
	byGroup := stored.positions(r.copies, false)
	for _, p := range r.newPositions {
		at := position{TopicPartition: p.TopicPartition, Offset: p.start}
		if r.skips {
			at.Offset = p.reached
		}
		if p.metadata == group.ShareStart {
			at.Metadata = p.metadata
		}
		byGroup[p.Group] = append(byGroup[p.Group], at)
	}
	return byGroup
}

// deleteSuccessors deletes the mirror's topics, unless another failover has replaced them meanwhile.
func (r *replacement) deleteSuccessors(ctx context.Context, copies []*meta.CutoverCopy) error {
	return r.Env.CommitAll(ctx, func(image *meta.Image) (plans []meta.Plan, err error) {
		for _, c := range copies {
			t, exists := image.TopicByName(c.Plan.Name)
			if !exists || isTakenBack(image, c) {
				continue
			}
			found := successor{topic: t.Record, partitions: map[int32]*meta.PartitionRecord{}}
			for _, p := range partitionsOf(image, c) {
				if !isRelated(c, p) {
					return nil, fmt.Errorf("another topic has the name %s; delete it", c.Plan.Name)
				}
				found.partitions[p.ID.Number] = p.Record
			}
			plan, err := control.DeleteTopic(image, t.ID, r.Env.Node.Me())
			if err != nil {
				return nil, err
			}
			r.successors[c.Plan.Name], plans = found, append(plans, plan)
		}
		return control.Split(plans, r.Env.Node.Limits()), nil
	})
}

// recordOf returns the newest settings of a copy's topic.
func (r *replacement) recordOf(c *meta.CutoverCopy, stored listing) *meta.TopicRecord {
	if found := r.successors[c.Plan.Name].topic; found != nil {
		return found
	}
	if found := stored.topics[c.Plan.Name]; found != nil {
		return found.Record
	}
	return nil
}

// detach turns the forks into ordinary topics.
func (r *replacement) detach(image *meta.Image, stored listing) (plans []meta.Plan) {
	for _, c := range r.copies {
		t, exists := image.Topic(c.Plan.KafkaID)
		if !exists || t.Record.Drill == nil {
			continue
		}
		described, record, known := *t, *t.Record, r.recordOf(c, stored)
		if known != nil { // otherwise the mirror's next sync supplies them
			record.Original, record.SourceRetention = known.Original, known.SourceRetention
		}
		described.Record = &record
		plans = append(plans, control.DetachTopic(image, &described, record.Configs, r.Env.Node.Me()))
	}
	return control.Split(plans, r.Env.Node.Limits())
}

// addPartitions gives each topic those that Kafka has added since the cutover, so that its keys stay in their partitions.
func (r *replacement) addPartitions(image *meta.Image) (plans []meta.Plan, _ error) {
	for _, c := range r.copies {
		t, exists := image.Topic(c.Plan.KafkaID)
		newest := r.successors[c.Plan.Name].topic
		if !exists || newest == nil || newest.Partitions <= t.Record.Partitions {
			continue
		}
		added, err := control.CreatePartitions(image, control.CreatePartitionsRequest{
			Topic: t.ID, Count: newest.Partitions, TimelineID: r.Env.IDs.Fresh(),
			MinISR: int(r.Env.Config.Topic(t.Record.Configs).MinInsyncReplicas),
		}, r.Env.Node.Me(), r.Env.Node.Limits())
		if err != nil {
			return nil, err
		}
		plans = append(plans, added...)
	}
	return plans, nil
}

func (r *replacement) findings() (notes []note.Note) {
	var offsets int64
	for _, count := range r.newer {
		offsets += count
	}
	if offsets > 0 {
		notes = note.Loss.Of("cutover-tail").For(fmt.Sprintf("Up to %s that Kafka accepted after the cutover had been mirrored, "+
			"and moved to the vault: %s.", phrase.Count(int(offsets), "record"), phrase.Names(slices.Sorted(maps.Keys(r.newer)))))
	}
	if len(r.inUse) > 0 {
		notes = append(notes, note.Loss.Of("cutover-groups").For("These groups have members here, so they did not get their "+
			"positions of the cutover: "+phrase.Names(slices.Compact(slices.Sorted(slices.Values(r.inUse))))+".")...)
	}
	return notes
}
