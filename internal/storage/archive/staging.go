package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

const (
	// roomCheckBytes is how much is downloaded between two checks of the free space.
	roomCheckBytes = 64 << 20
	// flushBytes is how much a log grows before it is synced in the background. Otherwise the disk
	// would be idle during the download, and write everything after it.
	flushBytes   = 8 << 20
	closesAtOnce = 32
)

// stagedLog is a partition's log while it is downloaded. Appending rebuilds its indexes and producer state.
type stagedLog struct {
	catalog.Partition
	logDir  string
	options log.Options
	log     *log.Log // nil before the first batch

	// flush is nil unless a background sync has been started. synced then gets its result.
	flush     *log.FlushJob
	synced    chan error
	unflushed int

	// ahead are the holes that the log has not reached yet, and holes those that it has passed. marked says that
	// holesFile exists.
	ahead, holes []Hole
	marked       bool

	// These are set once it is complete.
	epochs []epoch.Entry
	parts  []log.PastSegment
}

func (d *Downloads) download(ctx context.Context, job *download, r Request) (err error) {
	needs := catalog.Order(math.MaxInt64)
	for _, text := range r.Manifests {
		name, _ := catalog.ParseName(text) // pointFrom rejects any other text
		needs = min(needs, name.Needs)
	}
	ix, err := listFrom(ctx, d.o.Bucket, r.Archive, needs)
	if err != nil {
		return err
	}
	ix.Listing = slices.Insert(ix.Listing, 0, catalog.Name{Order: needs}) // if that manifest is lost, it has not been pruned
	ix.first = slices.Insert(ix.first, 0, version{})
	p, err := ix.pointFrom(ctx, r.Manifests)
	if err != nil {
		return err
	}
	job.logs, err = d.place(p, r.Partitions)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeAll(job.logs, err == nil)) }()
	from, needed := map[catalog.PartitionID]types.Offset{}, map[string]int64{}
	for id, s := range job.logs {
		if end, ok := r.Ends[id]; ok && end < s.End {
			s.End = end
			p.Partitions[id] = s.Partition
		}
		if err := errors.Join(ctx.Err(), s.reopen()); err != nil {
			return err
		}
		from[id] = s.Start
		job.total.Add(s.Bytes)
		needed[s.logDir] += s.Bytes
		if s.log != nil {
			from[id] = max(s.Start, s.log.View().LogEnd)
			job.bytes.Add(s.log.View().Size)
			needed[s.logDir] -= s.log.View().Size
		}
	}
	for logDir, bytes := range needed {
		if err := vfs.CheckRoom(d.o.FS, logDir, bytes); err != nil {
			return err
		}
	}
	return d.fill(ctx, job, ix, p, from)
}

// fill appends to each log from an offset on.
func (d *Downloads) fill(
	ctx context.Context, job *download, ix *Index, p *Point, from map[catalog.PartitionID]types.Offset,
) error {
	checked := map[string]int64{}
	_, err := ix.read(ctx, p, from, sink{
		batches: func(id catalog.PartitionID, batches []byte) error {
			s, done := job.logs[id], job.bytes.Add(int64(len(batches)))
			if done > checked[s.logDir] {
				if err := vfs.CheckRoom(d.o.FS, s.logDir, roomCheckBytes); err != nil {
					return err
				}
				checked[s.logDir] = done + roomCheckBytes
			}
			return s.append(batches)
		},
		lost: func(h Hole) error {
			s := job.logs[h.Partition]
			if job.acceptHoles {
				return s.noteHole(h)
			}
			return fmt.Errorf("cannot restore offsets %d to %d of %s, because %w; --accept-holes restores the other records, "+
				"and the command archive verify, given the archive.url, lists all that is affected", h.From, h.To-1,
				s.options.TopicPartition, h.Damage)
		},
	})
	if err != nil {
		return err
	}
	for _, s := range job.logs {
		if err := s.passLastHoles(); err != nil {
			return err
		}
		job.holes = append(job.holes, s.holes...)
	}
	return nil
}

