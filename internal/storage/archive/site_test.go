package archive

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive/bucket"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/testkit/buckettest"
)

const (
	archiveID              = "1-test"
	minute    types.Millis = 60_000
	hour                   = 60 * minute
)

// site is a cluster whose nodes share each partition's log, as identical replicas would.
type site struct {
	testing.TB
	fs         vfs.FS
	memory     *buckettest.Memory
	bucket     bucket.Bucket
	now        types.Millis
	refresh    types.Millis
	partitions []*partition
	nodes      map[types.BrokerID]*Uploader
	streams    int
	// tick is how long each reading of the clock takes, so that a round can run out of time.
	tick        types.Millis
	coordinator types.BrokerID
	committed   types.Offset
	acceptHoles bool
}

type partition struct {
	id      catalog.PartitionID
	log     *log.Log
	compact bool
	leader  types.BrokerID
	epoch   types.LeaderEpoch
	written int
	// sourceEnd is set while the mirror is behind.
	sourceEnd types.Offset
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newSite(t testing.TB) *site {
	s := &site{
		TB: t, fs: vfs.NewMem(), memory: &buckettest.Memory{}, now: 1_000 * hour, refresh: 1000 * hour,
		nodes: map[types.BrokerID]*Uploader{}, coordinator: 1,
	}
	s.bucket = s.memory
	s.restart(1)
	return s
}

func (s *site) clock() types.Millis {
	s.now += s.tick
	return s.now
}

func (s *site) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) restart(node types.BrokerID) {
	s.streams++
	s.nodes[node] = NewUploader(UploaderOptions{
		Bucket: s.bucket, Archive: archiveID, Node: node, Stream: fmt.Sprint("s", s.streams), IntervalMs: minute, RefreshMs: s.refresh, PackBytes: 600,
		Observe: func(context.Context) (Observation, error) { return s.observe(node), nil }, HasRoom: func(*log.Log) bool { return true },
		Now: s.clock, Logger: slog.New(slog.DiscardHandler),
	})
}

func (p *partition) name() types.TopicPartition {
	return types.TopicPartition{Topic: fmt.Sprint("t", int(p.id.Topic[0])<<8|int(p.id.Topic[1]))}
}

func (s *site) observe(node types.BrokerID) Observation {
	seen := Observation{Cluster: &catalog.Cluster{ID: "test", Coordinators: 1}, Topics: map[types.TopicID]*catalog.Topic{}}
	for _, p := range s.partitions {
		seen.Topics[p.id.Topic] = &catalog.Topic{ID: p.id.Topic, Name: p.name().Topic, Partitions: 1}
		if p.leader == node {
			seen.Led = append(seen.Led, Led{
				ID: p.id, Name: p.name(), Log: p.log, Compact: p.compact, Source: catalog.SourceRange{End: p.sourceEnd},
			})
		}
	}
	if node == s.coordinator {
		seen.Groups = map[int32]map[string][]catalog.Offset{0: {}}
		if s.committed > 0 {
			seen.Groups[0]["readers"] = []catalog.Offset{{Partition: s.partitions[0].id, Offset: s.committed}}
		}
	}
	return seen
}

func logConfig(compact bool) log.Config {
	c := log.DefaultConfig()
	c.SegmentBytes, c.Compact, c.Delete, c.DeleteRetentionMs, c.RetentionMs = 400, compact, !compact, 1, -1
	return c
}

func (s *site) addPartition(compact bool) *partition {
	n := len(s.partitions)
	p := &partition{id: catalog.PartitionID{Topic: types.TopicID{byte(n >> 8), byte(n), 1}}, compact: compact, leader: 1}
	l, _, err := log.Open(log.Options{FS: s.fs, Dir: "/logs/" + p.name().String(), TopicPartition: p.name(), Config: logConfig(compact), Now: s.clock})
	s.check(err)
	p.log, s.partitions = l, append(s.partitions, p)
	return p
}

// write appends one batch. A key that starts with a minus is a tombstone.
func (s *site) write(p *partition, keys ...string) {
	b := batch.NewBuilder(batch.BuilderOptions{BaseOffset: p.log.View().LogEnd, LeaderEpoch: p.epoch})
	for _, key := range keys {
		p.written++
		if key[0] == '-' {
			b.Append(s.now, []byte(key[1:]), nil)
		} else {
			b.Append(s.now, []byte(key), fmt.Append(nil, "value ", p.written))
		}
	}
	done := must(p.log.AppendAsFollower(must(b.Build()), math.MaxInt32))
	s.check(done.StoppedBy)
	p.log.SetHighWatermark(done.NextOffset)
}

