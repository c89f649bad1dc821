package asclient

import (
	"cmp"
	"context"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/tokafka/asclient/copytasks"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// shortRound is the duration of a round after which the copy counts as caught up.
const shortRound = time.Second

// CatchUp writes the backlog in the phase copying. In the phase verifying, it copies and verifies one round. It is done once
// the rounds have stopped shrinking and, for a cutover, the elections are over and the last guard has passed.
func (d *Return) CatchUp(ctx context.Context, forCutover bool) (running.Advance, error) {
	if d.Ret.Phase == meta.ReturnCopying {
		return d.copyBacklog(ctx)
	}
	round, rounds, err := d.copyRound(ctx)
	if err != nil || !rounds.IsDone {
		return rounds, err
	}
	if err := d.CheckTopics(); err != nil {
		return running.Advance{}, err
	}
	if forCutover && d.Ret.ReleasedAt == 0 { // members that have left must not wait for this
		raised, err := d.approachEpochs(ctx, round)
		if err != nil || !raised.IsDone {
			return raised, err
		}
		rounds.Rest += raised.Rest
	}
	if forCutover && !d.isGuarded && d.Ret.HandoverAt == 0 {
		return running.Advance{}, d.guardRecords(ctx) // another round copies what has been written meanwhile
	}
	return rounds, nil
}

func (d *Return) copyBacklog(ctx context.Context) (running.Advance, error) {
	if sparse := d.SparseParts(); len(sparse) > 0 {
		next, err := d.CopySparse(ctx, sparse)
		return running.Advance{Change: next}, err
	}
	if _, err := d.RunCopy(ctx, copytasks.Copy, d.Parts); err != nil {
		return running.Advance{}, err
	}
	corrected, err := d.CorrectOffsets(ctx)
	return running.Advance{IsDone: err == nil, Change: corrected}, err
}

// copyRound is done if the copy has caught up. The cutover then takes about as long as this round, and an empty one.
func (d *Return) copyRound(ctx context.Context) (round tasks.Report, a running.Advance, err error) {
	began, previous := clock.Now(ctx), d.lastRound.took
	d.lastRound.took = 0
	round, err = d.RunCopy(ctx, copytasks.Verify, d.Parts)
	if err = cmp.Or(err, checkRoom(d.Ret, round)); err != nil {
		return round, a, err
	}
	took := clock.Since(ctx, began)
	a = d.EndRound(took, previous, shortRound)
	a.WriteTime = running.Remember[writeTime](d.Progress).median
	d.lastRound.took = took
	return round, a, nil
}

// guardRecords fails if this cluster would lose a committed record by following Kafka. It leaves out the topics whose
// local logs go to the vault whole.
func (d *Return) guardRecords(ctx context.Context) error {
	kept := slices.DeleteFunc(slices.Clone(d.Parts), func(p tasks.Part) bool { return d.Ret.Topic(p.Topic).Recopy })
	_, err := d.Run(ctx, tasks.Guard, kept)
	d.isGuarded = err == nil
	return err
}

// checkRoom fails if a compacted topic has outgrown its size limit since the preview.
func checkRoom(ret *meta.Return, verified tasks.Report) error {
	var full []string
	for _, r := range verified.Results {
		t := ret.Topic(r.Topic)
		if t == nil { // an interrupted task did not reach the partition
			continue
		}
		if room := t.Partitions[r.Partition].Room; room > 0 && r.Added > room && !t.MayExpire {
			full = append(full, r.Topic)
		}
	}
	if len(full) == 0 {
		return nil
	}
	return halts.Outdatedf("Kafka would delete live keys of %s: the logs outgrew retention.bytes while compaction was "+
		"suspended; raise it on the topics here, "+
		"abort the return and start a new one, or accept the loss with --allow-expiry", phrase.Names(full))
}

// AllowExpiry returns the topics of a return in progress, with the loss accepted where checkRoom applies.
func AllowExpiry(topics []meta.ReturnTopic, allowed []string) []meta.ReturnTopic {
	topics, allowed = slices.Clone(topics), planrecord.Sorted(allowed)
	for i, t := range topics {
		if planrecord.Covers(allowed, t.Name) && slices.ContainsFunc(t.Partitions, func(p meta.ReturnPartition) bool {
			return p.Room > 0
		}) {
			topics[i].MayExpire = true
		}
	}
	return topics
}
