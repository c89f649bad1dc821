package kafkareturn

import (
	"context"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/mirror/tokafka/replay"
)

const (
	// comparisonTime bounds a node's reading for one review, and comparedAtOnce the records whose keys it holds in memory.
	comparisonTime = 10 * time.Second
	comparedAtOnce = 500_000
)

// opCompare asks a node to compare the waiting entries that its vault holds. The response is by entry id.
var opCompare = peer.Operation[[]status.ReviewEntry, map[string]status.Comparison]{
	Name: "return-compare", Timeout: comparisonTime + 5*time.Second,
}

// Review is Status with a comparison of each topic's waiting records. The nodes compare those records with their mirrored
// copies of Kafka's newer records.
func (svc *Service) Review(ctx context.Context, name string) (status.ReturnStatus, error) {
	st, err := svc.Status(ctx, name)
	if err != nil || st.Review == nil || len(st.Review.Entries) == 0 {
		return st, err
	}
	rec, err := svc.mirror(name)
	if err != nil || rec.Return == nil {
		return st, err
	}
	responses, _ := opCompare.Everywhere(ctx, svc.peers, name, st.Review.Entries) // the summary says what is not compared
	byEntry := map[string]status.Comparison{}
	for _, response := range responses {
		for id, c := range response {
			if c.Compared >= byEntry[id].Compared {
				byEntry[id] = c
			}
		}
	}
	situation.AddComparisons(&st, byEntry, groupsByTopic(rec.Return))
	return st, nil
}

// groupsByTopic returns the groups that a return has moved past a topic's tail, or that had offsets in a rebuilt topic.
func groupsByTopic(ret *meta.Return) map[string][]string {
	groups := map[string][]string{}
	for _, e := range ret.GroupEffects {
		if e.Skips > 0 {
			groups[e.Topic] = append(groups[e.Topic], e.Group)
		}
	}
	for _, o := range ret.OldOffsets {
		if t := ret.Topic(o.Topic); t != nil && t.Mode == meta.ModeRebuild {
			groups[o.Topic] = append(groups[o.Topic], o.Group)
		}
	}
	for topic, names := range groups {
		groups[topic] = slices.Compact(slices.Sorted(slices.Values(names)))
	}
	return groups
}

func (svc *Service) serveCompare(
	ctx context.Context, h peer.Header, waiting []status.ReviewEntry,
) (map[string]status.Comparison, error) {
	rec, err := svc.mirror(h.Mirror)
	if err != nil {
		return nil, err
	}
	if rec.Return == nil || svc.env.VaultWriter == nil {
		return nil, peer.ErrNoResult
	}
	ctx, cancel := context.WithTimeout(ctx, comparisonTime)
	defer cancel()
	deadline, _ := ctx.Deadline()
	var tails []status.SavedTail
	for _, e := range waiting {
		tails = append(tails, e.SavedTail)
	}
	byEntry := map[string]status.Comparison{}
	compare := func(ctx context.Context, job replay.Job) {
		if c, err := replay.Compare(ctx, job.Selection()); err == nil {
			byEntry[job.Entry.ID] = c
		}
	}
	// Every entry gets its times and samples first, because the newer records of one partition can take all the time.
	var aimed []replay.Job
	for _, e := range waiting {
		job, isHeld := svc.replayOf(e, tails)
		if !isHeld || ctx.Err() != nil {
			continue
		}
		compare(ctx, job)
		if job.Entry.Records <= comparedAtOnce && !job.IsPlaced() {
			svc.aimAtMirrored(&job, rec.Return)
		}
		if job.Local != nil {
			aimed = append(aimed, job)
		}
	}
	for i, job := range aimed {
		share, cancel := context.WithTimeout(ctx, time.Until(deadline)/time.Duration(len(aimed)-i))
		compare(share, job)
		cancel()
	}
	return byEntry, nil
}

// replayOf returns the job that `vault replay --waiting` would run for an entry of this node, without a destination.
func (svc *Service) replayOf(e status.ReviewEntry, tails []status.SavedTail) (job replay.Job, isHeld bool) {
	job = replay.Job{
		Request: replay.Request{Topic: e.Topic, Partition: e.Partition, OpenTransactions: true},
		Purpose: replay.ForReturn, WithOutput: true, Tails: tails,
	}
	if e.Reason == returnapi.WaitsSkipped {
		job.Purpose = replay.ForSkipped
	}
	for _, entry := range svc.env.VaultWriter.EntriesOf(types.TopicPartition{Topic: e.Topic, Partition: e.Partition}) {
		held := replay.Held{Entry: entry, Open: tasks.Opener(svc.env.VaultWriter, entry.ID)}
		job.Vault = append(job.Vault, held)
		if entry.ID == e.Entry {
			job.Entry, job.Open = held.Entry, held.Open
		}
	}
	return job, job.Open != nil
}

// aimAtMirrored makes the local log the job's destination, if this node leads the partition and has mirrored all that was
// returned. The local log then has the records and offsets of Kafka's partition.
func (svc *Service) aimAtMirrored(job *replay.Job, ret *meta.Return) {
	returned, image := ret.Topic(job.Topic), svc.env.Node.Image()
	if returned == nil {
		return
	}
	end := endOfCopy(returned, job.Partition)
	id, rec := mirrorOf(image, end)
	partition, isHosted := svc.env.Node.Partition(id, job.Partition)
	if rec == nil || !isHosted || rec.Leader != svc.env.Node.NodeID() {
		return
	}
	local, err := replay.LogOf(partition, rec.LeaderEpoch)
	if err != nil {
		return
	}
	if _, committed, _ := local.Bounds(); committed < end.To {
		return
	}
	topic, _ := image.Topic(id)
	job.Local, job.TopicID = local, returned.KafkaID
	job.Partitions, job.LocalSibling = topic.Record.Partitions, svc.InSyncReplicas(id)
	job.Settings = replay.SettingsOf(svc.env.Config.Topic(topic.Record.Configs))
}

// InSyncReplicas returns a replay.Request.LocalSibling for one of this cluster's topics.
func (svc *Service) InSyncReplicas(topic types.TopicID) func(partition int32) replay.Log {
	return func(n int32) replay.Log {
		rec, _ := svc.env.Node.Image().Partition(topic, n)
		partition, isHosted := svc.env.Node.Partition(topic, n)
		if rec == nil || !isHosted || !rec.InISR(svc.env.Node.NodeID()) {
			return nil
		}
		return replay.ReplicaOf(partition)
	}
}