func (s *site) compact(p *partition) {
	s.now += 10
	s.check(p.log.Roll())
	if c := must(p.log.StartCompaction(s.now, log.CompactionLimits{MaxKeys: 100})); c != nil {
		must(p.log.FinishCompaction(c, c.Run(s.Context())))
	}
}

func (s *site) truncate(p *partition, to types.Offset) {
	must(p.log.Cut(to, log.CutReason{Cause: log.CauseDivergence, LeaderHighWatermark: -1}))
}

// round runs a round that must succeed, a minute later, and returns its time.
func (s *site) round(node types.BrokerID) types.Millis {
	s.Helper()
	s.now += minute
	s.check(s.nodes[node].Round(s.Context()))
	return s.nodes[node].last.Time
}

// content returns a log's records by offset. Of a compacted log it returns each key's last value.
func content(l *log.Log, compact bool) map[string]string {
	v, records := l.View(), map[string]string{}
	all := map[string]string{"range": fmt.Sprint(v.LogStart, v.HighWatermark)}
	for next := v.LogStart; next < v.HighWatermark; {
		chunk := must(l.Read(next, log.ReadLimit{To: v.HighWatermark, MaxBytes: 1, MinOne: true}))
		raw := must(chunk.ReadInto(nil))
		if chunk.Release(); len(raw) == 0 {
			break
		}
		h := must(batch.ParseHeader(raw))
		for it := batch.Records(raw, nil); it.Next(); {
			switch r := it.Record; {
			case r.Offset < v.LogStart:
			case r.Value == nil:
				delete(records, string(r.Key))
			default:
				records[string(r.Key)] = fmt.Sprintf("%s at %d", r.Value, r.Offset)
				all[fmt.Sprint(r.Offset)] = fmt.Sprintf("%s=%s in epoch %d", r.Key, r.Value, h.PartitionLeaderEpoch)
			}
		}
		next = h.NextOffset()
	}
	if compact {
		return records
	}
	return all
}

func (s *site) index() *Index { return must(List(s.Context(), s.bucket, archiveID)) }

func (s *site) downloads(fs vfs.FS) *Downloads {
	s.check(fs.MkdirAll("/restored"))
	return NewDownloads(DownloadOptions{
		Bucket: s.bucket, FS: fs, LogDirs: func() []string { return []string{"/restored"} }, Dir: "downloads",
		LogConfig: func(map[string]string) log.Config { return logConfig(false) }, Now: func() types.Millis { return 1 },
	})
}

// restore downloads a partition, and opens its fork as a broker would.
func (s *site) restore(fs vfs.FS, point *Point, p *partition) (map[string]string, error) {
	d, request, part := s.downloads(fs), point.Request([]catalog.PartitionID{p.id}), point.Partitions[p.id]
	request.AcceptHoles = s.acceptHoles
	if _, err := d.Poll(s.Context(), request, time.Minute); err != nil {
		return nil, err
	}
	_, create, err := must(d.Finished(request.Key())).Fork(s.Context(), meta.PartitionID(p.id), part.Start, part.End)
	s.check(err)
	marks := must(create(log.Fork{Dir: "/restored/fork", TopicID: p.id.Topic}))
	s.check(d.Release(request.Key()))
	l, _, err := log.Open(log.Options{
		FS: fs, Dir: "/restored/fork", TopicPartition: p.name(), Config: logConfig(p.compact), Now: s.clock,
		RecoveryPoint: marks.RecoveryPoint, HighWatermark: marks.HighWatermark, LogStart: marks.LogStart,
	})
	s.check(err)
	defer l.CloseUnclean()
	return content(l, p.compact), nil
}

func (s *site) wantRestored(at types.Millis, p *partition, want map[string]string) {
	s.Helper()
	point := must(s.index().PointAt(s.Context(), at))
	got, err := s.restore(vfs.NewMem(), point, p)
	if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		s.Fatalf("%s at %d: %v\n got %v\nwant %v", p.name(), at, err, got, want)
	}
}

func (s *site) verify(at types.Millis) Verification {
	return must(s.index().Verify(s.Context(), at, func(_, _ int64) {}))
}

func (s *site) objects(dir string) []bucket.Object {
	return must(bucket.List(s.Context(), s.bucket, archiveID+"/"+dir))
}
