//go:build s3

package archive

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
	"tidemark/test/fixture/seaweed"
)

const (
	mib                    = 1 << 20
	packBytes, recordBytes = 16 * mib, 1 << 10
)

func option(b *testing.B, name string, otherwise int) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv(name), fmt.Sprint(otherwise)))
	must.NoError(b, err)
	return n
}

// figures collects the runs of each figure, and prints their medians and ranges.
type figures struct {
	names []string
	runs  map[string][]float64
}

func newFigures(b *testing.B) *figures {
	f := &figures{runs: map[string][]float64{}}
	b.Cleanup(func() {
		for _, name := range f.names {
			runs := slices.Sorted(slices.Values(f.runs[name]))
			fmt.Printf("| %s | %.4g (%.4g–%.4g) |\n", name, runs[len(runs)/2], runs[0], runs[len(runs)-1])
		}
	})
	return f
}

func (f *figures) add(name string, value float64) {
	if f.runs[name] == nil {
		f.names = append(f.names, name)
	}
	f.runs[name] = append(f.runs[name], value)
}

// peakMiB is the most resident memory that a node has had.
func peakMiB(b *testing.B, n *process.Node) float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	must.NoError(b, err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kib float64
	_, err = fmt.Sscan(rest, &kib)
	must.NoError(b, err)
	return kib / 1024
}

func timed(work func()) float64 {
	syscall.Sync() // so that it does not pay for earlier writes
	began := time.Now()
	work()
	return time.Since(began).Seconds()
}

// plainClient uploads files with the SDK's defaults and the archive's concurrency, and downloads them to synced files.
func plainClient(b *testing.B, s *seaweed.Store, prefix string, objects int, data []byte) (up, down float64) {
	bucket, dir := new(string(seaweed.Versioned)), b.TempDir()
	defer os.RemoveAll(dir)
	each := func(transfer func(key string) error) {
		var work errgroup.Group
		work.SetLimit(4)
		for i := range objects {
			work.Go(func() error { return transfer(fmt.Sprint(prefix, "-", i)) })
		}
		must.NoError(b, work.Wait())
	}
	put := func(key string) error {
		_, err := s.Client.PutObject(b.Context(), &s3.PutObjectInput{Bucket: bucket, Key: &key, Body: bytes.NewReader(data)})
		return err
	}
	get := func(key string) error {
		out, err := s.Client.GetObject(b.Context(), &s3.GetObjectInput{Bucket: bucket, Key: &key})
		if err != nil {
			return err
		}
		defer out.Body.Close()
		f, err := os.Create(filepath.Join(dir, key))
		if err != nil {
			return err
		}
		defer f.Close()
		_, err = io.Copy(f, out.Body)
		return cmp.Or(err, f.Sync())
	}
	return timed(func() { each(put) }), timed(func() { each(get) })
}

// stored returns the size of the packs and the manifests under a prefix.
func stored(s *seaweed.Store, prefix string) (packs, manifests float64) {
	for _, o := range s.Objects(seaweed.Versioned) {
		switch {
		case !strings.HasPrefix(*o.Key, prefix):
		case strings.Contains(*o.Key, catalog.PackDir):
			packs += float64(*o.Size)
		default:
			manifests += float64(*o.Size)
		}
	}
	return packs, manifests
}

