package server

import (
	"context"
	"errors"

	"tidemark/internal/base/clock"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/telemetry"
)

func (b *Broker) openHistory(context.Context) error {
	b.history = newHistory(b, vfs.Inodes)
	return nil
}

// newHistory returns nil if the history cannot be read.
func newHistory(b *Broker, inodes func(dir string) (free, total int64)) *history.Store {
	o := history.Options{FS: b.fs, Config: b.cfg, Image: b.Image, Now: b.opts.Now, Logger: b.logger, Inodes: inodes}
	o.Elapsed = func() types.Millis { return types.Millis(clock.Since(b.ctx, b.started).Milliseconds()) }
	o.MayBeStale = b.session.Lapsed
	for _, d := range b.dirs.Opened() {
		o.LogDirs = append(o.LogDirs, d.Path)
	}
	o.TotalBytes = func(string) (int64, error) { return 0, errors.ErrUnsupported }
	if sized, ok := b.fs.(vfs.Sized); ok {
		o.TotalBytes = sized.TotalBytes
	}
	o.Window = func(rec *meta.MirrorRecord) config.HistoryWindow {
		return mirrorconfig.HistoryWindow(b.cfg.Mirror, rec)
	}
	o.SettingsDelay = func(rec *meta.MirrorRecord) types.Millis {
		settings, _ := mirrorconfig.SettingsOf(b.cfg.Mirror, rec.Settings) // the node's, if they are invalid
		return settings.ConfigSyncMs + settings.MetadataRefreshMs
	}
	store, err := history.Open(o)
	if err != nil {
		b.logger.Error("cannot read the history; this node records none until it is restarted", "err", err)
	}
	return store
}

// startHistory records until the background tasks stop.
func (b *Broker) startHistory(mirrors *mirror.Mirrors) {
	if b.history == nil {
		return
	}
	if err := b.metrics.Register(telemetry.NewHistoryCollector(b.history.Stats)); err != nil {
		b.logger.Error("metrics are missing", "err", err)
	}
	b.chores.work.Go(func() { mirrors.Restores().Points().Run(b.chores.ctx) })
	b.chores.work.Go(func() { mirrors.ForgetDeletedMirrors(b.chores.ctx) })
	b.chores.work.Go(func() { mirrors.ReleaseCutoverCopies(b.chores.ctx) })
	b.chores.work.Go(func() {
		b.history.Run(b.chores.ctx, mirrors.Restores().Announce)
		if err := b.history.Close(); err != nil {
			b.logger.Warn("cannot sync the history", "err", err)
		}
	})
}
