package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

// deliveredAtOnce bounds the records of the entries that a node is delivering. A replay needs about 100 bytes of memory
// for each, or 300 and the key if it follows keys, and this node still serves the clients.
const deliveredAtOnce = 2_000_000

var errTooMany = errors.New("they are too many for the memory of a node that serves clients")

var errExpiresSoon = errors.New("they are so old that Kafka would soon delete them, so raise retention.ms there before you replay them")

// deliver writes a partition's tails from the vault to the local log, from where the return copies them. A repetition
// recognizes their records there, as does a later replay at Kafka, so an entry can be left to that at any point. It fails
// only if another attempt can do better. A follower only syncs its log, and a part with Delivered only marks those entries.
func (v *Visit) deliver(topic *meta.ReturnTopic, inOrder bool) error {
	if v.Delivered != nil {
		return v.noteDelivered()
	}
	local, err := v.OpenLocal()
	if err != nil {
		return err
	}
	if v.Follower != nil {
		return v.syncLocal()
	}
	epoch, err := v.Replica.LeaderEpoch()
	if err != nil {
		return err
	}
	job, err := v.deliveryTo(topic, epoch)
	if err != nil {
		return err
	}
	job.InOrder = inOrder
	v.Result.HasSchemas, err = v.hasSchemas(local)
	if err != nil {
		return err
	}
	if v.Probe {
		return v.probe(job)
	}
	if _, _, end := job.Local.Bounds(); v.Result.HasSchemas && end > v.failoverEnd() {
		v.Result.Undelivered, v.Result.NeedsReview = "a registry may have given the same ids to other schemas here", true
		return nil
	}
	delivered := map[string]vault.Replay{}
	for _, id := range v.Entries {
		out, err := v.replayEntry(job, id)
		now, lost := v.Replica.LeaderEpoch()
		isInterrupted := now != epoch || lost != nil || v.Ctx.Err() != nil || errors.Is(err, replay.ErrUnreplicated)
		if isInterrupted {
			return cmp.Or(err, errors.New("the delivery was interrupted"))
		}
		if errors.Is(err, replay.ErrExpired) {
			err = errExpiresSoon
		}
		if err != nil { // the later entries must not precede this one
			v.Result.Undelivered = err.Error()
			break
		}
		switch {
		case out.Keyless > 0: // only the operator's own replay, which says so, may give them up
			v.Result.Undelivered, out.Record = "some have no key, and their topic has become compacted", nil
		case out.Uncertain > 0:
			v.Result.Undelivered = "some of their keys may have been deleted since"
		case out.Open > 0:
			v.Result.Undelivered = "some belong to unfinished transactions"
		}
		if out.Record != nil {
			out.Record.At, out.Record.Delivered = v.Env.Node.Now(), topic.Mode == meta.ModeAppend
			delivered[id] = *out.Record
		}
	}
	v.Result.Delivered = delivered
	if len(delivered) > 0 {
		v.Result.ExpiresEarly, err = expiresEarly(job, v.Env.Node.Now())
	}
	return cmp.Or(err, v.syncLocal())
}

// expiresEarly reports whether all records of a delivery's log have used more than a twentieth of the retention.
func expiresEarly(job replay.Job, now types.Millis) (bool, error) {
	half := job.Settings.Retention
	if half <= 0 {
		return false, nil
	}
	recent, err := job.Local.FirstAt(max(now-half/10, 1))
	_, _, end := job.Local.Bounds()
	return recent >= end, err
}

// probe finds out whether the entries have transactions, and whether a delivery might leave a part of them.
func (v *Visit) probe(job replay.Job) error {
	local, exists := v.Env.Node.Image().Topic(v.ID)
	if !exists {
		return halts.ErrDeletedHere
	}
	settings, now := v.Env.Config.Topic(local.Record.Configs), v.Env.Node.Now()
	oldest := now - min(settings.TimestampBeforeMaxMs, now)
	newest := now + min(settings.TimestampAfterMaxMs, now)
	sum := &v.Result.Probe
	for _, id := range v.Entries {
		var found replay.Probe
		err := chooseEntry(&job, id)
		switch {
		case err == nil:
			found, err = job.Probe(v.Ctx, oldest, newest)
			found.HasTransactions = found.HasTransactions || err != nil
		case errors.Is(err, errTooMany):
			found.HasTransactions = job.Entry.Hidden > 0
		default:
			found.HasTransactions = true
		}
		if err == nil && found.HasTransactions && job.InOrder && !settings.Compact {
			trial := job
			trial.DryRun = true
			var out replay.Outcome
			out, err = v.replayEntry(trial, id)
			sum.IsOvertaken = sum.IsOvertaken || out.Overtaken > out.MayBeRetried
		}
		sum.HasTransactions = sum.HasTransactions || found.HasTransactions
		sum.IsAtRisk = sum.IsAtRisk || found.IsAtRisk || err != nil
	}
	return v.Ctx.Err()
}

// syncLocal makes the open local log durable. acks=all alone leaves it in the page cache.
func (v *Visit) syncLocal() error {
	return v.Replica.Do(v.Ctx, func(o host.Owned) error { return o.Log().Flush() })
}

