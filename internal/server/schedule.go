package server

import (
	"context"
	"errors"
	"log/slog"

	"tidemark/internal/broker/logdir"
	"tidemark/internal/broker/partition"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/expiry"
	"tidemark/internal/mirror/mirrorconfig"
)

// startChores starts what happens by the clock.
func (b *Broker) startChores() {
	c, cfg := b.chores, b.cfg
	c.every(cfg.LogRetentionCheckIntervalMs, func() { b.partitions.EnforceRetention(c.ctx) })
	c.every(flushEvery(cfg.LogFlushSchedulerMs), func() { b.partitions.FlushDue(c.ctx) })
	c.every(cfg.LogFlushCheckpointMs, func() { b.dirs.WriteCheckpoints(b.Image()) })
	c.every(cfg.LogFlushBackgroundMs, func() {
		synced := b.partitions.SyncWritten(c.ctx)
		if synced {
			b.dirs.WriteOffsets()
		}
	})
	c.every(nodeRecordEvery, func() { advanceNodeRecord(c.ctx, b) })
	if b.quorum == nil && b.opts.Store == nil { // an external etcd
		c.every(rollbackCheckEvery, func() { checkRollback(c.ctx, b) })
	}
	c.every(logdir.WriteBackInterval, b.dirs.WriteBackJournals)
	c.every(vaultPurgeEvery, b.purgeVault)
	c.every(prepareEvery, func() { b.partitions.PrepareAgain(c.ctx) })
	c.every(b.partitions.ISRTickInterval(), b.partitions.TickISRs)
	if cfg.LogCleanerEnable {
		b.partitions.StartCompaction(c.ctx, &c.work, expiryRules(b).CompactionTime, topicFilter, releaseTombstones(mirrorNode{b}, b.logger))
	}
}

func releaseTombstones(node mirrorNode, logger *slog.Logger) partition.ReleaseTombstones {
	return func(ctx context.Context, id meta.PartitionID) {
		for _, plan := range control.ReleaseTombstones(node.Image(), id, node.Me()) {
			if _, err := node.Commit(ctx, plan); err != nil {
				logger.Debug("cannot end a tombstone hold yet", "topicId", id.Topic, "partition", id.Number, "err", err)
			}
		}
	}
}

// topicFilter is a partition.TopicFilter. A mirror with an invalid expression covers no topic.
func topicFilter(rec *meta.MirrorRecord) func(topic string) bool {
	filter, err := mirrorconfig.NewFilter(rec)
	return func(topic string) bool { return err == nil && filter.Topic(topic) }
}

func expiryRules(b *Broker) expiry.Rules {
	return expiry.Rules{Image: b.Image, Config: b.cfg, Mirror: func(name string) expiry.Mirror {
		if s := b.services.Load(); s != nil && s.mirrors != nil { // replicas start before the mirrors do
			return s.mirrors.Observed(name)
		}
		return nil
	}, CopiedBelow: func(tp types.TopicPartition) types.Offset {
		if s := b.services.Load(); s != nil && s.mirrors != nil {
			return s.mirrors.Returns().CopiedBelow(tp)
		}
		return 0
	}}
}

// registerMetrics adds the figures that are taken when somebody asks for them.
func (b *Broker) registerMetrics() {
	if err := errors.Join(b.metrics.Register(newPartitionCollector(b)), b.metrics.Register(newNetCollector(b)), b.metrics.Register(newGroupCollector(b))); err != nil {
		b.logger.Error("metrics are missing", "err", err)
	}
}

// vaultPurgeEvery is how often entries older than vault.max.age.ms are looked for, in milliseconds.
const vaultPurgeEvery types.Millis = 60_000

// spareIDsEvery is how often a node makes sure that it has a spare block of producer ids, in milliseconds.
const spareIDsEvery types.Millis = 5000

// prepareEvery is how often partitions are tried again that could not be made
// ready to lead, in milliseconds.
const prepareEvery types.Millis = 1000

// flushEvery is how often partitions with flush.ms are looked at. Kafka's default
// of "never" would leave a topic's own flush.ms without effect, so a second is the most.
func flushEvery(configured types.Millis) types.Millis { return min(configured, 1000) }

// purgeVault drops vault entries beyond their age. A node without its lease may have missed a return that needs them.
func (b *Broker) purgeVault() {
	if b.session.Lapsed() {
		return
	}
	gone, err := b.vault.PurgeExpired()
	if err != nil {
		b.logger.Warn("vault can't be purged", "err", err)
	}
	if len(gone) > 0 {
		b.logger.Info("expired vault entries purged", "entries", len(gone))
	}
}
