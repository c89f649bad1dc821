//go:build kafka && soak

package soak

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

func (s *site) get(ctx context.Context, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.standby.HTTP+path, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+s.token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", path, resp.Status)
	}
	return io.ReadAll(resp.Body)
}

func (s *site) mustGet(ctx context.Context, path string) []byte {
	body, err := s.get(ctx, path)
	must.NoError(s.t, err)
	return body
}

// sum adds up the series of a metric that have the label value, or all if it is empty.
func sum(metrics []byte, name, label string) (total float64, found bool) {
	for line := range strings.Lines(string(metrics)) {
		if (strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{")) && (label == "" || strings.Contains(line, strconv.Quote(label))) {
			value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
			total, found = total+value, err == nil
		}
	}
	return total, found
}

// metric returns the sum of a metric's series with the label value; 0 if there are none yet.
func (s *site) metric(ctx context.Context, name, label string) float64 {
	total, _ := sum(s.mustGet(ctx, "/metrics"), name, label)
	return total
}

// usage measures a path in the data directory. Files that disappear meanwhile are left out.
func (s *site) usage(path string) (kib, entries float64) {
	_ = filepath.WalkDir(filepath.Join(s.standby.Dir, path), func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		if info, err := d.Info(); err == nil && info.Mode().IsRegular() {
			kib += float64(info.Size()) / 1024
		}
		entries++
		return nil
	})
	return kib, entries
}

// sample measures the standby after a garbage collection. It leaves the profiles among the test's artifacts.
func (s *site) sample(ctx context.Context, at time.Duration) sample {
	for _, profile := range []string{"heap", "goroutine"} {
		file := filepath.Join(s.t.ArtifactDir(), fmt.Sprintf("%s-%03.0fm.pprof", profile, at.Minutes()))
		must.NoError(s.t, os.WriteFile(file, s.mustGet(ctx, "/api/v1/pprof/"+profile+"?gc=1"), 0o644))
	}
	metrics := s.mustGet(ctx, "/metrics")
	metric := func(name string) float64 {
		total, found := sum(metrics, name, "")
		if !found {
			s.t.Fatalf("the standby has no metric %s", name)
		}
		return total
	}
	lines := func(text []byte) float64 { return float64(bytes.Count(text, []byte("\n"))) }
	backup := s.mustGet(ctx, "/api/v1/cluster/backup") // a line for each key
	file, err := os.ReadFile(filepath.Join(s.standby.Dir, "metadata", "etcd", "member", "snap", "db"))
	must.NoError(s.t, err)
	database := float64(len(bytes.TrimRight(file, "\x00"))) / 1024 // without the space allocated ahead
	vault, _ := s.usage("vault")
	removed, _ := s.usage("history/segments")
	setAside, _ := s.usage("history/set-aside")
	history := removed + setAside
	all, files := s.usage(".")
	etcd, _ := s.usage("metadata/etcd") // it allocates its files ahead, in large steps
	return sample{at: at, values: [len(series)]float64{
		process.ResidentMiB(s.t, s.standby.PID()), metric("go_memstats_heap_alloc_bytes") / (1 << 20), metric("go_goroutines"), metric("process_open_fds"),
		lines(metrics), lines(backup), float64(len(backup)) / 1024, database, vault, history, metric("kafka_log_log_size") / 1024, files,
		all - etcd + database,
	}}
}
