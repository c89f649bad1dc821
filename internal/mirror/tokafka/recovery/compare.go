package recovery

import (
	"cmp"
	"context"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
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

// Compare adds a comparison of each topic's waiting records to a status's review. The nodes compare those records with the newer
// ones in their logs.
func (svc *Service) Compare(ctx context.Context, st *status.ReturnStatus) {
	waiting := situation.ReviewOf(st).Waiting()
	mirror, exists := svc.env.Node.Image().Mirror(st.Mirror)
	if len(waiting) == 0 || !exists {
		return
	}
	responses, _ := opCompare.Everywhere(ctx, svc.peers, st.Mirror, waiting) // the summary says what is not compared
	byEntry := map[string]status.Comparison{}
	for _, response := range responses {
		for id, c := range response {
			if c.Compared >= byEntry[id].Compared {
				byEntry[id] = c
			}
		}
	}
	situation.AddComparisons(st, byEntry, groupsByTopic(cmp.Or(mirror.Record.Return, &meta.Return{})))
	withholdSplit(mirror.Record.Return, st.Review)
}

// groupsByTopic returns the groups that a return has moved past a topic's tail, or that had offsets in a topic that has lost it.
func groupsByTopic(ret *meta.Return) map[string][]string {
	groups := map[string][]string{}
	for _, e := range ret.GroupEffects {
		if e.Skips > 0 {
			groups[e.Topic] = append(groups[e.Topic], e.Group)
		}
	}
	for _, o := range ret.OldOffsets {
		if t := ret.Topic(o.Topic); t != nil && meta.RemovesTail(t.Mode) {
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
	mirror, exists := svc.env.Node.Image().Mirror(h.Mirror)
	if !exists || svc.env.VaultWriter == nil {
		return nil, peer.ErrNoResult
	}
	ctx, cancel := context.WithTimeout(ctx, comparisonTime)
	defer cancel()
	deadline, _ := ctx.Deadline()
	ret := mirror.Record.Return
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
			svc.aimHere(&job, ret, e.Divergence)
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
	stored, found := svc.env.Node.Image().LedgerEntry(e.Entry)
	if found && stored.Record != nil && stored.Record.Kind == meta.LedgerRemoved {
		job.Purpose = replay.ForRestore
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

// aimHere makes the local log the job's destination, if this node leads the partition and a replay would find the same records.
// That holds after a failover, and for a mirror that has all that was returned. ret and d may be nil.
func (svc *Service) aimHere(job *replay.Job, ret *meta.Return, d *meta.Divergence) {
	image := svc.env.Node.Image()
	topic, exists := image.TopicByName(job.Topic)
	if !exists {
		return
	}
	rec, _ := image.Partition(topic.ID, job.Partition)
	partition, isHosted := svc.env.Node.Partition(topic.ID, job.Partition)
	if rec == nil || !isHosted || rec.Leader != svc.env.Node.NodeID() {
		return
	}
	id, end := topic.ID, types.Offset(0)
	if rec.IsMirror() {
		id = cmp.Or(rec.Mirror.SourceTopicID, id)
		if returned := ret.Topic(job.Topic); returned != nil {
			id, end = returned.KafkaID, returned.KafkaEnd(int(keptPartition(returned, job.Partition).Partition))
		} else if d != nil { // a restore has replaced the topic
			id = d.TopicID
		}
		_, rec = localstate.MirrorOf(image, types.TopicPartition{Topic: job.Topic, Partition: job.Partition}, id)
	}
	if rec == nil {
		return
	}
	local, err := replay.LogOf(partition, rec.LeaderEpoch)
	if err != nil {
		return
	}
	if _, committed, _ := local.Bounds(); committed < end {
		return
	}
	job.Local, job.TopicID = local, id
	if !rec.IsMirror() {
		job.Cluster = replay.ThisCluster
	}
	job.Partitions, job.LocalSibling = topic.Record.Partitions, svc.InSyncReplicas(topic.ID)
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
