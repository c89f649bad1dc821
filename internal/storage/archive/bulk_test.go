//go:build bench

package archive

import (
	"cmp"
	"context"
	"os"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive/bucket"
	"tidemark/internal/storage/archive/store"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/testkit/buckettest"
)

func distantStore() *buckettest.S3 {
	return &buckettest.S3{Latency: 100 * time.Millisecond, FaultEvery: 100, BytesPerSecond: 90e6}
}

// serve copies a site's archive to a distant store, and returns the size of its packs.
func (s *site) serve(server *buckettest.S3) (_ bucket.Bucket, packBytes float64) {
	for _, o := range s.objects("") {
		server.Store(o.Name, must(s.bucket.Get(s.Context(), o.Name, o.VersionID, 0, o.Size)))
		if strings.Contains(o.Name, catalog.PackDir) {
			packBytes += float64(o.Size)
		}
	}
	return must(store.Open(server.Start(s.TB))), packBytes
}

// downloadOn does what a rebuild has some nodes do, one after another.
func downloadOn(b *testing.B, from bucket.Bucket, point *Point, topics []catalog.Topic, nodes ...types.BrokerID) {
	for _, ids := range shares(point, topics, nodes) {
		dir := b.TempDir()
		d := NewDownloads(DownloadOptions{Bucket: from, FS: vfs.OS(), LogDirs: func() []string {
			return []string{dir}
		}, Dir: "downloads",
			LogConfig: func(map[string]string) log.Config { return log.DefaultConfig() }, Now: func() types.Millis { return 1 }})
		if !must(d.Poll(b.Context(), point.Request(ids), time.Hour)).Done {
			b.Fatal("the download has not ended")
		}
	}
}

// BenchmarkAgedShares counts what three nodes download of partitions that trickle, and whose leaders have changed.
func BenchmarkAgedShares(b *testing.B) {
	s, server := busySite(b, agedNodes, 180, 20, 20<<10), distantStore()
	from, size := s.serve(server)
	point := must(must(List(b.Context(), from, archiveID)).PointAt(b.Context(), Newest))
	downloadOn(b, from, point, point.Topics, 1, 2, 3)
	b.ReportMetric(float64(server.Bytes.Load())/size, "times-the-data")
}

func BenchmarkAgedChangelog(b *testing.B) {
	b.ReportMetric(changelogGrowth(b), "times-its-size")
}

// stopwatch starts at the first request for a pack. What comes before it does not grow with the data.
type stopwatch struct {
	bucket.Bucket
	once  sync.Once
	began time.Time
}

func (w *stopwatch) Get(ctx context.Context, name, versionID string, position, size int64) ([]byte, error) {
	if strings.Contains(name, catalog.PackDir) {
		w.once.Do(func() { w.began = time.Now() })
	}
	return w.Bucket.Get(ctx, name, versionID, position, size)
}

// fetchAll is a client with ten connections. It writes synced files, unless dir is empty.
func fetchAll(b *testing.B, from bucket.Bucket, objects []bucket.Object, dir string) {
	var work errgroup.Group
	work.SetLimit(10)
	for _, o := range objects {
		work.Go(func() error {
			data, err := from.Get(b.Context(), o.Name, "", 0, o.Size)
			if err != nil || dir == "" {
				return err
			}
			f := must(os.Create(path.Join(dir, path.Base(o.Name))))
			_, err = f.Write(data)
			return cmp.Or(err, f.Sync(), f.Close())
		})
	}
	must(0, work.Wait())
}

// BenchmarkAgedSpeed compares the transfer of 2 GB with that of a parallel client.
func BenchmarkAgedSpeed(b *testing.B) {
	s := busySite(b, agedNodes, 144, 14, 1e6)
	distant, size := s.serve(distantStore())
	packs, point := s.objects(catalog.PackDir), must(s.index().PointAt(b.Context(), Newest))
	compare := func(b *testing.B, dir string, work func(bucket.Bucket)) {
		began := time.Now()
		fetchAll(b, distant, packs, dir)
		plain, watch := time.Since(began), &stopwatch{Bucket: distant}
		work(watch)
		ours := time.Since(watch.began).Seconds()
		b.ReportMetric(size/(1<<20)/ours, "MiB/s")
		b.ReportMetric(plain.Seconds()/ours, "of-a-parallel-client")
	}
	fetchAll(b, distant, packs, "") // opens the connections and grows the heap
	for range 3 {
		b.Run("verify", func(b *testing.B) {
			compare(b, "", func(from bucket.Bucket) {
				if v := must(must(List(b.Context(), from, archiveID)).Verify(b.Context(), Newest,
					func(_, _ int64) {})); !v.Restorable {
					b.Fatalf("%+v", v)
				}
			})
		})
		b.Run("download", func(b *testing.B) {
			compare(b, b.TempDir(), func(from bucket.Bucket) { downloadOn(b, from, point, point.Topics, 1) })
		})
	}
}
