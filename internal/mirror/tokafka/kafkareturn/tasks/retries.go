package tasks

import (
	"cmp"
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/mirror/tokafka/replay/retries"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
	"tidemark/internal/storage/vault"
)

// isOfLastFailover reports whether an entry has a tail that its partition's last failover has left at Kafka.
func isOfLastFailover(image *meta.Image, e *vault.Entry) bool {
	rec, _ := image.Partition(e.TopicID, e.Partition)
	switch {
	case e.Cause != vault.CauseSourceTail, rec == nil, rec.IsMirror():
		return false
	case e.Truncated != nil:
		return rec.LastPromotion() != nil && e.Truncated.FailedOverAt == rec.LastPromotion().At
	}
	return e.AtKafka != nil && e.AtKafka.PromotedAt == localstate.PromotedAt(image, e.TopicID)
}

// findRetries extends the stored verdict on a tail of the last failover to the part of the local log that it does not cover.
// isFinal says that Kafka has all of that log.
func findRetries(ctx context.Context, env *host.Env, p host.Partition, e *vault.Entry, isFinal bool) (*vault.Retries, error) {
	l := p.Log()
	if l == nil {
		return nil, log.ErrClosed
	}
	var writableFrom types.Offset
	if rec, _ := env.Node.Image().Partition(e.TopicID, e.Partition); rec.LastPromotion() != nil {
		writableFrom = rec.LastPromotion().LogEnd
	}
	view := l.View()
	end := view.HighWatermark
	if isFinal { // a follower learns late what has been committed
		end = view.LogEnd
	}
	verdict := vault.Retries{Through: min(e.From, writableFrom)} // Kafka may have lost a mirrored record, and got its retry
	if e.Retries != nil && e.Retries.Through <= view.LogEnd {
		verdict = *e.Retries
	}
	local := logcopy.Log{Start: view.LogStart, End: end, Read: func(from types.Offset) ([]byte, error) {
		raw, err := logread.Read(l, from, end, logread.ScanBytes)
		return raw, cmp.Or(err, ctx.Err())
	}}
	search := retries.Search{
		Tail: func(visit func(*batch.Header, []byte) error) error { return env.VaultWriter.Batches(e.ID, visit) },
		Newer: func(visit func(*batch.Header, []byte) error) error {
			return logcopy.EachBatch(local, verdict.Through, visit)
		},
	}
	if err := search.AddTo(&verdict); err != nil {
		return nil, err
	}
	verdict.Trimmed = l.View().LogStart > writableFrom
	verdict.Through, verdict.Final = max(verdict.Through, end), isFinal
	if len(verdict.Retried) > 0 { // the verdict must not outlive its evidence in a power loss
		if err := p.Do(ctx, func(o host.Owned) error { return o.Log().Flush() }); err != nil {
			return nil, err
		}
	}
	return &verdict, env.VaultWriter.NoteRetries(e.ID, verdict)
}

// concludeRetries stores the final verdict on this node's tails of the partitions that a return has given to Kafka. A tail
// that gets none is compared with Kafka's copy at its replay, which can only put more of its records in doubt.
func concludeRetries(ctx context.Context, env *host.Env, ret *meta.Return) error {
	image := env.Node.Image()
	for _, t := range ret.Topics {
		for n := range int32(len(t.Partitions)) {
			rec, _ := image.Partition(t.ID, n)
			p, isHosted := env.Node.Partition(t.ID, n)
			if !isHosted || rec == nil || !IsFenced(rec, ret) || !rec.InISR(env.Node.NodeID()) {
				continue
			}
			for _, e := range env.VaultWriter.EntriesOf(types.TopicPartition{Topic: t.Name, Partition: n}) {
				if e.TopicID != t.ID || e.IsReplayed() || e.Retries.IsFinal() || !isOfLastFailover(image, &e) {
					continue
				}
				if _, err := findRetries(ctx, env, p, &e, true); err != nil && ctx.Err() == nil {
					env.Logger.Warn("cannot find out which records of a vault entry were retried", "entry", e.ID, "err", err)
				}
			}
		}
	}
	return ctx.Err()
}
