package server

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"path/filepath"

	"tidemark/internal/broker/archived"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/txn/pointfinder"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/archive"
	"tidemark/internal/storage/archive/store"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/telemetry"
)

// newArchive returns nil unless archive.url is set. It contacts nothing.
func (b *Broker) newArchive(groups *coordinator.Coordinator) (*archive.Service, error) {
	c := b.cfg.Archive
	if c.URL == "" || b.opts.virtual != nil {
		return nil, nil
	}
	bucket, errURL := store.Open(c.URL)
	excluded, errExclude := c.Excluded()
	if err := errors.Join(errURL, errExclude); err != nil {
		return nil, err
	}
	cluster, ok := b.Image().Cluster()
	if !ok {
		return nil, errors.New("cannot name the archive, because the cluster's record is unreadable")
	}
	s := &archive.Service{ID: catalog.ArchiveID(cluster.Record.ID, cluster.Record.CreatedAt), URL: c.URL, Bucket: bucket}
	observer := archived.Observer{Config: b.cfg, Excluded: excluded, Image: b.Image, Lapsed: b.session.Lapsed, Log: b.ledLog, Offsets: groups.AllOffsets, History: b.history}
	observer.Now = b.opts.Now
	observer.Point = func(ctx context.Context, origin string, since types.Millis) restorepoint.Point {
		return b.services.Load().mirrors.Restores().Points().Await(ctx, origin, since)
	}
	var stream [6]byte
	b.fresh(stream[:])
	s.Uploader = archive.NewUploader(archive.UploaderOptions{
		Bucket: bucket, Archive: s.ID, Node: b.cfg.NodeID, Stream: hex.EncodeToString(stream[:]), IntervalMs: c.IntervalMs, RefreshMs: c.RefreshMs,
		Observe: observer.Observe, Now: b.opts.Now, Logger: b.logger,
		HasRoom: func(l *log.Log) bool { return vfs.CheckRoom(b.fs, l.Dir(), l.View().Size) == nil },
	})
	s.Downloads = archive.NewDownloads(archive.DownloadOptions{
		Bucket: bucket, FS: b.fs, LogDirs: b.workingLogDirs, Dir: filepath.Join(history.DirName, "downloads"), Now: b.opts.Now,
		LogConfig: func(configs map[string]string) log.Config {
			t, c := b.cfg.Topic(configs), log.DefaultConfig()
			c.SegmentBytes, c.SegmentMs = int(t.SegmentBytes), t.SegmentMs
			return c
		},
	})
	return s, nil
}

func (b *Broker) ledLog(id meta.PartitionID) *log.Log {
	p, err := b.partitions.Leader(id.Topic, id.Number)
	if err != nil {
		return nil
	}
	return p.Log()
}

func (b *Broker) workingLogDirs() (paths []string) {
	for _, d := range b.dirs.Opened() {
		if d.Failure() == nil {
			paths = append(paths, d.Path)
		}
	}
	return paths
}

// startArchive uploads until the background tasks stop.
func (b *Broker) startArchive(s *archive.Service, points *pointfinder.Finder) {
	if s == nil {
		return
	}
	b.chores.work.Go(func() { s.Downloads.Run(b.chores.ctx) })
	if b.cfg.Archive.ReadOnly {
		return
	}
	err := b.metrics.Register(telemetry.NewArchiveCollector(func() telemetry.ArchiveStat {
		at := s.Uploader.Status()
		stat := telemetry.ArchiveStat{
			AgeMs: b.opts.Now() - cmp.Or(at.Reached, at.Started), Failing: at.Error != "", Skipped: at.Skipped, Bytes: at.Bytes, Oldest: at.From, Gaps: len(at.Gaps),
		}
		if stat.Gaps > 0 {
			stat.LastGapEnd = at.Gaps[stat.Gaps-1].To
		}
		return stat
	}))
	if err != nil {
		b.logger.Error("metrics are missing", "err", err)
	}
	connect := func() *source.Client {
		client := source.Open(b.peerClient.Config(), source.Options{Logger: b.logger, ClusterID: b.ClusterID()})
		for e := range b.Image().Brokers() {
			if peer, ok := (peers{b}).Peer(e.ID); ok {
				client.SetBroker(peer)
			}
		}
		return client
	}
	b.chores.work.Go(func() { points.ObserveOwn(b.chores.ctx, connect) })
	b.chores.work.Go(func() { s.Uploader.Run(b.chores.ctx) })
}