// noteDelivered marks this node's copies of entries as replayed.
func (v *Visit) noteDelivered() (err error) {
	for _, e := range v.Env.VaultWriter.EntriesOf(v.TopicPartition) {
		if done, found := v.Delivered[e.ID]; found {
			err = errors.Join(err, v.Env.VaultWriter.NoteReplay(e.ID, done))
		}
	}
	return err
}

// deliveryTo returns the job that writes the part's entries to the local partition, but does not name one yet.
func (v *Visit) deliveryTo(topic *meta.ReturnTopic, epoch types.LeaderEpoch) (job replay.Job, err error) {
	local, exists := v.Env.Node.Image().Topic(v.ID)
	if !exists {
		return job, halts.ErrDeletedHere
	}
	settings, plan := v.Env.Config.Topic(local.Record.Configs), topic.Partitions[v.Partition]
	job = replay.Job{
		Request: replay.Request{Topic: v.Topic, TopicID: v.ID, Partition: v.Partition, Settings: replay.SettingsOf(settings)},
		Purpose: replay.ForReturn, Cluster: replay.ThisCluster,
		Partitions: local.Record.Partitions,
	}
	job.WritableFrom = new(v.failoverEnd())
	if retention := shortestRetention(job.Settings.Retention, v.KafkaRetention, topic); retention > 0 {
		job.Settings.Retention = (retention + 1) / 2 // the other half is for the copy, and for consumers that are stopped
	}
	for _, e := range v.Env.VaultWriter.EntriesOf(v.TopicPartition) {
		job.Vault = append(job.Vault, replay.Held{Entry: e, Open: Opener(v.Env.VaultWriter, e.ID)})
	}
	d := meta.Divergence{Offset: min(plan.Tail, v.failoverEnd())}
	if planned := topic.Replay.Divergences; int(v.Partition) < len(planned) {
		d = planned[v.Partition]
		d.Renumbered = d.Renumbered || topic.Renumber && plan.Tail < d.Offset
	}
	job.KeepsTombstones = d.Stay != nil
	// The local log shows its own gaps.
	d = meta.Divergence{TopicID: v.ID, Offset: d.Offset, At: d.At, Renumbered: d.Renumbered, Trimmed: d.Trimmed}
	for _, id := range v.Entries {
		job.Tails = append(job.Tails, status.SavedTail{
			Entry: id, Topic: v.Topic, Partition: v.Partition, Divergence: &d,
			KeyPartitions:      localstate.KeyPartitions(v.Env.Node.Image(), v.ID),
			RewrittenProducers: topic.Replay.Rewritten, OwnTransactions: topic.Replay.Own,
			ReturnEnd: plan.Goal - plan.Map.Shift(), // Kafka has accepted nothing since the plan
		})
	}
	job.Local, err = replay.LogOf(v.Replica, epoch)
	return job, err
}

// shortestRetention returns the local retention.ms, or Kafka's after the return if that is shorter. atKafka is as
// Part.KafkaRetention.
func shortestRetention(local, atKafka types.Millis, topic *meta.ReturnTopic) types.Millis {
	if planned := writeback.Values(topic.Settings, writeback.After)[writeback.RetentionMs]; planned != nil {
		final, _ := strconv.ParseInt(*planned, 10, 64) // Kafka has validated it
		atKafka = types.Millis(final)
	}
	if atKafka > 0 && (local < 0 || atKafka < local) {
		return atKafka
	}
	return local
}

// failoverEnd returns the first offset that clients could write here.
func (v *Visit) failoverEnd() types.Offset {
	rec, _ := v.Env.Node.Image().Partition(v.ID, v.Partition)
	if failover := rec.LastPromotion(); failover != nil {
		return failover.LogEnd
	}
	return 0
}

// chooseEntry completes a job with one of the partition's entries.
func chooseEntry(job *replay.Job, id string) error {
	at := slices.IndexFunc(job.Vault, func(e replay.Held) bool { return e.ID == id })
	if at < 0 {
		return fmt.Errorf("the partition's leader has no copy of entry %s", id)
	}
	job.Entry, job.Open = job.Vault[at].Entry, job.Vault[at].Open
	if job.Entry.Records > deliveredAtOnce {
		return errTooMany
	}
	return nil
}

func (v *Visit) replayEntry(job replay.Job, id string) (replay.Outcome, error) {
	if err := chooseEntry(&job, id); err != nil {
		return replay.Outcome{}, err
	}
	if err := v.delivering.Acquire(v.Ctx, job.Entry.Records); err != nil {
		return replay.Outcome{}, err
	}
	defer v.delivering.Release(job.Entry.Records)
	if isOfLastFailover(v.Env.Node.Image(), &job.Entry) {
		verdict, err := findRetries(v.Ctx, v.Env, v.Replica, &job.Entry, false)
		if err != nil {
			return replay.Outcome{}, err
		}
		job.Retries = verdict
	}
	return job.Run(v.Ctx)
}

// Opener returns a function that reads the batches of an entry in this node's vault.
func Opener(held host.VaultWriter, id string) func(context.Context) (io.ReadCloser, error) {
	return func(context.Context) (io.ReadCloser, error) {
		reader, writer := io.Pipe()
		go func() { // it ends when the reader is closed
			writer.CloseWithError(held.Batches(id, func(_ *batch.Header, raw []byte) error {
				_, err := writer.Write(raw)
				return err
			}))
		}()
		return reader, nil
	}
}