// place gives each partition a directory whose name stands for its content, and deletes all other downloads.
func (d *Downloads) place(p *Point, partitions []catalog.PartitionID) (map[catalog.PartitionID]*stagedLog, error) {
	logDirs := d.o.LogDirs()
	if len(logDirs) == 0 {
		return nil, errors.New("every log directory is offline")
	}
	topics := map[types.TopicID]catalog.Topic{}
	for _, t := range p.Topics {
		topics[t.ID] = t
	}
	logs, keep := map[catalog.PartitionID]*stagedLog{}, map[string]bool{}
	for _, id := range partitions {
		part, ok := p.Partitions[id]
		name := types.TopicPartition{Topic: topics[id.Topic].Name, Partition: id.Number}
		if !ok {
			return nil, fmt.Errorf("the archive no longer has %s at that time", name)
		}
		s := &stagedLog{Partition: part, logDir: logDirs[crc32.ChecksumIEEE([]byte(id.String()))%uint32(len(logDirs))]}
		dir := filepath.Join(s.logDir, d.o.Dir, digest([]any{p.Archive, id, part.Start, part.End, part.Chain}))
		s.options = log.Options{FS: d.o.FS, Dir: dir, TopicPartition: name, Config: d.o.LogConfig(topics[id.Topic].Configs), Now: d.o.Now}
		logs[id], keep[dir] = s, true
	}
	return logs, d.removeExcept(keep)
}

// reopen recovers what an earlier download has left. Recovery checks every batch, and ends the log
// at the first gap between segments, so it keeps only a prefix.
func (s *stagedLog) reopen() error {
	fs, dir := s.options.FS, s.options.Dir
	if _, err := fs.Stat(dir); err != nil {
		return nil
	}
	if _, err := fs.Stat(filepath.Join(dir, holesFile)); err == nil {
		return fs.RemoveAll(dir)
	}
	l, found, err := log.Open(s.options)
	if err != nil {
		return fs.RemoveAll(dir)
	}
	if v := l.View(); v.Size == 0 || v.LogStart > s.Start || v.LogEnd > s.End || len(found.Missing) > 0 {
		l.CloseUnclean()
		return fs.RemoveAll(dir)
	}
	s.log = l
	return nil
}

func (s *stagedLog) append(batches []byte) error {
	first, err := batch.ParseHeader(batches)
	if err == nil {
		err = s.passHoles(first.BaseOffset)
	}
	if err != nil {
		return err
	}
	return s.write(batches)
}

func (s *stagedLog) write(batches []byte) error {
	if s.log == nil {
		first, err := batch.ParseHeader(batches)
		if err != nil {
			return err
		}
		s.options.LogStart = min(s.Start, first.BaseOffset)
		s.log, _, err = log.Open(s.options)
		if err != nil {
			return err
		}
	}
	done, err := s.log.AppendAsFollower(batches, math.MaxInt32)
	if err = errors.Join(err, done.StoppedBy); err != nil {
		return fmt.Errorf("cannot append to %s: %w", s.options.TopicPartition, err)
	}
	s.unflushed += len(batches)
	if s.unflushed < flushBytes || s.flush != nil && len(s.synced) == 0 {
		return nil
	}
	return s.startFlush()
}

func (s *stagedLog) startFlush() error {
	if err := s.endFlush(); err != nil {
		return err
	}
	job, err := s.log.StartFlush()
	if err != nil {
		return err
	}
	s.flush, s.synced, s.unflushed = job, make(chan error, 1), 0
	go func() { s.synced <- job.Sync() }() // endFlush waits for it
	return nil
}

func (s *stagedLog) endFlush() error {
	job := s.flush
	if job == nil {
		return nil
	}
	s.flush = nil
	return s.log.EndFlush(job, <-s.synced)
}

func closeAll(logs map[catalog.PartitionID]*stagedLog, complete bool) error {
	var work errgroup.Group
	work.SetLimit(closesAtOnce)
	for _, s := range logs {
		switch {
		case s.log == nil:
		case complete:
			work.Go(s.seal)
		default:
			_ = s.endFlush() // the download has failed already
			s.log.CloseUnclean()
		}
	}
	return work.Wait()
}

// seal closes a complete log, so that its segments can be linked.
func (s *stagedLog) seal() error {
	l, errFlush := s.log, s.endFlush()
	s.log = nil
	if err := cmp.Or(errFlush, l.Roll()); err != nil {
		l.CloseUnclean()
		return err
	}
	s.epochs = l.View().History.Entries()
	for _, segment := range l.Version().Segments {
		s.parts = append(s.parts, log.PastSegment{Dir: s.options.Dir, SegmentFile: segment})
	}
	return l.Close()
}
