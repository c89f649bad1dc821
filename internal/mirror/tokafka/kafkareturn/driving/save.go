package driving

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/hanging"
	"tidemark/internal/mirror/tokafka/kafkareturn/deletions"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// save puts the records that only Kafka has in the vault. Those that the return deletes there
// must be on a majority of the replicas. All go to the replicas that are running.
func (d *returnDriver) save(ctx context.Context) error {
	if err := d.abortHanging(ctx); err != nil {
		return err
	}
	image := d.Env.Node.Image()
	if err := deletions.Save(ctx, d.Leaders, image, d.Mirror, d.Ret); err != nil {
		return err
	}
	saved, err := d.Run(ctx, tasks.Save, d.Parts)
	if err != nil {
		return err
	}
	var copies []tasks.Part
	for _, r := range saved.Results {
		if len(r.Entries) == 0 {
			continue
		}
		t := d.Ret.Topic(r.Topic)
		live, down := tasks.Followers(image, tasks.Part{TopicPartition: r.TopicPartition, ID: t.ID})
		if !tasks.IsMajority(live, down) && planrecord.Deletes(t.Mode, t.Partitions[r.Partition]) {
			return fmt.Errorf("this cluster's node %d must save records of %s before they are deleted at Kafka; start it, "+
				"or move its replicas", *down[0].Follower, r.TopicPartition)
		}
		if rec, _ := image.Partition(t.ID, r.Partition); rec == nil || rec.Leader != r.Broker {
			return fmt.Errorf("%s: its leader here has changed", r.TopicPartition)
		}
		copies = append(copies, live...)
	}
	if _, err := d.Run(ctx, tasks.Save, copies); err != nil {
		return err
	}
	return d.Update(ctx, func(r *meta.Return) {
		if image.FeatureLevel(meta.FeatureMetadata) >= meta.LevelLatest {
			noteExpired(r, saved)
		}
		writeback.Advance(r, writeback.PhaseDone)
		findings.Record(r, findings.Routine, savedNotes(r, saved)...)
	})
}

// noteExpired stores where Kafka's logs begin, so that no holder of a tail that was saved earlier takes it to be there still.
func noteExpired(r *meta.Return, saved tasks.Report) {
	r.Topics = slices.Clone(r.Topics)
	isCloned := map[string]bool{}
	for _, result := range saved.Results {
		t := r.Topic(result.Topic)
		if t == nil || result.ExpiredBelow == 0 {
			continue
		}
		if !isCloned[t.Name] {
			t.Partitions, isCloned[t.Name] = slices.Clone(t.Partitions), true
		}
		t.Partitions[result.Partition].ExpiredBelow = result.ExpiredBelow
	}
}

// savedNotes names the topics whose saved records need no recovery. The status derives those that do
// from the vaults, so that its advice ends with their replay.
func savedNotes(ret *meta.Return, saved tasks.Report) []string {
	var kept []string
	for _, r := range saved.Results {
		t := ret.Topic(r.Topic)
		if len(r.Entries) > 0 && !planrecord.Deletes(t.Mode, t.Partitions[r.Partition]) {
			kept = append(kept, t.Name)
		}
	}
	if len(kept) == 0 {
		return nil
	}
	return []string{"Kafka keeps the unmirrored records of these topics at their own offsets: " + phrase.Names(kept) + "."}
}

// abortHanging aborts the transactions that the operator has confirmed with the plan.
func (d *returnDriver) abortHanging(ctx context.Context) error {
	aborted := meta.Return{Topics: d.Ret.Earlier}
	copied := keep(d.Ret.Hanging, func(h meta.HangingTransaction) bool {
		t := d.Ret.Topic(h.Topic)
		isPlanned := t != nil && int(h.Partition) < len(t.Partitions)
		return isPlanned && writeback.WasFed(aborted.Topic(h.Topic), h.Partition) && h.FirstOffset < t.Partitions[h.Partition].Tail
	})
	err := hanging.Abort(ctx, d.Kafka, d.Ret.Hanging, copied)
	if errors.Is(err, hanging.ErrNotHanging) {
		return halts.Outdatedf("%w; stop its producer, abort this return and preview a new one", err)
	}
	return err
}