// BenchmarkTransfer alternates a plain S3 client with the first upload and the rebuild of as many bytes.
func BenchmarkTransfer(b *testing.B) {
	const partitions = 8
	s, f, data := seaweed.Start(b), newFigures(b), make([]byte, packBytes)
	url, size := s.CreateBucket(seaweed.Versioned), option(b, "TIDEMARK_BENCH_MIB", 1024)*mib
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	plainClient(b, s, "warm", 8, data) // the store allocates its volumes
	n := startNode(b)
	cl := connect(b, n)
	createTopic(b, cl, "orders", partitions)
	produce(b, cl, size/recordBytes, func(i int) *kgo.Record {
		return &kgo.Record{Topic: "orders", Partition: int32(i / 512 % partitions), Value: data[i*recordBytes%packBytes:][:recordBytes]}
	})
	cl.Close()
	must.NoError(b, n.Stop())
	n.StartReady()
	without, args := peakMiB(b, n), slices.Clip(n.Args)
	must.NoError(b, n.Stop())
	for run := range option(b, "TIDEMARK_PERF_RUNS", 3) {
		prefix := fmt.Sprint(seaweed.Prefix, "/", run)
		setting := "archive.url=" + strings.Replace(url, seaweed.Prefix+"?", prefix+"?", 1)
		plainUp, plainDown := plainClient(b, s, fmt.Sprint("plain", run), size/packBytes, data)
		n.Args = args
		syscall.Sync()
		n.Set(setting).StartReady()
		began := time.Now()
		await.NoErrorEvery(b, 100*time.Millisecond, 10*time.Minute, "the upload ends", func() error {
			if done := scrape(b, n)["uploaded_bytes_total"]; done < float64(size) {
				return fmt.Errorf("%.0f bytes are archived", done)
			}
			return nil
		})
		up := time.Since(began).Seconds()
		f.add("Memory that the upload adds, MiB", peakMiB(b, n)-without)
		n.Kill()
		packs, manifests := stored(s, prefix+"/")
		fresh := startNode(b, setting)
		empty := peakMiB(b, fresh)
		down := timed(func() { fresh.Run("archive", "rebuild") })
		f.add("Memory that the rebuild adds, MiB", peakMiB(b, fresh)-empty)
		fresh.Kill()
		must.NoError(b, os.RemoveAll(fresh.Dir))
		for _, t := range []struct {
			name        string
			ours, plain float64
		}{{"Upload", packs / up, float64(size) / plainUp}, {"Rebuild", packs / down, float64(size) / plainDown}} {
			f.add(t.name+", MiB/s", t.ours/mib)
			f.add(t.name+" by the plain client, MiB/s", t.plain/mib)
			f.add(t.name+" relative to the plain client", t.ours/t.plain)
		}
		f.add("Bytes of manifests per GiB of packs", manifests/packs*(1<<30))
	}
}

// BenchmarkTrickle writes one record to every partition in each interval, first without an archive and then with one.
func BenchmarkTrickle(b *testing.B) {
	const perTopic, rounds, interval = 50, 4, 10 * time.Second
	s, f, partitions := seaweed.Start(b), newFigures(b), option(b, "TIDEMARK_PERF_PARTITIONS", 50_000)
	s.CreateBucket(seaweed.Versioned)
	p, n, random := startProxy(b, s), startNode(b, "metrics.partitions.max=0"), rand.NewChaCha8([32]byte{})
	cl := connect(b, n)
	for i := range partitions / perTopic {
		createTopic(b, cl, fmt.Sprint("t", i), perTopic)
	}
	trickle := func() {
		produce(b, cl, partitions, func(i int) *kgo.Record {
			r := &kgo.Record{Topic: fmt.Sprint("t", i/perTopic), Partition: int32(i % perTopic), Value: make([]byte, 100)}
			_, _ = random.Read(r.Value)
			return r
		})
	}
	trickle()
	must.NoError(b, n.Stop())
	n.StartReady()
	for range rounds {
		trickle()
	}
	without := peakMiB(b, n)
	must.NoError(b, n.Stop())

	n.Set("archive.url="+seaweed.URL(p.endpoint, seaweed.Versioned), fmt.Sprint("archive.interval.ms=", interval.Milliseconds())).StartReady()
	archived := func() {
		written := time.Now()
		await.NoErrorEvery(b, 500*time.Millisecond, 10*time.Minute, "the writes are archived", func() error {
			since := time.Since(written).Seconds()
			if age, ok := scrape(b, n)["age_seconds"]; !ok || age >= since {
				return fmt.Errorf("%d requests so far", p.count(""))
			}
			return nil
		})
	}
	archived()
	archived() // a listing follows a first upload that took long
	p.reset(nil)
	packs, manifests := stored(s, "")
	for range rounds {
		trickle()
		archived()
	}
	f.add("Intervals", float64(p.count(catalog.ManifestDir)))
	f.add("Requests in them", float64(p.count("")))
	f.add("Peak memory without the archive, MiB", without)
	f.add("Peak memory with it, MiB", peakMiB(b, n))
	n.Kill()
	allPacks, allManifests := stored(s, "")
	f.add("Bytes of packs per write", (allPacks-packs)/float64(rounds*partitions))
	f.add("Bytes of manifests per write", (allManifests-manifests)/float64(rounds*partitions))
	f.add("Bytes of the first upload's manifests per partition", manifests/float64(partitions))
}
